//! Checks that a regular expression compiles in RE2, Envoy's regex engine. One invalid expression
//! makes Envoy reject the whole route configuration (gateway-xds §11.2).
//!
//! Envoy compiles in Latin-1 mode, so characters above U+00FF cannot be written as escapes.
//!
//! The pattern is rewritten into the closest syntax that `regex-syntax` parses, and the AST is
//! checked for features that RE2 lacks. This module does not match anything.

mod latin1;
mod memory;
mod normalize;
#[cfg(test)]
mod tests;
mod write;

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{
    Ast, ClassUnicode, ClassUnicodeKind, Flag, Flags, FlagsItemKind, GroupKind, HexLiteralKind,
    Literal, LiteralKind, Repetition, RepetitionKind, RepetitionRange,
};

use crate::violation::truncate;

pub use memory::program_bytes;
pub use write::{Counts, path_followed_by, path_in_any_case, simplify};

/// Maximum pattern length, in bytes. The AST is hundreds of times larger than the pattern.
const MAX_PATTERN_BYTES: usize = 8 * 1024;
/// Maximum length of a pattern quoted in an error, in bytes.
const MAX_ECHOED_BYTES: usize = 256;
/// RE2's limit on the product of nested repetition counts.
const MAX_REPEAT: u32 = 1_000;
/// Number of instructions that fit in RE2's 8 MiB budget, with a safety margin.
const MAX_INSTRUCTIONS: u64 = 200_000;
/// Approximate size of a character class, in instructions. Classes are small because Envoy compiles
/// in Latin-1 mode.
const CLASS_SIZE: u64 = 10;

/// Unicode general categories that RE2 supports in addition to scripts.
const CATEGORIES: [&str; 37] = [
    "Any", "C", "Cc", "Cf", "Co", "Cs", "L", "Ll", "Lm", "Lo", "Lt", "Lu", "M", "Mc", "Me", "Mn",
    "N", "Nd", "Nl", "No", "P", "Pc", "Pd", "Pe", "Pf", "Pi", "Po", "Ps", "S", "Sc", "Sk", "Sm",
    "So", "Z", "Zl", "Zp", "Zs",
];

/// Checks that RE2 would accept the pattern.
///
/// # Errors
/// Returns a user-facing reason.
pub fn check(pattern: &str) -> Result<(), String> {
    if crate::envoy_checks::are_off() {
        return Ok(());
    }
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("pattern is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    let normalized = normalize::rewrite(pattern)?;
    let ast = Parser::new().parse(&normalized).map_err(|error| {
        let truncated = truncate(pattern.to_owned(), MAX_ECHOED_BYTES);
        format!("{} in {truncated:?}", error.kind())
    })?;
    let size = check_ast(&ast, MAX_REPEAT)?;
    if size > MAX_INSTRUCTIONS {
        return Err("pattern is too large: use smaller repetition counts".to_owned());
    }
    Ok(())
}

/// Translates a pattern to the syntax of the `regex` crate, anchored to match the whole input as in
/// Envoy. Matching is bytewise, so convert the input with [`latin1()`].
///
/// # Errors
/// Returns a user-facing reason. Does not fail for a pattern that passes [`check`], although the
/// `regex` crate may still find the result too large.
pub fn to_anchored_regex(pattern: &str) -> Result<String, String> {
    to_anchored_unicode_regex(&latin1(pattern))
}

/// Like [`to_anchored_regex`], but keeps each character of `pattern` whole, as its author reads it. Of a large class,
/// it keeps the members up to U+00FF, and only some of the others.
///
/// # Errors
/// Returns a user-facing reason.
pub fn to_anchored_unicode_regex(pattern: &str) -> Result<String, String> {
    let normalized = normalize::rewrite(pattern)?;
    Ok(format!(r"\A(?:{})\z", latin1::ascii_classes(&normalized)))
}

/// Maps each byte of `text` to one character, as Envoy's regex engine sees it.
pub fn latin1(text: &str) -> String {
    text.bytes().map(char::from).collect()
}

/// Validates the AST and estimates its program size in instructions. `budget` is what remains of
/// [`MAX_REPEAT`] at this depth.
fn check_ast(ast: &Ast, budget: u32) -> Result<u64, String> {
    match ast {
        Ast::Empty(_) => Ok(0),
        Ast::Flags(flags) => check_flags(&flags.flags).map(|()| 0),
        Ast::Literal(literal) => check_literal(literal).map(|()| 1),
        Ast::Dot(_) => Ok(2),
        Ast::Assertion(_) => Ok(1),
        Ast::ClassUnicode(class) => check_unicode(class).map(|()| CLASS_SIZE),
        Ast::ClassPerl(_) => Ok(CLASS_SIZE),
        // Members other than Unicode classes were validated during rewriting.
        Ast::ClassBracketed(class) => check_members(&class.kind),
        Ast::Repetition(repetition) => check_repetition(repetition, budget),
        Ast::Group(group) => {
            match &group.kind {
                GroupKind::CaptureName { name, .. } if !name.name.bytes().all(is_word_byte) => {
                    return Err(format!(
                        "group name {:?} has characters other than letters, digits and _",
                        name.name
                    ));
                }
                GroupKind::NonCapturing(flags) => check_flags(flags)?,
                GroupKind::CaptureName { .. } | GroupKind::CaptureIndex(_) => {}
            }
            check_ast(&group.ast, budget).map(|size| size + 2)
        }
        Ast::Alternation(list) => list
            .asts
            .iter()
            .try_fold(0, |sum, ast| Ok(sum + 1 + check_ast(ast, budget)?)),
        Ast::Concat(list) => list
            .asts
            .iter()
            .try_fold(0, |sum, ast| Ok(sum + check_ast(ast, budget)?)),
    }
}

fn check_repetition(repetition: &Repetition, budget: u32) -> Result<u64, String> {
    if matches!(*repetition.ast, Ast::Repetition(_)) {
        return Err(
            "repeated repetition operator, such as a** or a++: put the inner repetition in a group"
                .to_owned(),
        );
    }
    let count = match &repetition.op.kind {
        RepetitionKind::ZeroOrOne | RepetitionKind::ZeroOrMore | RepetitionKind::OneOrMore => None,
        RepetitionKind::Range(
            RepetitionRange::Exactly(max)
            | RepetitionRange::AtLeast(max)
            | RepetitionRange::Bounded(_, max),
        ) => Some(*max),
    };
    let budget = match count {
        Some(count) if count > 0 => budget / count,
        _ => budget,
    };
    if budget == 0 {
        return Err(format!(
            "the product of nested repetition counts must be at most {MAX_REPEAT}"
        ));
    }
    let size = check_ast(&repetition.ast, budget)?;
    Ok((size + 1).saturating_mul(u64::from(count.unwrap_or(1).max(1))))
}

fn check_flags(flags: &Flags) -> Result<(), String> {
    for item in &flags.items {
        let name = match &item.kind {
            FlagsItemKind::Flag(Flag::Unicode) => 'u',
            FlagsItemKind::Flag(Flag::CRLF) => 'R',
            FlagsItemKind::Flag(Flag::IgnoreWhitespace) => 'x',
            FlagsItemKind::Flag(
                Flag::CaseInsensitive | Flag::MultiLine | Flag::DotMatchesNewLine | Flag::SwapGreed,
            )
            | FlagsItemKind::Negation => continue,
        };
        return Err(format!(
            "unsupported flag {name}; supported flags are i, m, s and U"
        ));
    }
    Ok(())
}

fn check_literal(literal: &Literal) -> Result<(), String> {
    match literal.kind {
        LiteralKind::HexFixed(HexLiteralKind::UnicodeShort | HexLiteralKind::UnicodeLong)
        | LiteralKind::HexBrace(HexLiteralKind::UnicodeShort | HexLiteralKind::UnicodeLong) => {
            Err("\\u and \\U are not supported: use \\x{...}".to_owned())
        }
        _ => Ok(()),
    }
}

fn check_members(set: &regex_syntax::ast::ClassSet) -> Result<u64, String> {
    use regex_syntax::ast::{ClassSet, ClassSetItem};

    let ClassSet::Item(item) = set else {
        return Err("set operations in character classes are not supported".to_owned());
    };
    let items = match item {
        ClassSetItem::Union(union) => union.items.as_slice(),
        single => std::slice::from_ref(single),
    };
    for item in items {
        if let ClassSetItem::Unicode(class) = item {
            check_unicode(class)?;
        }
    }
    Ok(CLASS_SIZE)
}

/// Accepts canonical category and script names, but no aliases or other properties.
fn check_unicode(class: &ClassUnicode) -> Result<(), String> {
    let name = match &class.kind {
        ClassUnicodeKind::OneLetter(letter) => letter.to_string(),
        ClassUnicodeKind::Named(name) => name.clone(),
        ClassUnicodeKind::NamedValue { name, .. } => {
            return Err(format!(
                "\\p{{{name}=...}} is not supported: use \\p{{Category}} or \\p{{Script}}"
            ));
        }
    };
    if CATEGORIES.contains(&name.as_str()) || is_script(&name) {
        Ok(())
    } else {
        Err(format!(
            "\\p{{{name}}} is neither a category (such as Lu) nor a script (such as Greek)"
        ))
    }
}

fn is_script(name: &str) -> bool {
    // Four-letter names are aliases (`Latn`), except for these scripts.
    const FOUR_LETTER_SCRIPTS: [&str; 8] = [
        "Ahom", "Cham", "Kawi", "Lisu", "Modi", "Newa", "Thai", "Toto",
    ];
    name.starts_with(|c: char| c.is_ascii_uppercase())
        && (name.len() != 4 || FOUR_LETTER_SCRIPTS.contains(&name))
        && regex_syntax::Parser::new()
            .parse(&format!("\\p{{sc={name}}}"))
            .is_ok()
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
