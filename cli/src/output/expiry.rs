//! Table of the tokens and certificates that expire next.

use jiff::Timestamp;
use torii_api_types::status::NextExpiry;

use super::age::remaining;
use super::table::TextTable;
use super::terminal::TextStyle;

/// Renders the next credential of each kind to expire, or an empty string if there are none.
pub(crate) fn render(expirations: &[NextExpiry], now: Timestamp, color: bool) -> String {
    let mut table = TextTable::new(&["CREDENTIAL", "OWNER", "EXPIRES IN"], color);
    for expiry in expirations {
        let expires_in = remaining(expiry.expires_at, now);
        let style = (expiry.expires_at <= now).then_some(TextStyle::Bad);
        table.row([
            (expiry.kind.as_str(), None),
            (&expiry.owner, None),
            (&expires_in, style),
        ]);
    }
    if table.is_empty() {
        String::new()
    } else {
        table.render()
    }
}
