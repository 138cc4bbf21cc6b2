//! Word wrapping.

use super::sanitize;

/// Output width in characters, chosen to fit any terminal.
const WIDTH: usize = 80;
/// Indentation of the lines under a heading.
pub(crate) const INDENT: &str = "    ";

/// Word-wraps `line` into `text`, with one indentation for the first line and one for the others.
pub(crate) fn wrap(line: &str, [first, others]: [&str; 2], text: &mut String) {
    let mut column = first.len();
    text.push_str(first);
    for (number, word) in sanitize::single_line(line).split(' ').enumerate() {
        let length = word.chars().count();
        if number > 0 && column + 1 + length > WIDTH {
            column = others.len();
            text.push('\n');
            text.push_str(others);
        } else if number > 0 {
            column += 1;
            text.push(' ');
        }
        column += length;
        text.push_str(word);
    }
    text.push('\n');
}
