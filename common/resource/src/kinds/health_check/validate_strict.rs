//! Rejects HealthChecks that Kuma accepts but Envoy does not (policies §4.4).

use torii_proto::kuma::mesh::v1alpha1::HealthCheck as Spec;
use torii_proto::kuma::mesh::v1alpha1::health_check::conf::{Http, Tcp};

use crate::validation::{CANNOT_BE_EMPTY, FieldChecker};

/// Maximum number of headers that Envoy adds to a health check request.
const MAX_HEADERS: usize = 1_000;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(conf) = &spec.conf else {
        return;
    };
    let mut checker = checker.at("conf");
    // Kuma's rules already reject zero.
    checker.envoy_duration_or_zero("interval", conf.interval);
    checker.envoy_duration_or_zero("timeout", conf.timeout);
    checker.envoy_duration_or_zero("initialJitter", conf.initial_jitter);
    checker.envoy_duration_or_zero("intervalJitter", conf.interval_jitter);
    checker.envoy_duration_or_zero("noTrafficInterval", conf.no_traffic_interval);
    checker.optional("tcp", conf.tcp.as_ref(), check_tcp);
    checker.optional("http", conf.http.as_ref(), check_http);
}

fn check_tcp(tcp: &Tcp, checker: &mut FieldChecker<'_>) {
    let is_empty = tcp.send.as_ref().is_some_and(Vec::is_empty);
    checker.reject_if(is_empty, "send", CANNOT_BE_EMPTY);
    checker.each("receive", &tcp.receive, |bytes, checker| {
        checker.reject_if(bytes.is_empty(), "", CANNOT_BE_EMPTY)
    });
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    let is_invalid = http
        .path
        .bytes()
        .any(|b| b.is_ascii_control() && b != b'\t');
    checker.reject_if(is_invalid, "path", "must not have control characters");
    let field = "requestHeadersToAdd";
    let headers = &http.request_headers_to_add;
    let reason = format_args!("must have at most {MAX_HEADERS} headers");
    checker.reject_if(headers.len() > MAX_HEADERS, field, reason);
    checker.each(field, headers, |entry, checker| {
        checker.optional("header", entry.header.as_ref(), |header, checker| {
            // `Host` is allowed, because Envoy has a dedicated field for it.
            if header.key.eq_ignore_ascii_case("host") {
                checker.non_empty("value", &header.value);
            } else {
                checker.envoy_header_name("key", &header.key);
            }
            checker.envoy_header_value("value", &header.value);
        });
    });
}
