//! Estimates the memory of a compiled expression. The constants are from measurements of Envoy 1.40.

use std::collections::BTreeSet;

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, RepetitionKind, RepetitionRange};

use super::{check, normalize};

const PROGRAM_BYTES: u64 = 2_048;
/// For each byte of the pattern, of which Envoy and RE2 keep several copies.
const TEXT_BYTES: u64 = 8;
const INSTRUCTION_BYTES: u64 = 16;
const CLASS_BYTES: u64 = 128;

/// Returns about how many bytes one compiled copy of a pattern takes in Envoy, rather too many than too
/// few. Returns `None` if the pattern fails [`check`].
pub fn program_bytes(pattern: &str) -> Option<u64> {
    check(pattern).ok()?;
    let normalized = normalize::rewrite(pattern).ok()?;
    let ast = Parser::new().parse(&normalized).ok()?;
    // RE2's one-pass table has four bytes for each state and each range of bytes that the pattern tells apart.
    let distinct: BTreeSet<u8> = pattern.bytes().collect();
    let ranges = 2 * (distinct.len() + pattern.matches('\\').count());
    let state_bytes = INSTRUCTION_BYTES + 4 * ranges.min(256) as u64;
    Some(PROGRAM_BYTES + TEXT_BYTES * pattern.len() as u64 + node_bytes(&ast, state_bytes))
}

/// Cannot overflow, because [`check`] limits the length and the repetitions.
fn node_bytes(ast: &Ast, state_bytes: u64) -> u64 {
    let sum =
        |nodes: &[Ast]| -> u64 { nodes.iter().map(|node| node_bytes(node, state_bytes)).sum() };
    match ast {
        Ast::Empty(_) | Ast::Flags(_) | Ast::Assertion(_) => INSTRUCTION_BYTES,
        Ast::Literal(literal) => state_bytes * literal.c.len_utf8() as u64,
        Ast::Dot(_) => state_bytes + INSTRUCTION_BYTES,
        Ast::ClassUnicode(_) | Ast::ClassPerl(_) | Ast::ClassBracketed(_) => {
            state_bytes + CLASS_BYTES
        }
        Ast::Group(group) => 2 * INSTRUCTION_BYTES + node_bytes(&group.ast, state_bytes),
        Ast::Alternation(list) => INSTRUCTION_BYTES * list.asts.len() as u64 + sum(&list.asts),
        Ast::Concat(list) => sum(&list.asts),
        Ast::Repetition(repetition) => {
            let count = match &repetition.op.kind {
                RepetitionKind::Range(
                    RepetitionRange::Exactly(count)
                    | RepetitionRange::AtLeast(count)
                    | RepetitionRange::Bounded(_, count),
                ) => u64::from(*count).max(1),
                _ => 1,
            };
            count * (INSTRUCTION_BYTES + node_bytes(&repetition.ast, state_bytes))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::program_bytes;

    #[test]
    fn estimate_is_above_measured_size() {
        for (pattern, measured) in [
            ("/a1/[0-9]+", 1_400),
            ("/a1/[a-z]{200}", 9_500),
            ("/[ab]1/(?:abcde){200}", 50_400),
            ("/a1/[acegikmoqsuwyBDFHJLNPRTVXZ]{100}", 33_400),
        ] {
            let estimate = program_bytes(pattern).unwrap();
            assert!(
                (measured..8 * measured).contains(&estimate),
                "{pattern}: {estimate}"
            );
        }
        assert_eq!(program_bytes("("), None);
    }
}
