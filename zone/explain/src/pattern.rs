//! Matches regular expressions as Envoy does: against the entire string, byte by byte.

use std::collections::BTreeMap;

use regex::bytes::{Regex, RegexBuilder};

use torii_resource::re2;

/// Memory limit of a compiled pattern in bytes. Large enough for any pattern that RE2 accepts.
const SIZE_LIMIT: usize = 64 << 20;

/// Returns whether `pattern` matches all of `text`.
///
/// # Errors
/// Returns an error if the pattern does not compile. Admission rejects the patterns that Envoy
/// cannot compile.
pub(crate) fn matches(pattern: &str, text: &str) -> Result<bool, String> {
    Ok(compile(pattern)?.is_match(re2::latin1(text).as_bytes()))
}

/// Compiles a pattern for texts that have passed [`re2::latin1`].
pub(crate) fn compile(pattern: &str) -> Result<Regex, String> {
    RegexBuilder::new(&re2::to_anchored_regex(pattern)?)
        .size_limit(SIZE_LIMIT)
        .build()
        .map_err(|error| error.to_string())
}

/// Compiles each pattern once.
#[derive(Debug, Default)]
pub(crate) struct PatternCache(BTreeMap<String, Option<Regex>>);

impl PatternCache {
    /// Like [`matches()`]. A pattern that does not compile matches nothing.
    pub(crate) fn matches(&mut self, pattern: &str, text: &str) -> bool {
        if !self.0.contains_key(pattern) {
            self.0.insert(pattern.to_owned(), compile(pattern).ok());
        }
        let compiled = self.0[pattern].as_ref();
        compiled.is_some_and(|regex| regex.is_match(re2::latin1(text).as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn pattern_must_match_entire_text() {
        for (pattern, text, expected) in [
            ("/a.*", "/abc", true),
            ("/a", "/abc", false),
            ("^a$|b", "b", true),
            ("^a$|b", "ab", false),
            (".", "\n", false),
            ("(?s).", "\n", true),
            // `é` is two bytes, and RE2's character classes are ASCII-only.
            ("..", "é", true),
            (r"\w+", "é", false),
            (r"\pL", "é", false),
            ("é", "é", true),
            ("(?i)ABC", "abc", true),
        ] {
            assert_eq!(matches(pattern, text), Ok(expected), "{pattern} {text}");
        }
    }
}
