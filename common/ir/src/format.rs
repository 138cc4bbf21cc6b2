//! Escapes header values, which Envoy treats as format strings (gateway-xds §3.5).
//!
//! A literal `%` must be doubled, or Envoy rejects the whole route configuration. Valid operators
//! are kept because users may rely on them.

mod names;
mod operator;

pub use names::PLAIN;
pub use operator::Operator;

/// Operators for header values that require an argument and accept any text in it.
const WITH_ARGUMENT: [&str; 3] = ["ENVIRONMENT", "QUERY_PARAM", WITHOUT_LENGTH];
/// The only such operator that does not accept a length.
const WITHOUT_LENGTH: &str = "UPSTREAM_METADATA";

/// Escapes a header value. Valid operators and `%%` are kept, and every other `%` is doubled.
pub fn escape_value(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let verbatim_len = if rest.starts_with("%%") {
            2
        } else {
            let operator = Operator::parse(rest).filter(is_valid);
            operator.map_or(0, |operator| operator.text.len())
        };
        if verbatim_len == 0 {
            out.push_str("%%");
            rest = &rest[1..];
        } else {
            out.push_str(&rest[..verbatim_len]);
            rest = &rest[verbatim_len..];
        }
    }
    out.push_str(rest);
    out
}

/// Escapes every `%`, so that Envoy treats the whole text as a literal.
pub fn escape_literal(text: &str) -> String {
    text.replace('%', "%%")
}

/// Returns whether Envoy accepts the operator in a header value or an access log.
pub fn is_valid(operator: &Operator<'_>) -> bool {
    if torii_core::envoy_checks::are_off() {
        return true;
    }
    if !WITH_ARGUMENT.contains(&operator.name) {
        return operator.check().is_ok();
    }
    let is_valid_length =
        |digits: &str| operator.name != WITHOUT_LENGTH && digits.parse::<u32>().is_ok();
    operator.argument.is_some_and(|text| !text.is_empty())
        && operator.length.is_none_or(is_valid_length)
}

#[cfg(test)]
mod tests {
    use super::PLAIN;

    #[test]
    fn plain_operators_are_sorted_and_exclude_those_with_arguments() {
        assert!(PLAIN.is_sorted());
        for name in ["REQ", "RESP", "TRAILER", "START_TIME", "FILTER_STATE"] {
            assert!(!PLAIN.contains(&name));
        }
    }
}
