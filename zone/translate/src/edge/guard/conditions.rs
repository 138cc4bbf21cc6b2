//! Writes the conditions for the other ways in which backends read a query or a repeated header.
//!
//! Envoy compares the first value of a parameter as it is written, and any line of a header. Backends decode
//! names and values, and many take the last value.

use percent_encoding::percent_decode_str;
use regex_syntax::escape;
use regex_syntax::hir::literal::Extractor;
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition};
use torii_ir::{HeaderMatch, HttpMatch, QueryMatch, ValueMatch};
use torii_resource::re2;

/// A second line of a header is noticed if it is longer, or differs within this many bytes.
const MAX_COMPARED: usize = 64;
/// A class with up to this many members, such as the cases of a letter, is spelled exactly.
const MAX_LISTED: usize = 4;
const ANY_TEXT: &str = "[^&]*";

/// Makes `matcher` accept every query that a backend may read as having `parameters`.
pub(super) fn accept_any_spelling(matcher: &mut HttpMatch, parameters: &[QueryMatch]) {
    for parameter in parameters {
        let value = match &parameter.value {
            ValueMatch::Exact(text) => after_name(&spellings(text), text.is_empty()),
            ValueMatch::Prefix(text) => after_name(&(spellings(text) + ANY_TEXT), text.is_empty()),
            ValueMatch::Regex(pattern) => {
                spellings_of_pattern(pattern).unwrap_or_else(|| after_name(ANY_TEXT, true))
            }
            ValueMatch::Present => after_name(ANY_TEXT, true),
            ValueMatch::Absent => continue,
        };
        let name = spellings(&parameter.name);
        matcher.query.retain(|other| other != parameter);
        matcher.headers.push(has_pairs(&format!("{name}{value}")));
    }
}

/// Returns what follows the name of a parameter with one of `values`. An empty value needs no equals sign.
fn after_name(values: &str, can_be_empty: bool) -> String {
    if can_be_empty {
        format!("(?:={values})?")
    } else {
        format!("={values}")
    }
}

/// Returns the requests of `matcher` that have one of its parameters or headers a second time.
pub(in crate::edge) fn repetitions(matcher: &HttpMatch) -> Vec<HttpMatch> {
    let mut conditions = Vec::new();
    for parameter in &matcher.query {
        let pair = format!("{}(?:={ANY_TEXT})?", spellings(&parameter.name));
        conditions.push(has_pairs(&format!("{pair}[&;](?:.*[&;])?{pair}")));
    }
    for header in &matcher.headers {
        if let ValueMatch::Exact(value) = &header.value {
            conditions.push(HeaderMatch {
                name: header.name.clone(),
                value: other_than(value),
            });
        }
    }
    let mut all = Vec::new();
    for condition in conditions {
        let mut repeated = matcher.clone();
        repeated.headers.push(condition);
        all.push(repeated);
    }
    all
}

/// Returns the condition that the query has whole pairs of name and value that match `pattern`.
fn has_pairs(pattern: &str) -> HeaderMatch {
    HeaderMatch {
        name: ":path".to_owned(),
        value: ValueMatch::Regex(format!(r"[^?]*\?(?:.*[&;])?(?:{pattern})(?:[&;].*)?")),
    }
}

/// Returns a condition on all other values. RE2 cannot negate an expression.
fn other_than(value: &str) -> ValueMatch {
    let mut alternatives = vec![format!("{}.+", escape(value))];
    let mut start = String::new();
    // Envoy matches bytes.
    for byte in value.bytes().take(MAX_COMPARED) {
        alternatives.push(format!(r"{start}(?:[^\x{byte:02x}].*)?"));
        start += &format!(r"\x{byte:02x}");
    }
    ValueMatch::Regex(alternatives.join("|"))
}

/// Returns an expression for all texts that a backend decodes as it does `written`.
fn spellings(written: &str) -> String {
    let mut pattern = String::new();
    for byte in percent_decode_str(written) {
        pattern += &match byte {
            b' ' | b'+' => r"(?:\+|%20|%2[bB])".to_owned(),
            b'&' => "%26".to_owned(),
            _ => format!(r"(?:\x{byte:02x}|(?i:%{byte:02x}))"),
        };
    }
    pattern
}

/// Returns [`after_name`] for the values that `pattern` may match once both are decoded, or `None` if that is too
/// large for RE2.
fn spellings_of_pattern(pattern: &str) -> Option<String> {
    let expression = regex_syntax::parse(&re2::to_anchored_unicode_regex(pattern).ok()?).ok()?;
    let values = spellings_of_matches(&expression);
    re2::check(&values).ok()?;
    let can_be_empty = expression.properties().minimum_len() == Some(0);
    Some(after_name(&values, can_be_empty))
}

/// The parser limits the depth.
fn spellings_of_matches(expression: &Hir) -> String {
    match expression.kind() {
        HirKind::Empty | HirKind::Look(_) => String::new(),
        HirKind::Literal(literal) => {
            let text = String::from_utf8_lossy(&literal.0);
            match before_open_escape(&text) {
                Some(start) => spellings_of_literal(start) + ANY_TEXT,
                None => spellings_of_literal(&text),
            }
        }
        HirKind::Class(Class::Unicode(class)) => spellings_of_class(class),
        HirKind::Class(Class::Bytes(_)) => ANY_TEXT.to_owned(),
        HirKind::Repetition(repetition) => {
            let Repetition { min, max, sub, .. } = repetition;
            let once = spellings_of_matches(sub);
            // Later repeats can complete an escape of the first.
            if *max != Some(1) && has_open_escape(sub) && may_start_with_digit(sub) {
                return format!("(?:{once}{ANY_TEXT}){{{},1}}", min.min(&1));
            }
            let max = max.map_or(String::new(), |max| max.to_string());
            format!("(?:{once}){{{min},{max}}}")
        }
        HirKind::Capture(capture) => spellings_of_matches(&capture.sub),
        HirKind::Concat(parts) => {
            let mut pattern = String::new();
            let mut is_in_escape = false;
            for part in parts {
                if is_in_escape && may_start_with_digit(part) {
                    // A decoded value lacks the digits of the escape.
                    pattern += ANY_TEXT;
                    let Some(rest) = after_digits(part) else {
                        return pattern;
                    };
                    pattern += &spellings_of_matches(&rest);
                } else {
                    pattern += &spellings_of_matches(part);
                }
                is_in_escape = has_open_escape(part);
            }
            pattern
        }
        HirKind::Alternation(parts) => {
            let parts: Vec<_> = parts.iter().map(spellings_of_matches).collect();
            format!("(?:{})", parts.join("|"))
        }
    }
}

/// Returns what precedes an escape that `text` ends in the middle of, as the first part of `%2[fF]` does.
fn before_open_escape(text: &str) -> Option<&str> {
    let (start, digits) = text.rsplit_once('%')?;
    (digits.len() < 2).then_some(start)
}

fn has_open_escape(expression: &Hir) -> bool {
    match expression.kind() {
        HirKind::Literal(literal) => {
            before_open_escape(&String::from_utf8_lossy(&literal.0)).is_some()
        }
        // `.` and negated classes stand for decoded characters. Otherwise `.*del` would refuse `camel`, for `ca%6del`.
        HirKind::Class(Class::Unicode(class)) => {
            contains(class, '%') && !contains(class, char::MAX)
        }
        kind => kind.subs().iter().any(has_open_escape),
    }
}

fn contains(class: &ClassUnicode, character: char) -> bool {
    class
        .iter()
        .any(|range| (range.start()..=range.end()).contains(&character))
}

/// Returns whether a match may start with a hexadecimal digit, or leave the start to what follows it.
fn may_start_with_digit(expression: &Hir) -> bool {
    let starts = Extractor::new().extract(expression);
    let Some(starts) = starts.literals() else {
        return true;
    };
    starts
        .iter()
        .any(|start| start.as_bytes().first().is_none_or(u8::is_ascii_hexdigit))
}

/// Returns what follows the digits with which a literal can complete an escape, or `None` if those can reach further.
fn after_digits(expression: &Hir) -> Option<Hir> {
    let HirKind::Literal(literal) = expression.kind() else {
        return None;
    };
    let start = literal.0.iter().take(2);
    let digits = start.take_while(|byte| byte.is_ascii_hexdigit()).count();
    let rest = &literal.0[digits..];
    (!rest.is_empty()).then(|| Hir::literal(rest))
}

/// A character up to U+00FF also stands for one byte, since that is what Envoy takes `\xc3` for.
fn spellings_of_literal(text: &str) -> String {
    let mut pattern = String::new();
    let mut rest = 0;
    for (position, character) in text.char_indices() {
        if let Ok(byte @ 0x80..) = u8::try_from(character) {
            pattern += &spellings(&text[rest..position]);
            let encoded = spellings(&character.to_string());
            let single = spellings(&format!("%{byte:02x}"));
            pattern += &format!("(?:{encoded}|{single})");
            rest = position + character.len_utf8();
        }
    }
    pattern + &spellings(&text[rest..])
}

/// Returns the members of a small class.
fn listed_members(class: &ClassUnicode) -> Option<Vec<char>> {
    let members = class.iter().flat_map(|range| range.start()..=range.end());
    let members: Vec<char> = members.take(MAX_LISTED + 1).collect();
    (1..=MAX_LISTED).contains(&members.len()).then_some(members)
}

/// Any escapes count as a member of a large class, since one character can have several.
fn spellings_of_class(class: &ClassUnicode) -> String {
    if let Some(members) = listed_members(class) {
        if members.contains(&'%') {
            return ANY_TEXT.to_owned();
        }
        let spell = |member: &char| spellings_of_literal(&member.to_string());
        let listed: Vec<String> = members.iter().map(spell).collect();
        return format!("(?:{})", listed.join("|"));
    }
    let mut ascii = ClassUnicode::new(
        [('\0', '%'), ('\'', '\x7f')].map(|(first, last)| ClassUnicodeRange::new(first, last)),
    );
    // With `%`, a class matches the escape of any character.
    if !contains(class, '%') {
        ascii.intersect(class);
    }
    let mut ranges = String::new();
    for range in ascii.ranges() {
        let [first, last] = [range.start(), range.end()].map(u32::from);
        ranges += &format!(r"\x{first:02x}-\x{last:02x}");
        if (first..=last).contains(&u32::from(b' ')) {
            ranges.push('+');
        }
    }
    let others = r"(?:%..|[\x80-\xff])+";
    if ranges.is_empty() {
        others.to_owned()
    } else {
        format!("(?:[{ranges}]|{others})")
    }
}
