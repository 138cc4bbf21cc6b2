//! Translates classes and assertions that are ASCII-only in RE2 but Unicode-aware in the `regex`
//! crate.
//!
//! It also keeps each class small, because the parser's work for a class can grow with its members.

use regex_syntax::hir::{Class, HirKind};

use super::normalize::push_literal;

/// Stands for the members of a class that are no bytes. These have no letter case.
const WIDE_MEMBERS: &str = r"\x{10FFF0}-\x{10FFFF}";
const DIGITS: &str = "0-9";
const WORD_CHARACTERS: &str = "0-9A-Za-z_";
const SPACES: &str = r"\t\n\f\r ";

/// Rewrites the output of `normalize`, in which a backslash before a letter is always a class or an
/// assertion, and `[:` always starts the name of a class.
pub(super) fn ascii_classes(normalized: &str) -> String {
    let mut out = String::with_capacity(normalized.len() + 16);
    let mut chars = normalized.chars();
    while let Some(c) = chars.next() {
        if c == '[' && chars.as_str().starts_with(":^") {
            let name: String = chars.by_ref().skip(2).take_while(|c| *c != ']').collect();
            out += &all_except(&format!("[:{name}]"));
            continue;
        }
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('d') => out += &format!("[{DIGITS}]"),
            Some('D') => out += &all_except(DIGITS),
            Some('w') => out += &format!("[{WORD_CHARACTERS}]"),
            Some('W') => out += &all_except(WORD_CHARACTERS),
            Some('s') => out += &format!("[{SPACES}]"),
            Some('S') => out += &all_except(SPACES),
            Some('b') => out.push_str(r"(?-u:\b)"),
            Some('B') => out.push_str(r"(?-u:\B)"),
            Some(kind @ ('p' | 'P')) => {
                let name: String = chars.by_ref().skip(1).take_while(|c| *c != '}').collect();
                out += &match (kind, bytes_of_class(&name)) {
                    (_, None) => format!(r"\{kind}{{{name}}}"),
                    ('p', Some(bytes)) => format!("[{bytes}{WIDE_MEMBERS}]"),
                    // A class cannot be empty, so this one gets a member that is left out anyway.
                    (_, Some(bytes)) => all_except(&format!(r"{bytes}\x{{4E00}}")),
                };
            }
            other => {
                out.push(c);
                out.extend(other);
            }
        }
    }
    out
}

/// Returns a class of the bytes that are not among `members`, and of [`WIDE_MEMBERS`].
fn all_except(members: &str) -> String {
    format!(r"[\x00-\xFF{WIDE_MEMBERS}&&[^{members}]]")
}

/// Lists the members of a Unicode class up to U+00FF. Returns `None` if the parser has no such class.
fn bytes_of_class(name: &str) -> Option<String> {
    let parsed = regex_syntax::parse(&format!(r"\p{{{name}}}")).ok()?;
    let mut list = String::new();
    // `Zl` and `Zp` have one member, which is no byte, and become literals.
    let HirKind::Class(Class::Unicode(class)) = parsed.kind() else {
        return Some(list);
    };
    for range in class.iter().take_while(|range| range.start() <= '\u{ff}') {
        push_literal(&mut list, range.start());
        list.push('-');
        push_literal(&mut list, range.end().min('\u{ff}'));
    }
    Some(list)
}

#[cfg(test)]
mod tests {
    use regex::Regex;
    use regex_syntax::hir::{Class, HirKind};

    use crate::re2::{to_anchored_regex, to_anchored_unicode_regex};

    #[test]
    fn classes_are_ascii_and_matching_is_bytewise() {
        for (pattern, expected) in [
            (r"/\d+", r"\A(?:/[0-9]+)\z"),
            (r"[\d\s]\b", r"\A(?:[[0-9][\t\n\f\r ]](?-u:\b))\z"),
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

    #[test]
    fn large_class_keeps_its_bytes_and_few_other_members() {
        for (pattern, same_bytes) in [
            (r"\p{Any}", r"\p{Any}"),
            (r"\PL", r"\PL"),
            (r"[a\p{Greek}\P{Han}]", r"(?s)."),
            (r"(?i)[\p{Lu}1]", r"(?i)[1A-ZÀ-ÖØ-Þ]"),
            (r"[a\P{Zl}]", r"(?s)."),
            (r"[\s\S]", r"(?s)."),
            (r"[1\D]", r"[^02-9]"),
            (r"[a\W]", r"[^0-9A-Zb-z_]"),
            (r"[a[:^alpha:]]", r"[^A-Zb-z]"),
            ("[a-\u{10ffff}]", r"[a-\xff]"),
        ] {
            let translated = to_anchored_unicode_regex(pattern).unwrap();
            let parsed = regex_syntax::parse(&translated).unwrap();
            let HirKind::Class(Class::Unicode(class)) = parsed.kind().subs()[1].kind() else {
                panic!("{translated} is no class");
            };
            let members = class.iter().map(|range| range.len()).sum::<usize>();
            assert!(members < 300, "{pattern} has {members} members");
            let [found, expected] = [&translated, same_bytes].map(|text| Regex::new(text).unwrap());
            for byte in ('\0'..='\u{ff}').map(String::from) {
                assert_eq!(
                    found.is_match(&byte),
                    expected.is_match(&byte),
                    "{pattern} {byte:?}"
                );
            }
        }
    }
}
