//! Writes a pattern again from its parsed form, with only ranges of bytes, alternatives, repetitions and assertions.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look};

use super::to_anchored_regex;

/// What becomes of a repetition such as `{2,3}`, which can make an expression too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counts {
    /// It stays.
    Keep,
    /// Any number of repeats matches, except none if it needs one.
    Drop,
}

/// Returns an expression without assertions that matches at least what `pattern` does. Envoy may accept it even if it
/// rejects `pattern`. Returns `None` if the meaning of `pattern` is unknown.
pub fn simplify(pattern: &str, counts: Counts) -> Option<String> {
    let writer = Writer {
        counts,
        after_path: None,
        ignores_case: false,
    };
    writer.write_pattern(pattern)
}

/// Returns an expression for each path that `pattern` matches, followed by a match of `suffix`. No part of `pattern`
/// can match a `?`, so none reaches into a query. Returns `None` if the meaning of `pattern` is unknown.
pub fn path_followed_by(pattern: &str, suffix: &str) -> Option<String> {
    let writer = Writer {
        counts: Counts::Keep,
        after_path: Some(suffix),
        ignores_case: false,
    };
    writer.write_pattern(pattern)
}

/// Like [`path_followed_by`], for those paths in any letter case. With only `(?i)`, `[^A-Z]` would match no letter.
pub fn path_in_any_case(pattern: &str, suffix: &str) -> Option<String> {
    let writer = Writer {
        counts: Counts::Keep,
        after_path: Some(suffix),
        ignores_case: true,
    };
    Some(format!("(?i){}", writer.write_pattern(pattern)?))
}

struct Writer<'a> {
    counts: Counts,
    /// Set if the pattern is for a path.
    after_path: Option<&'a str>,
    ignores_case: bool,
}

impl Writer<'_> {
    fn write_pattern(&self, pattern: &str) -> Option<String> {
        self.write(&regex_syntax::parse(&to_anchored_regex(pattern).ok()?).ok()?)
    }

    /// The parser limits the depth. Each character stands for one byte, as in Envoy.
    fn write(&self, expression: &Hir) -> Option<String> {
        let write_all = |parts: &[Hir]| -> Option<Vec<String>> {
            parts.iter().map(|part| self.write(part)).collect()
        };
        if self.after_path.is_some() && has_boundary_after_end(expression) {
            return None;
        }
        Some(match expression.kind() {
            HirKind::Empty => String::new(),
            HirKind::Literal(literal) => {
                let text = str::from_utf8(&literal.0).ok()?;
                if self.after_path.is_some() && text.contains('?') {
                    return Some(write_class(ClassUnicode::empty()));
                }
                text.chars().map(write_byte).collect()
            }
            HirKind::Class(class) => {
                let mut class = match class {
                    Class::Unicode(class) => class.clone(),
                    Class::Bytes(class) => class.to_unicode_class()?,
                };
                class.intersect(&range('\0', '\u{ff}'));
                if self.ignores_case {
                    class.case_fold_simple();
                }
                if self.after_path.is_some() {
                    class.difference(&range('?', '?'));
                }
                write_class(class)
            }
            HirKind::Look(look) => match (look, self.after_path) {
                (_, None) => String::new(),
                // A path has no line breaks.
                (Look::Start | Look::StartLF, _) => "^".to_owned(),
                (Look::End | Look::EndLF, Some(suffix)) => format!("{suffix}$"),
                (Look::WordAscii, _) => r"\b".to_owned(),
                (Look::WordAsciiNegate, _) => r"\B".to_owned(),
                _ => return None,
            },
            HirKind::Repetition(repetition) => {
                let keeps = self.counts == Counts::Keep;
                let count = match (repetition.min, repetition.max) {
                    (0, Some(1)) => "?".to_owned(),
                    (min, Some(max)) if keeps => format!("{{{min},{max}}}"),
                    (min @ 2.., None) if keeps => format!("{{{min},}}"),
                    (0, _) => "*".to_owned(),
                    _ => "+".to_owned(),
                };
                format!("(?:{}){count}", self.write(&repetition.sub)?)
            }
            HirKind::Capture(capture) => self.write(&capture.sub)?,
            HirKind::Concat(parts) => write_all(parts)?.concat(),
            HirKind::Alternation(parts) => format!("(?:{})", write_all(parts)?.join("|")),
        })
    }
}

/// Returns whether `\b` or `\B` can follow `$` at the top of an expression. It would then test the end of a suffix.
fn has_boundary_after_end(expression: &Hir) -> bool {
    let has_end = |part: &Hir| {
        let looks = part.properties().look_set();
        looks.contains(Look::End) || looks.contains(Look::EndLF)
    };
    let has_boundary = |part: &Hir| part.properties().look_set().contains_word();
    match expression.kind() {
        HirKind::Concat(parts) => {
            let after_end = parts.iter().skip_while(|part| !has_end(part));
            after_end.skip(1).any(has_boundary)
        }
        HirKind::Repetition(repetition) => {
            repetition.max != Some(1) && has_end(expression) && has_boundary(expression)
        }
        _ => false,
    }
}

fn range(first: char, last: char) -> ClassUnicode {
    ClassUnicode::new([ClassUnicodeRange::new(first, last)])
}

fn write_class(mut class: ClassUnicode) -> String {
    let mut others = range('\0', '\u{ff}');
    class.intersect(&others);
    others.difference(&class);
    // The shorter list is easier to read in `torii explain`. RE2 has no other way to write an empty class.
    let is_negated = match [class.ranges().len(), others.ranges().len()] {
        [0, _] => true,
        [_, 0] => false,
        [members, missing] => missing < members,
    };
    let (mut text, listed) = if is_negated {
        ("[^".to_owned(), others)
    } else {
        ("[".to_owned(), class)
    };
    for range in listed.ranges() {
        text += &write_byte(range.start());
        if range.end() != range.start() {
            text += &format!("-{}", write_byte(range.end()));
        }
    }
    text + "]"
}

/// Writes a character in a form that is valid inside and outside a class.
fn write_byte(character: char) -> String {
    if character.is_ascii_graphic() {
        regex_syntax::escape(&character.to_string())
    } else {
        format!(r"\x{:02x}", u32::from(character))
    }
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;
    use crate::re2;

    fn compile(pattern: &str) -> Regex {
        assert_eq!(re2::check(pattern), Ok(()), "{pattern}");
        Regex::new(&to_anchored_regex(pattern).unwrap()).unwrap()
    }

    #[test]
    fn simplified_expression_covers_the_original() {
        for (pattern, expected) in [
            (r"/a(/\p{Garay})?", Some(r"/a(?:/[^\x00-\xff])?")),
            (r"/v\d{2,3}\b", Some(r"/v(?:[0-9]){2,3}")),
            (r"(ab|cd)\.\?", Some(r"(?:ab|cd)\.\?")),
            (r"(?i)/a", Some(r"/[Aa]")),
            (r"(?s).[^a]", Some(r"[\x00-\xff][^a]")),
            (r"/(?!login)", None),
        ] {
            assert_eq!(
                simplify(pattern, Counts::Keep).as_deref(),
                expected,
                "{pattern}"
            );
        }
        assert_eq!(simplify("a{2}", Counts::Drop).unwrap(), "(?:a)+");
    }

    #[test]
    fn word_boundary_after_end_of_path_is_not_written() {
        for pattern in [r"/a$\b", r"/(a|$)b?\B", r"/(\ba|$){2}"] {
            assert_eq!(path_followed_by(pattern, "/?"), None, "{pattern}");
        }
    }

    #[test]
    fn only_path_decides_match_of_target() {
        let paths = [
            "/",
            "/a",
            "/A",
            "/ab",
            "/a/",
            "/a/b",
            "/a.pdf",
            "/a-b.c",
            "/a/b/c.pdf",
            "/é",
        ];
        for pattern in [
            r".*\.pdf",
            r"/[\w-.]+",
            r"\Q/a\E/.*",
            r"^/a(/.*|$)",
            r"/(a$|a/)b?",
            r"(?m)^/a$",
            r"(?i)/a[^/]*",
            r"(?s)/\C{2,}",
            r"/\S+/\D\b",
            r"/a\?.*|/a[?]b|/",
            r"/[[:^alpha:]a]\W\pL+",
            r"/(?P<name>é|[]^-])",
        ] {
            let of_path = compile(pattern);
            let of_target = compile(&path_followed_by(pattern, r"(?:\?.*)?").unwrap());
            let matches = |regex: &Regex, text: &str| regex.is_match(&re2::latin1(text));
            assert!(
                paths.iter().any(|path| matches(&of_path, path)),
                "{pattern}"
            );
            for path in paths {
                for query in ["", "?", "?b", "?/a/b", "?x=.pdf"] {
                    assert_eq!(
                        matches(&of_target, &format!("{path}{query}")),
                        matches(&of_path, path),
                        "{pattern} {path}{query}"
                    );
                }
            }
        }
    }
}
