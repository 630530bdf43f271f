//! What a person sees: text on standard output, complaints on standard error, a question, and a line that changes while
//! something is waited for. Colours are left out where the output is no terminal, and with NO_COLOR.

use std::io::{IsTerminal, Write, stderr, stdin, stdout};

use indicatif::{ProgressBar, ProgressStyle};

use crate::failure::Failure;
use crate::limits;

/// Moves to the upper left corner and clears what is there.
const CLEAR: &[u8] = b"\x1b[H\x1b[2J";

const WITHOUT_BAR: &str = "{spinner} {elapsed} {wide_msg}";
const WITH_BAR: &str = "{spinner} {elapsed} {bar:20} {percent:>3}% {wide_msg}";

/// Writes text to standard output.
pub fn say(text: &str) {
    // A reader that has gone away has seen enough.
    let _ = anstream::stdout().write_all(text.as_bytes());
}

/// Writes text in the place of what was there before, on a terminal.
pub fn say_anew(text: &str) {
    let mut out = stdout();
    if out.is_terminal() {
        let _ = out.write_all(CLEAR);
    }
    say(text);
}

/// Writes one line about a failure to standard error.
pub fn complain(text: &str) {
    let _ = writeln!(anstream::stderr(), "error: {text}");
}

/// Asks whether to go on, once the consequence was told.
///
/// # Errors
/// If the answer is not yes, or standard input is no terminal.
pub fn confirm(consequence: &str) -> Result<(), Failure> {
    if !stdin().is_terminal() {
        return Err(Failure::Unconfirmed("standard input is no terminal to ask at; pass --yes"));
    }
    let mut err = stderr();
    let _ = write!(err, "{consequence}. Go on? [y/N] ");
    let _ = err.flush();
    let mut answer = String::new();
    stdin().read_line(&mut answer).map_err(|source| Failure::local("read the answer", source))?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Unconfirmed("the answer was not yes")),
    }
}

/// Tells on standard error how work goes: by one line that changes, or by a line for each change where that is no terminal.
pub struct Progress {
    line: ProgressBar,
    said: String,
}

impl Progress {
    /// Nothing was said yet.
    pub fn new() -> Self {
        let line = ProgressBar::new_spinner().with_style(style(WITHOUT_BAR));
        line.enable_steady_tick(limits::TICK_INTERVAL);
        Self { line, said: String::new() }
    }

    /// Shows a bar where it is known how much is done of how much.
    pub fn show(&self, share: Option<(u64, u64)>) {
        if share.is_some() != self.line.length().is_some() {
            self.line.set_style(style(if share.is_some() { WITH_BAR } else { WITHOUT_BAR }));
        }
        let Some((done, total)) = share else { return self.line.unset_length() };
        self.line.set_length(total);
        self.line.set_position(done);
    }

    /// Says how it goes now.
    pub fn say(&mut self, text: String) {
        if text == self.said {
            return;
        }
        if self.line.is_hidden() {
            let _ = writeln!(stderr(), "{text}");
        }
        self.line.set_message(text.clone());
        self.said = text;
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_spinner())
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.line.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_a_bar_for_as_long_as_the_whole_is_known() {
        assert!(
            [WITH_BAR, WITHOUT_BAR].iter().all(|template| ProgressStyle::with_template(template).is_ok())
        );
        let progress = Progress::new();
        progress.show(Some((2, 5)));
        assert_eq!((progress.line.position(), progress.line.length()), (2, Some(5)));
        progress.show(None);
        assert_eq!(progress.line.length(), None);
    }
}
