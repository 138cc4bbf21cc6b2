//! Limits the request data that an explanation repeats.

use std::borrow::Cow;

/// Truncates request data for use in a reason, because each of thousands of routes may repeat it.
pub(crate) fn truncated(text: &str) -> Cow<'_, str> {
    const MAX_BYTES: usize = 256;
    if text.len() <= MAX_BYTES {
        return Cow::Borrowed(text);
    }
    let prefix = &text[..text.floor_char_boundary(MAX_BYTES)];
    Cow::Owned(format!("{prefix}…"))
}
