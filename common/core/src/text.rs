//! Formats parts of messages.

use std::fmt::Display;

/// Joins the first `limit` items and counts the others, as in `a, b and 3 more`.
pub fn short_list(
    items: impl IntoIterator<Item = impl Display>,
    separator: &str,
    limit: usize,
) -> String {
    let mut items = items.into_iter();
    let shown = items
        .by_ref()
        .take(limit)
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(separator);
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_items_beyond_the_limit_are_counted() {
        assert_eq!(short_list(1..=2, ", ", 2), "1, 2");
        assert_eq!(short_list(1..=5, ", ", 2), "1, 2 and 3 more");
    }
}
