//! Text that others have written, made harmless for a terminal: names, reasons and answers could move the cursor, hide the line
//! above, or read backwards.

use std::borrow::Cow;

/// Colours that this program writes itself (`Tone`, and the library of tables).
const OURS: [&str; 10] = [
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

/// A text of any number of lines: everything that is no letter, sign, tab or line's end is written as `\u001b`, which is how
/// JSON has it too. Our own colours stay.
pub fn lines(text: &str) -> Cow<'_, str> {
    escaped(text, |letter| matches!(letter, '\n' | '\t'))
}

/// The same for what has to stay on one line, such as a cell of a table.
pub fn word(text: &str) -> Cow<'_, str> {
    escaped(text, |_| false)
}

fn escaped(text: &str, keep: impl Fn(char) -> bool) -> Cow<'_, str> {
    let harmful = |letter: char| is_harmful(letter) && !keep(letter);
    if !text.contains(harmful) {
        return Cow::Borrowed(text);
    }
    let mut plain = String::with_capacity(text.len() + 8);
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let ours = OURS.iter().find(|colour| rest.starts_with(**colour));
        let length = ours.map_or_else(|| letter.len_utf8(), |colour| colour.len());
        let (taken, after) = rest.split_at(length);
        if ours.is_none() && harmful(letter) {
            plain.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            plain.push_str(taken);
        }
        rest = after;
    }
    Cow::Owned(plain)
}

/// Control characters, and those that change the direction of writing or cannot be seen.
fn is_harmful(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_hide_the_line_above() {
        let name = "eve\u{1b}[1A\u{1b}[2K\r\u{9b}2J\u{202e}";
        assert_eq!(
            lines(name),
            "eve\\u001b[1A\\u001b[2K\\u000d\\u009b2J\\u202e"
        );
        assert_eq!(word("a\nuser ann"), "a\\u000auser ann");
    }

    #[test]
    fn text_and_our_own_colours_stay() {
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
