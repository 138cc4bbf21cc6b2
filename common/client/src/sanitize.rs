//! Escapes untrusted text for terminals. Names, reasons and responses could otherwise move the
//! cursor, hide earlier lines or reverse the text direction.

use std::borrow::Cow;

/// Color sequences that the `torii` command line emits itself, for styled text and tables.
const ALLOWED_SEQUENCES: [&str; 10] = [
    "\u{1b}[0m",
    "\u{1b}[2m",
    "\u{1b}[31m",
    "\u{1b}[32m",
    "\u{1b}[33m",
    "\u{1b}[39m",
    "\u{1b}[38;5;1m",
    "\u{1b}[38;5;2m",
    "\u{1b}[38;5;3m",
    "\u{1b}[38;5;8m",
];

/// Escapes control characters other than tab and newline as `\u001b`, as in JSON. The CLI's own
/// color sequences are kept.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |ch| matches!(ch, '\n' | '\t'))
}

/// Like [`lines`], but also escapes tabs and newlines. Use it for single-line text such as table
/// cells.
pub fn single_line(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

fn escape(text: &str, keep: impl Fn(char) -> bool) -> Cow<'_, str> {
    let needs_escape = |ch: char| is_unsafe(ch) && !keep(ch);
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut output = String::with_capacity(text.len() + 8);
    let mut rest = text;
    while let Some(ch) = rest.chars().next() {
        let allowed = ALLOWED_SEQUENCES
            .iter()
            .find(|sequence| rest.starts_with(**sequence));
        let length = allowed.map_or_else(|| ch.len_utf8(), |sequence| sequence.len());
        let (token, after) = rest.split_at(length);
        if allowed.is_none() && needs_escape(ch) {
            output.push_str(&format!("\\u{:04x}", u32::from(ch)));
        } else {
            output.push_str(token);
        }
        rest = after;
    }
    Cow::Owned(output)
}

/// Returns whether `ch` is a control, bidirectional or invisible character.
fn is_unsafe(ch: char) -> bool {
    ch.is_control()
        || matches!(ch, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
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
    fn plain_text_and_own_colors_are_kept() {
        for text in [
            "zone ost: größer\n\tünïcode 漢字\n",
            "\u{1b}[31mrejected\u{1b}[0m\n",
        ] {
            assert!(
                matches!(lines(text), Cow::Borrowed(_)) || lines(text) == text,
                "{text:?}"
            );
        }
        assert_eq!(lines("\u{1b}[8mhidden"), "\\u001b[8mhidden");
    }
}
