//! A value that only a leader may use.

use thiserror::Error;

use super::Leadership;

/// Another replica may lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this operator may not write before its lease is renewed: another replica may lead")]
pub struct NotLeading;

/// A value that is handed out only while the lease is held.
pub struct Guarded<T> {
    value: T,
    leadership: Leadership,
}

impl<T> Guarded<T> {
    /// Guards `value` by the lease.
    pub fn new(value: T, leadership: Leadership) -> Self {
        Self { value, leadership }
    }

    /// The value, for one use: the lease may run out after it, so each use asks again.
    pub fn get(&self) -> Result<&T, NotLeading> {
        if self.leadership.held() { Ok(&self.value) } else { Err(NotLeading) }
    }

    /// Does `work` for as long as the lease is held. What is not done by then is cut off, and nothing is begun without it.
    pub async fn meanwhile<O>(&self, work: impl Future<Output = O>) -> Result<O, NotLeading> {
        tokio::select! {
            biased;
            () = self.leadership.ended() => Err(NotLeading),
            done = work => Ok(done),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_gets_the_value() {
        assert_eq!(Guarded::new(7, Leadership::fixed(true)).get(), Ok(&7));
        assert_eq!(Guarded::new(7, Leadership::fixed(false)).get(), Err(NotLeading));
    }
}
