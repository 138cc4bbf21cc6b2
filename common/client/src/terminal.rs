//! Detects the capabilities of standard output and standard error.

use std::env;
use std::io::{self, IsTerminal as _};

use super::sanitize;

/// Whether to use color and animation on each output stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terminal {
    /// Use color on standard output.
    pub color_stdout: bool,
    /// Use color on standard error.
    pub color_stderr: bool,
    /// Show a spinner on standard error.
    pub progress: bool,
}

impl Terminal {
    /// Detects the settings for this process.
    pub fn detect() -> Self {
        Self::decide(
            io::stdout().is_terminal(),
            io::stderr().is_terminal(),
            env::var("NO_COLOR").is_ok_and(|value| !value.is_empty()),
            env::var("TERM").is_ok_and(|value| value == "dumb"),
        )
    }

    fn decide(stdout: bool, stderr: bool, no_color: bool, dumb: bool) -> Self {
        let color = !no_color && !dumb;
        Self {
            color_stdout: stdout && color,
            color_stderr: stderr && color,
            progress: stderr && !dumb,
        }
    }
}

/// Semantic text colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStyle {
    /// Healthy or successful.
    Good,
    /// Unknown or pending.
    Warning,
    /// Unhealthy or failed.
    Bad,
    /// Secondary information.
    Faint,
}

impl TextStyle {
    /// Returns `text` in this style, or unchanged if `color` is off.
    pub fn apply(self, text: &str, color: bool) -> String {
        if !color {
            return text.to_owned();
        }
        let code = match self {
            Self::Good => "32",
            Self::Warning => "33",
            Self::Bad => "31",
            Self::Faint => "2",
        };
        let escape = sanitize::trust_sequences("\u{1b}");
        format!("{escape}[{code}m{text}{escape}[0m")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn color_requires_terminal_and_unset_no_color() {
        assert!(Terminal::decide(true, true, false, false).color_stdout);
        assert!(!Terminal::decide(false, true, false, false).color_stdout);
        assert!(!Terminal::decide(true, true, true, false).color_stdout);
        assert!(!Terminal::decide(true, true, false, true).color_stderr);
    }

    #[test]
    fn spinner_requires_terminal_but_not_color() {
        assert!(Terminal::decide(false, true, true, false).progress);
        assert!(!Terminal::decide(true, false, false, false).progress);
    }

    #[test]
    fn style_without_color_adds_no_escapes() {
        assert_eq!(TextStyle::Bad.apply("no", false), "no");
        let styled = TextStyle::Bad.apply("no\u{1b}[0m", true);
        assert_eq!(sanitize::lines(&styled), "\u{1b}[31mno\\u001b[0m\u{1b}[0m");
    }
}
