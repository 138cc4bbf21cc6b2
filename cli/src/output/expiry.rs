//! Tokens and certificates that end, and in how many days.

use jiff::Timestamp;
use torii_api_types::status::NextExpiry;

use super::age::left;
use super::table::TextTable;
use super::terminal::TextStyle;

/// Of each sort the first to end; nothing when nothing is known to.
pub(crate) fn render(ends: &[NextExpiry], now: Timestamp, paint: bool) -> String {
    let mut grid = TextTable::new(&["ENDS FIRST", "OF", "IN"], paint);
    for end in ends {
        let left = left(end.at, now);
        let tone = (end.at <= now).then_some(TextStyle::Bad);
        grid.row([(end.what.as_str(), None), (&end.of, None), (&left, tone)]);
    }
    if grid.is_empty() {
        String::new()
    } else {
        grid.render()
    }
}
