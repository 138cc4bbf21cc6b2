//! Borderless tables with uppercase headers, easy to read and to process with `cut` or `awk`.

use comfy_table::{Cell, Color, ContentArrangement, Row, Table, presets};

use super::sanitize;
use super::terminal::TextStyle;

/// A text table. The last column is not padded.
#[derive(Debug)]
pub struct TextTable {
    table: Table,
    color: bool,
    rows: usize,
}

impl TextTable {
    /// Creates a table with the given headers.
    pub fn new(headers: &[&str], color: bool) -> Self {
        let mut table = Table::new();
        table
            .load_style(presets::NOTHING)
            .set_content_arrangement(ContentArrangement::Disabled)
            .set_header(Row::from(
                headers
                    .iter()
                    .map(|header| Cell::new(sanitize::single_line(header)))
                    .collect::<Vec<_>>(),
            ));
        if color {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        for column in table.column_iter_mut() {
            column.set_padding((0, 2));
        }
        Self {
            table,
            color,
            rows: 0,
        }
    }

    /// Adds a row of cells, each with an optional style.
    pub fn row<'a>(&mut self, cells: impl IntoIterator<Item = (&'a str, Option<TextStyle>)>) {
        let color = self.color;
        let cells = cells.into_iter().map(|(text, style)| {
            // An empty cell would shift the columns for tools that split on whitespace.
            let cell = Cell::new(if text.is_empty() {
                "-".into()
            } else {
                sanitize::single_line(text)
            });
            if !color {
                return cell;
            }
            match style {
                Some(TextStyle::Good) => cell.fg(Color::DarkGreen),
                Some(TextStyle::Warning) => cell.fg(Color::DarkYellow),
                Some(TextStyle::Bad) => cell.fg(Color::DarkRed),
                Some(TextStyle::Faint) => cell.fg(Color::DarkGrey),
                None => cell,
            }
        });
        self.table.add_row(Row::from(cells.collect::<Vec<_>>()));
        self.rows += 1;
    }

    /// Adds a row of unstyled cells.
    pub fn plain_row<'a>(&mut self, cells: impl IntoIterator<Item = &'a str>) {
        self.row(cells.into_iter().map(|text| (text, None)));
    }

    /// Returns whether the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Renders the table, or nothing if it has no rows.
    pub fn render_unless_empty(&self) -> String {
        if self.is_empty() {
            String::new()
        } else {
            self.render()
        }
    }

    /// Renders the table, with a newline after every line.
    pub fn render(&self) -> String {
        let mut text = String::new();
        for line in self.table.lines() {
            text.push_str(line.trim_end());
            text.push('\n');
        }
        // The cells are escaped, so the remaining sequences are the table's colors.
        sanitize::trust_sequences(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_align_without_trailing_padding() {
        let mut table = TextTable::new(&["MESH", "NAME", "AGE"], false);
        table.plain_row(["default", "edge-gateway", "5m"]);
        table.plain_row(["m", "", "12s"]);
        assert_eq!(
            table.render(),
            "MESH     NAME          AGE\ndefault  edge-gateway  5m\nm        -             12s\n"
        );
    }

    #[test]
    fn styles_apply_only_with_color() {
        for color in [false, true] {
            let mut table = TextTable::new(&["STATE"], color);
            table.row([("rejected\u{1b}[32m", Some(TextStyle::Bad))]);
            let printed = sanitize::lines(&table.render()).into_owned();
            assert_eq!(printed.contains('\u{1b}'), color);
            assert!(printed.contains("rejected\\u001b[32m"), "{printed}");
        }
    }
}
