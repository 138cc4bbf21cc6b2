//! Rejects TrafficRoutes that Kuma accepts but Envoy does not (gateway-xds §11.2).

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{Headers, host, path};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::{Match, Modify};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::{Http, Split};

use super::http::is_reserved_header;
use crate::validation::FieldChecker;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.optional("conf", spec.conf.as_ref(), |conf, checker| {
        check_weights(&conf.split, checker);
        checker.each("http", &conf.http, check_http);
    });
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    checker.optional("match", http.r#match.as_ref(), check_match);
    checker.optional("modify", http.modify.as_ref(), check_modify);
    check_weights(&http.split, checker);
}

fn check_match(http_match: &Match, checker: &mut FieldChecker<'_>) {
    checker.optional("method", http_match.method.as_ref(), check_matcher);
    checker.optional("path", http_match.path.as_ref(), check_matcher);
    for (name, matcher) in &http_match.headers {
        check_matcher(matcher, &mut checker.at_key("headers", name));
    }
}

fn check_matcher(matcher: &StringMatcher, checker: &mut FieldChecker<'_>) {
    if let Some(MatcherType::Regex(pattern)) = &matcher.matcher_type {
        checker.regex("regex", pattern);
    }
}

fn check_modify(modify: &Modify, checker: &mut FieldChecker<'_>) {
    if let Some(path) = &modify.path
        && let Some(path::Type::Regex(regex)) = &path.r#type
    {
        checker.regex("path.regex.pattern", &regex.pattern);
    }
    if let Some(host) = &modify.host
        && let Some(host::Type::FromPath(regex)) = &host.r#type
    {
        checker.regex("host.fromPath.pattern", &regex.pattern);
    }
    for (field, headers) in [
        ("requestHeaders", &modify.request_headers),
        ("responseHeaders", &modify.response_headers),
    ] {
        checker.optional(field, headers.as_ref(), check_headers);
    }
}

fn check_headers(headers: &Headers, checker: &mut FieldChecker<'_>) {
    checker.each("add", &headers.add, |header, checker| {
        check_name(&header.name, checker);
        checker.envoy_header_value("value", &header.value);
    });
    checker.each("remove", &headers.remove, |header, checker| {
        check_name(&header.name, checker)
    });
}

fn check_name(name: &str, checker: &mut FieldChecker<'_>) {
    // Kuma's rules already reject the reserved names.
    if !is_reserved_header(name) {
        checker.envoy_header_name("name", name);
    }
}

fn check_weights(split: &[Split], checker: &mut FieldChecker<'_>) {
    checker.weight_sum("split", split.iter().filter_map(|entry| entry.weight));
}
