//! Maintenance windows: when members that work may be disturbed. Never: holds up what mends something.

use crds::maintenance::MaintenanceWindow;
use jiff::{SignedDuration, Timestamp};

use crate::clock::{Clock, ClockError};

/// Whether members that work may be disturbed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maintenance {
    /// At any time: the spec names no window.
    Anytime,
    /// Now.
    Open { since: Timestamp },
    /// Not now.
    Closed { until: Timestamp },
}

impl Maintenance {
    /// How it stands at a moment. Windows that cannot be followed count for nothing.
    pub fn at(now: Timestamp, windows: &[MaintenanceWindow]) -> Self {
        if windows.is_empty() {
            return Self::Anytime;
        }
        let readable = windows.iter().filter_map(|window| {
            let clock = Clock::new(&window.schedule, &window.time_zone, now).ok()?;
            Some((clock, SignedDuration::from_secs(window.duration_seconds)))
        });
        let clocks: Vec<(Clock, SignedDuration)> = readable.collect();
        // The first one that has not ended since.
        let opened =
            clocks.iter().filter_map(|(clock, duration)| clock.next(now.checked_sub(*duration).ok()?));
        match opened.filter(|opened| *opened <= now).min() {
            Some(since) => Self::Open { since },
            None => {
                let next = clocks.iter().filter_map(|(clock, _)| clock.next(now)).min();
                Self::Closed { until: next.unwrap_or(Timestamp::MAX) }
            }
        }
    }

    /// When the next window opens, if members that work may not be disturbed before.
    pub fn closed_until(self) -> Option<Timestamp> {
        match self {
            Self::Closed { until } => Some(until),
            Self::Anytime | Self::Open { .. } => None,
        }
    }
}

/// Whether all windows can be followed.
///
/// # Errors
/// If a time zone is unknown, or a schedule never comes.
pub fn check(windows: &[MaintenanceWindow]) -> Result<(), ClockError> {
    // A line without a year comes again and again, or never.
    let clock = |window: &MaintenanceWindow| {
        Clock::new(&window.schedule, &window.time_zone, Timestamp::UNIX_EPOCH).map(|_| ())
    };
    windows.iter().try_for_each(clock)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn window(schedule: &str, duration_seconds: i64) -> MaintenanceWindow {
        let (schedule, time_zone) = (schedule.to_owned(), "Europe/Berlin".to_owned());
        MaintenanceWindow { schedule, time_zone, duration_seconds }
    }

    #[test]
    fn a_window_is_open_from_its_time_on_for_as_long_as_it_says() {
        let windows = [window("0 2 * * SUN", 7200), window("30 3 * * SUN,WED", 3600)];
        let (open, closed) = (
            |since| Maintenance::Open { since: at(since) },
            |until| Maintenance::Closed { until: at(until) },
        );
        for (now, expected) in [
            ("2026-11-22T00:59:59Z", closed("2026-11-22T01:00:00Z")),
            ("2026-11-22T01:00:00Z", open("2026-11-22T01:00:00Z")),
            // Two are open: the time of the first one counts.
            ("2026-11-22T02:45:00Z", open("2026-11-22T01:00:00Z")),
            ("2026-11-22T03:00:00Z", open("2026-11-22T02:30:00Z")),
            ("2026-11-22T03:30:00Z", closed("2026-11-25T02:30:00Z")),
        ] {
            assert_eq!(Maintenance::at(at(now), &windows), expected, "{now}");
        }
        assert_eq!(Maintenance::at(at("2026-11-22T00:00:00Z"), &[]), Maintenance::Anytime);
    }

    #[test]
    fn a_window_that_opens_again_before_it_closes_is_always_open() {
        let always = [window("* * * * *", 600)];
        for now in ["2026-11-22T00:00:00Z", "2026-11-22T00:00:59Z", "2026-03-29T01:00:30Z"] {
            assert_eq!(Maintenance::at(at(now), &always).closed_until(), None, "{now}");
        }
    }

    #[test]
    fn a_window_that_never_comes_is_refused() {
        assert_eq!(check(&[window("0 2 29 2 *", 3600)]), Ok(()));
        assert!(check(&[window("0 2 29 2 *", 3600), window("0 2 30 2 *", 3600)]).is_err());
    }
}
