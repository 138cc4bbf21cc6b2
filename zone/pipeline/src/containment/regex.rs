//! Rewrites a regular expression that Envoy rejects, so that its requests can still be closed.

use std::fmt::Write as _;

use regex_syntax::hir::{Class, Hir, HirKind};

use torii_resource::re2;

/// What becomes of a repetition such as `{2,3}`, which can make an expression too large.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Counts {
    Keep,
    Drop,
}

/// Returns an expression that matches at least what `pattern` does, and that has only ranges of bytes,
/// alternatives and repetitions. Returns `None` if the meaning of `pattern` is unknown.
pub(super) fn simplify(pattern: &str, counts: Counts) -> Option<String> {
    let hir = regex_syntax::parse(&re2::to_anchored_regex(pattern).ok()?).ok()?;
    let mut output = String::new();
    write(&hir, counts, &mut output)?;
    Some(output)
}

fn write(hir: &Hir, counts: Counts, output: &mut String) -> Option<()> {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => {}
        HirKind::Literal(literal) => {
            // Each character stands for one byte of a request.
            for character in std::str::from_utf8(&literal.0).ok()?.chars() {
                if character.is_ascii_alphanumeric() || character == '/' {
                    output.push(character);
                } else {
                    write_class(vec![(character.into(), character.into())], output)?;
                }
            }
        }
        HirKind::Class(Class::Unicode(class)) => {
            let ranges = class
                .iter()
                .map(|range| (range.start().into(), range.end().into()));
            write_class(ranges.collect(), output)?;
        }
        HirKind::Class(Class::Bytes(class)) => {
            let ranges = class
                .iter()
                .map(|range| (range.start().into(), range.end().into()));
            write_class(ranges.collect(), output)?;
        }
        HirKind::Repetition(repetition) => {
            output.push_str("(?:");
            write(&repetition.sub, counts, output)?;
            match (repetition.min, repetition.max) {
                (0, Some(1)) => output.push_str(")?"),
                (min, Some(max)) if counts == Counts::Keep => {
                    write!(output, "){{{min},{max}}}").ok()?
                }
                (min @ 2.., None) if counts == Counts::Keep => {
                    write!(output, "){{{min},}}").ok()?
                }
                (0, _) => output.push_str(")*"),
                _ => output.push_str(")+"),
            }
        }
        HirKind::Capture(group) => write(&group.sub, counts, output)?,
        HirKind::Concat(parts) => {
            for part in parts {
                write(part, counts, output)?;
            }
        }
        HirKind::Alternation(alternatives) => {
            for (index, alternative) in alternatives.iter().enumerate() {
                output.push_str(if index == 0 { "(?:" } else { "|" });
                write(alternative, counts, output)?;
            }
            output.push(')');
        }
    }
    Some(())
}

fn write_class(mut ranges: Vec<(u32, u32)>, output: &mut String) -> Option<()> {
    ranges.retain(|(start, _)| *start <= 0xff);
    output.push('[');
    if ranges.is_empty() {
        // No path or header has this byte.
        output.push_str(r"\x00");
    }
    for (start, end) in ranges {
        write!(output, r"\x{start:02x}-\x{:02x}", end.min(0xff)).ok()?;
    }
    output.push(']');
    Some(())
}

#[cfg(test)]
mod tests {
    use super::{Counts, simplify};

    #[test]
    fn simplified_expression_covers_the_original() {
        for (pattern, expected) in [
            (r"/a(/\p{Garay})?", Some(r"/a(?:/[\x00])?")),
            (r"/v\d{2,3}\b", Some(r"/v(?:[\x30-\x39]){2,3}")),
            (r"(ab|cd)\.", Some(r"(?:ab|cd)[\x2e-\x2e]")),
            (r"(?i)/a", Some(r"/[\x41-\x41\x61-\x61]")),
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
}
