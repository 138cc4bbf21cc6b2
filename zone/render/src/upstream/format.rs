//! Escapes header values, which Envoy treats as format strings (gateway-xds §3.5).
//!
//! A literal `%` must be doubled, or Envoy rejects the whole route configuration. Valid operators
//! are kept because users may rely on them.

mod names;
mod operator;

#[cfg(test)]
pub(crate) use names::PLAIN;
pub(crate) use operator::Operator;

/// Operators for header values that require an argument and accept any text in it.
const WITH_ARGUMENT: [&str; 3] = ["ENVIRONMENT", "QUERY_PARAM", WITHOUT_LENGTH];
/// The only such operator that does not accept a length.
const WITHOUT_LENGTH: &str = "UPSTREAM_METADATA";

/// Escapes a header value. Valid operators and `%%` are kept, and every other `%` is doubled.
pub(crate) fn escape_value(text: &str) -> String {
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
pub(crate) fn escape_literal(text: &str) -> String {
    text.replace('%', "%%")
}

/// Returns whether Envoy accepts the operator in a header value.
fn is_valid(operator: &Operator<'_>) -> bool {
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
    use serde_json::json;

    use super::escape_value;
    use super::names::PLAIN;
    use crate::policy::envoy_validate;

    /// Strings that only look like operators. Any of them, unescaped, makes Envoy reject the whole
    /// route configuration.
    const INVALID_OPERATORS: [&str; 16] = [
        "%NOT_AN_OPERATOR%",
        "%req(x)%",
        "%REQ()%",
        "%REQ(x)",
        "%REQ(a b)%",
        "%REQ(a,b)%",
        "%REQ(a:b)%",
        "%REQ(a?b?c)%",
        "%RESP(ä)%",
        "%FILTER_STATE(a:JSON)%",
        "%START_TIME(%n)%",
        "%START_TIME(%s):3%",
        "%PROTOCOL:3%",
        "%ENVIRONMENT()%",
        "%ENVIRONMENT(A):99999999999999999999999%",
        "%UPSTREAM_METADATA(a:b):5%",
    ];
    const WITH_ARGUMENTS: [&str; 14] = [
        "t=%START_TIME(%s.%3f)%",
        "%REQ(x-one):12%",
        "%REQ(x-envoy-original-path?:path)%",
        "%RESP(:status)%",
        "%TRAILER(a)%",
        "%QUERY_PARAM(a b):5%",
        "%ENVIRONMENT(HOME)%",
        "%UPSTREAM_METADATA(envoy.lb:kuma.io/zone)%",
        "%DYNAMIC_METADATA(a:b)%",
        "%FILTER_STATE(a:PLAIN)%",
        "a %REQ(:path)% b",
        "%START_TIME%-%PROTOCOL%",
        "100%%",
        "",
    ];

    #[test]
    fn percent_sign_outside_operator_is_doubled() {
        for text in INVALID_OPERATORS {
            assert_eq!(escape_value(text), text.replace('%', "%%"));
        }
        for (input, expected) in [
            ("100%", "100%%"),
            ("50% of 3%", "50%% of 3%%"),
            ("ä%ö", "ä%%ö"),
            // An operator after a lone percent sign.
            ("5% %PROTOCOL%", "5%% %PROTOCOL%"),
        ] {
            assert_eq!(escape_value(input), expected);
        }
    }

    #[test]
    fn operators_and_doubled_signs_are_unchanged() {
        let plain = PLAIN.iter().map(|name| format!("%{name}%"));
        let others = WITH_ARGUMENTS.map(str::to_owned);
        for text in plain.chain(others) {
            assert_eq!(escape_value(&text), text);
        }
    }

    #[test]
    #[ignore = "needs Envoy"]
    fn envoy_accepts_all_escaped_values() {
        let plain = PLAIN.iter().map(|name| format!("%{name}%"));
        let others = WITH_ARGUMENTS
            .into_iter()
            .chain(INVALID_OPERATORS)
            .map(str::to_owned);
        let headers = plain.chain(others).map(|text| {
            json!({ "header": { "key": "x-a", "value": escape_value(&text) }, "keepEmptyValue": true })
        });
        let headers: Vec<_> = headers.collect();
        let mut listener = envoy_validate::http_listener(json!({}));
        let manager = &mut listener["filterChains"][0]["filters"][0]["typedConfig"];
        manager["routeConfig"]["requestHeadersToAdd"] = headers.clone().into();
        manager["routeConfig"]["responseHeadersToAdd"] = headers.into();
        envoy_validate::assert_accepted(&[listener], &[]);
    }
}
