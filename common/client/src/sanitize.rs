//! Escapes untrusted text for terminals. Names, reasons and responses could otherwise move the
//! cursor, hide earlier lines or reverse the text direction.

use std::borrow::Cow;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

/// Stands for ESC in the CLI's own color sequences until they are printed. It is random, so that no
/// text from a server can contain it.
static OWN_ESCAPE: LazyLock<String> =
    LazyLock::new(|| format!("<esc-{:016x}>", RandomState::new().hash_one(0)));

/// Marks the escape sequences in `text` as the CLI's own, which [`lines`] keeps. Any part of `text`
/// that comes from elsewhere must have passed [`single_line`].
pub fn trust_sequences(text: &str) -> String {
    text.replace('\u{1b}', &OWN_ESCAPE)
}

/// Prepares text for printing. Escapes control characters other than tab and newline as `\u001b`, as
/// in JSON. Only the sequences that passed [`trust_sequences`] reach the terminal.
pub fn lines(text: &str) -> Cow<'_, str> {
    let escaped = escape(text, |ch| matches!(ch, '\n' | '\t'));
    if escaped.contains(&*OWN_ESCAPE) {
        Cow::Owned(escaped.replace(&*OWN_ESCAPE, "\u{1b}"))
    } else {
        escaped
    }
}

/// Escapes all control characters, including tabs and newlines. Use it for single-line text such as
/// table cells.
pub fn single_line(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

fn escape(text: &str, keep: impl Fn(char) -> bool) -> Cow<'_, str> {
    let needs_escape = |ch: char| is_unsafe(ch) && !keep(ch);
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut output = String::with_capacity(text.len() + 8);
    for ch in text.chars() {
        if needs_escape(ch) {
            output.push_str(&format!("\\u{:04x}", u32::from(ch)));
        } else {
            output.push(ch);
        }
    }
    Cow::Owned(output)
}

/// Returns whether `ch` is a control, bidirectional or invisible character.
fn is_unsafe(ch: char) -> bool {
    ch.is_control()
        || matches!(ch, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_movement_is_escaped() {
        let name = "eve\u{1b}[1A\u{1b}[2K\r\u{9b}2J\u{202e}";
        assert_eq!(
            lines(name),
            "eve\\u001b[1A\\u001b[2K\\u000d\\u009b2J\\u202e"
        );
        assert_eq!(single_line("a\nuser ann"), "a\\u000auser ann");
    }

    #[test]
    fn plain_text_and_only_own_colors_are_kept() {
        let plain = "zone ost: größer\n\tünïcode 漢字\n";
        assert!(matches!(lines(plain), Cow::Borrowed(_)));
        let red = "\u{1b}[31m";
        let text = format!("{}{red}", trust_sequences(red));
        assert_eq!(lines(&text), "\u{1b}[31m\\u001b[31m");
        assert_eq!(single_line(red), "\\u001b[31m");
    }
}
