//! Kuma's validation rules for the `http` section of a TrafficRoute (policies §4.9).

use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{
    Headers, Host, Path, RegexReplace, host, path,
};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::{Match, Modify};

use super::target::check_target;
use crate::validation::FieldChecker;

pub(super) fn check(http: &Http, checker: &mut FieldChecker<'_>) {
    let http_match = http
        .r#match
        .as_ref()
        .filter(|http_match| **http_match != Match::default());
    let reason = "must be present and contain at least one of: \"method\", \"path\" or \"headers\"";
    checker.required("match", http_match, reason, check_match);
    if let Some(modify) = &http.modify {
        check_modify(modify, has_prefix(http_match), &mut checker.at("modify"));
    }
    check_target(&http.split, &http.destination, checker);
}

fn has_prefix(http_match: Option<&Match>) -> bool {
    let path = http_match.and_then(|http_match| http_match.path.as_ref());
    matches!(
        path.and_then(|path| path.matcher_type.as_ref()),
        Some(MatcherType::Prefix(_))
    )
}

fn check_match(http_match: &Match, checker: &mut FieldChecker<'_>) {
    checker.optional("method", http_match.method.as_ref(), check_matcher);
    checker.optional("path", http_match.path.as_ref(), check_matcher);
    for (name, matcher) in &http_match.headers {
        checker.reject_if(name.is_empty(), "headers", "header name cannot be empty");
        check_matcher(matcher, &mut checker.at_key("headers", name));
    }
}

fn check_matcher(matcher: &StringMatcher, checker: &mut FieldChecker<'_>) {
    match &matcher.matcher_type {
        None => checker.reject("", "must have one of prefix, exact, regex"),
        Some(MatcherType::Prefix(text)) => checker.non_empty("prefix", text),
        Some(MatcherType::Regex(text)) => checker.non_empty("regex", text),
        Some(MatcherType::Exact(_)) => {}
    }
}

fn check_modify(modify: &Modify, has_prefix: bool, checker: &mut FieldChecker<'_>) {
    if let Some(path) = &modify.path {
        check_path(path, has_prefix, &mut checker.at("path"));
    }
    checker.optional("host", modify.host.as_ref(), check_host);
    for (field, headers) in [
        ("requestHeaders", &modify.request_headers),
        ("responseHeaders", &modify.response_headers),
    ] {
        checker.optional(field, headers.as_ref(), check_headers);
    }
}

fn check_path(value: &Path, has_prefix: bool, checker: &mut FieldChecker<'_>) {
    match &value.r#type {
        None => checker.reject("", "must have one of rewritePrefix, regex"),
        Some(path::Type::RewritePrefix(text)) => {
            checker.non_empty("rewritePrefix", text);
            let reason = "can only be set when .http.match.path.prefix is not empty";
            checker.reject_if(!has_prefix, "rewritePrefix", reason);
        }
        Some(path::Type::Regex(regex)) => check_regex(regex, &mut checker.at("regex")),
    }
}

fn check_host(value: &Host, checker: &mut FieldChecker<'_>) {
    match &value.r#type {
        None => checker.reject("", "must have one of value, fromPath"),
        Some(host::Type::Value(text)) => checker.non_empty("value", text),
        Some(host::Type::FromPath(regex)) => check_regex(regex, &mut checker.at("fromPath")),
    }
}

fn check_regex(regex: &RegexReplace, checker: &mut FieldChecker<'_>) {
    checker.non_empty("pattern", &regex.pattern);
    checker.non_empty("substitution", &regex.substitution);
}

fn check_headers(headers: &Headers, checker: &mut FieldChecker<'_>) {
    checker.each("add", &headers.add, |header, checker| {
        check_name(&header.name, checker);
        checker.non_empty("value", &header.value);
    });
    checker.each("remove", &headers.remove, |header, checker| {
        check_name(&header.name, checker)
    });
}

fn check_name(name: &str, checker: &mut FieldChecker<'_>) {
    checker.non_empty("name", name);
    let reason = "host header and HTTP/2 pseudo-headers are not allowed to be modified";
    checker.reject_if(is_reserved_header(name), "name", reason);
}

/// Returns whether `name` is a pseudo-header or one of the usual spellings of `Host`.
pub(super) fn is_reserved_header(name: &str) -> bool {
    name.starts_with(':') || name == "host" || name == "Host"
}
