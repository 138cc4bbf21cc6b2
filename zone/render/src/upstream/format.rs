//! Header values are format strings to Envoy: a `%` that is meant as a percent sign must be doubled, or Envoy refuses
//! the whole route table (gateway-xds §3.5). Users may rely on operators, so those are left alone.

mod names;
mod operator;

#[cfg(test)]
pub(crate) use names::PLAIN;
pub(crate) use operator::Operator;

/// Operators of headers that take any argument, and need one.
const WITH_ARGUMENT: [&str; 3] = ["ENVIRONMENT", "QUERY_PARAM", UNCUT];
/// The one of these that takes no length.
const UNCUT: &str = "UPSTREAM_METADATA";

/// The value as Envoy should read it: operators and doubled percent signs as they are, every other `%` doubled.
pub(crate) fn value(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let taken = if rest.starts_with("%%") {
            2
        } else {
            let operator = Operator::read(rest).filter(is_taken);
            operator.map_or(0, |operator| operator.text.len())
        };
        if taken == 0 {
            out.push_str("%%");
            rest = &rest[1..];
        } else {
            out.push_str(&rest[..taken]);
            rest = &rest[taken..];
        }
    }
    out.push_str(rest);
    out
}

/// The value with every `%` meant literally.
pub(crate) fn literal(text: &str) -> String {
    text.replace('%', "%%")
}

/// Whether Envoy takes an operator in the value of a header.
fn is_taken(operator: &Operator<'_>) -> bool {
    if !WITH_ARGUMENT.contains(&operator.name) {
        return operator.check().is_ok();
    }
    let can_be_cut = |digits: &str| operator.name != UNCUT && digits.parse::<u32>().is_ok();
    operator.argument.is_some_and(|text| !text.is_empty()) && operator.length.is_none_or(can_be_cut)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::names::PLAIN;
    use super::value;
    use crate::policy::envoy_validate;

    /// Text that only looks like an operator: Envoy refuses a whole route table for any of these.
    const TEXT: [&str; 16] = [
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
    fn a_percent_sign_that_is_no_operator_is_doubled() {
        for text in TEXT {
            assert_eq!(value(text), text.replace('%', "%%"));
        }
        for (given, wanted) in [
            ("100%", "100%%"),
            ("50% of 3%", "50%% of 3%%"),
            ("ä%ö", "ä%%ö"),
            // After a lone sign.
            ("5% %PROTOCOL%", "5%% %PROTOCOL%"),
        ] {
            assert_eq!(value(given), wanted);
        }
    }

    #[test]
    fn operators_and_doubled_signs_are_left_alone() {
        let plain = PLAIN.iter().map(|name| format!("%{name}%"));
        let others = WITH_ARGUMENTS.map(str::to_owned);
        for text in plain.chain(others) {
            assert_eq!(value(&text), text);
        }
    }

    #[test]
    fn envoy_takes_every_value() {
        let plain = PLAIN.iter().map(|name| format!("%{name}%"));
        let others = WITH_ARGUMENTS.into_iter().chain(TEXT).map(str::to_owned);
        let headers = plain.chain(others).map(|text| {
            json!({ "header": { "key": "x-a", "value": value(&text) }, "keepEmptyValue": true })
        });
        let headers: Vec<_> = headers.collect();
        let mut listener = envoy_validate::http_listener(json!({}));
        let manager = &mut listener["filterChains"][0]["filters"][0]["typedConfig"];
        manager["routeConfig"]["requestHeadersToAdd"] = headers.clone().into();
        manager["routeConfig"]["responseHeadersToAdd"] = headers.into();
        envoy_validate::assert_accepted(&[listener], &[]);
    }
}
