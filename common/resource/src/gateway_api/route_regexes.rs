//! Rejects the invalid regular expressions of routes, which the CRDs accept. Such a match could not
//! be served, and its requests would reach another rule.

use super::acceptance::check_regex;
use super::{GRPCRoute, GrpcMatch, HTTPRoute, HttpRouteMatch, NamedMatch};
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;

pub(super) fn check_http(route: &HTTPRoute) -> Violations {
    check_spec(|checker| {
        checker.each("rules", route.rules.iter().flatten(), |rule, checker| {
            checker.each("matches", &rule.matches, check_http_match);
        });
    })
}

pub(super) fn check_grpc(route: &GRPCRoute) -> Violations {
    check_spec(|checker| {
        checker.each("rules", &route.rules, |rule, checker| {
            checker.each("matches", &rule.matches, check_grpc_match);
        });
    })
}

fn check_http_match(spec: &HttpRouteMatch, checker: &mut FieldChecker<'_>) {
    if let Some(path) = &spec.path
        && is_regex(path.r#type.as_deref())
        && let Some(pattern) = &path.value
    {
        check(&mut checker.at("path"), "value", pattern);
    }
    checker.each("headers", &spec.headers, check_named);
    checker.each("queryParams", &spec.query_params, check_named);
}

fn check_grpc_match(spec: &GrpcMatch, checker: &mut FieldChecker<'_>) {
    if let Some(call) = &spec.method
        && is_regex(call.r#type.as_deref())
    {
        for (field, name) in [("service", &call.service), ("method", &call.method)] {
            // An empty name matches any.
            if let Some(pattern) = name.as_deref().filter(|name| !name.is_empty()) {
                check(&mut checker.at("method"), field, pattern);
            }
        }
    }
    checker.each("headers", &spec.headers, check_named);
}

fn check_named(spec: &NamedMatch, checker: &mut FieldChecker<'_>) {
    if is_regex(spec.r#type.as_deref()) {
        check(checker, "value", &spec.value);
    }
}

fn is_regex(match_type: Option<&str>) -> bool {
    match_type == Some("RegularExpression")
}

fn check(checker: &mut FieldChecker<'_>, field: &str, pattern: &str) {
    if let Err(reason) = check_regex(pattern) {
        checker.reject(field, reason);
    }
}
