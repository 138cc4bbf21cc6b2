//! Kuma's validation rules for a RateLimit (policies §4.6), and strict rules for values that Envoy
//! rejects.

use torii_proto::envoy::r#type::v3::StatusCode;
use torii_proto::kuma::mesh::v1alpha1::RateLimit as Spec;
use torii_proto::kuma::mesh::v1alpha1::rate_limit::conf::Http;

use crate::validation::FieldChecker;

/// Envoy's minimum token bucket fill interval, in milliseconds (gateway-xds §11.2).
const MIN_INTERVAL_MS: u32 = 50;
/// Maximum number of headers that Envoy adds to a rate-limited response.
const MAX_HEADERS: usize = 10;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.connection_any_tags(&spec.sources, &spec.destinations);
    match &spec.conf {
        None => checker.reject("conf", "must have conf"),
        Some(conf) => checker.optional("conf.http", conf.http.as_ref(), check_http),
    }
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    checker.reject_if(http.requests == 0, "requests", "requests must be set");
    checker.reject_if(http.interval.is_none(), "interval", "interval must be set");
    let Some(on_limit) = &http.on_rate_limit else {
        return;
    };
    for (index, header) in on_limit.headers.iter().enumerate() {
        for (text, reason) in [
            (&header.key, "key cannot be empty"),
            (&header.value, "value cannot be empty"),
        ] {
            if text.is_empty() {
                // Kuma's path has `header` instead of `headers`, and quotes the index.
                checker
                    .at_key("onRateLimit.header", &index.to_string())
                    .reject("", reason);
            }
        }
    }
}

pub(super) fn check_strict(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(http) = spec.conf.as_ref().and_then(|conf| conf.http.as_ref()) else {
        return;
    };
    let mut checker = checker.at("conf.http");
    checker.envoy_duration("interval", http.interval, MIN_INTERVAL_MS);
    let Some(on_limit) = &http.on_rate_limit else {
        return;
    };
    let mut checker = checker.at("onRateLimit");
    // Zero means unset. It is accepted because Envoy's `StatusCode` defines it as `Empty`.
    if let Some(status) = on_limit.status {
        let reason = "must be an HTTP status that Envoy supports, e.g. 429";
        checker.reject_if(!is_envoy_status(status), "status", reason);
    }
    let reason = format_args!("must have at most {MAX_HEADERS} headers");
    checker.reject_if(on_limit.headers.len() > MAX_HEADERS, "headers", reason);
    checker.each("headers", &on_limit.headers, |header, checker| {
        checker.envoy_header_name("key", &header.key);
        checker.envoy_header_value("value", &header.value);
    });
}

fn is_envoy_status(status: u32) -> bool {
    i32::try_from(status).is_ok_and(|status| StatusCode::try_from(status).is_ok())
}
