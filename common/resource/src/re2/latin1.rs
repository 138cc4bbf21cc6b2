//! Translates classes and assertions that are ASCII-only in RE2 but Unicode-aware in the `regex`
//! crate.

/// Rewrites the output of `normalize`, in which a backslash before a letter is always a class or an
/// assertion.
pub(super) fn ascii_classes(normalized: &str) -> String {
    let mut out = String::with_capacity(normalized.len() + 16);
    let mut chars = normalized.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('w') => out.push_str("[0-9A-Za-z_]"),
            Some('W') => out.push_str("[^0-9A-Za-z_]"),
            Some('s') => out.push_str(r"[\t\n\f\r ]"),
            Some('S') => out.push_str(r"[^\t\n\f\r ]"),
            Some('b') => out.push_str(r"(?-u:\b)"),
            Some('B') => out.push_str(r"(?-u:\B)"),
            other => {
                out.push(c);
                out.extend(other);
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use crate::re2::to_anchored_regex;

    #[test]
    fn classes_are_ascii_and_matching_is_bytewise() {
        for (pattern, expected) in [
            (r"/\d+", r"\A(?:/[0-9]+)\z"),
            (r"[\D\s]\b", r"\A(?:[[^0-9][\t\n\f\r ]](?-u:\b))\z"),
            (r"\Qa.b\E", r"\A(?:a\x{2E}b)\z"),
            ("é", "\\A(?:Ã©)\\z"),
            (r"\\d", r"\A(?:\x{5C}d)\z"),
        ] {
            assert_eq!(
                to_anchored_regex(pattern).as_deref(),
                Ok(expected),
                "{pattern}"
            );
        }
    }
}
