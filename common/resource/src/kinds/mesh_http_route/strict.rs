//! Finds what Kuma accepts in a MeshHTTPRoute, but what Envoy rejects or what cannot work
//! (targetref §3.6, §3.7).

use super::spec::{
    HttpRouteAction, HttpRouteFilterType, HttpRouteHeaderModifier, HttpRoutePathRewrite,
    HttpRouteRule, HttpRouteSpec,
};
use crate::hostname;
use crate::http_match::{self, HttpMatch, PathMatch, ValueMatch};
use crate::targetref::route;
use crate::validation::{FieldChecker, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY};

/// Envoy's limits for the name of a query parameter and for a header, in bytes.
const MAX_QUERY_NAME_BYTES: usize = 1024;
const MAX_HEADER_BYTES: usize = 16_384;

pub(super) fn validate(spec: &HttpRouteSpec, checker: &mut FieldChecker<'_>) {
    checker.each("to", &spec.to, |item, checker| {
        checker.each("hostnames", &item.hostnames, |name, checker| {
            let reason = "must be a DNS name, optionally prefixed with '*.'";
            checker.reject_if(hostname::normalize(name).is_none(), "", reason);
        });
    });
    each_rule(spec, checker, |rule, checker| {
        validate_rule(rule, checker);
        checker.each(route::BACKENDS, rule.backend_refs(), route::require_port);
        let redirects = rule.redirects();
        checker.each("default.filters", rule.filters(), |filter, checker| {
            let (name, action) = filter.action();
            let mut checker = checker.at(name);
            if let Some(HttpRouteAction::Mirror(mirror)) = action {
                route::require_port(&mirror.backend_ref, &mut checker.at("backendRef"));
            }
            let forwards = matches!(
                filter.r#type,
                HttpRouteFilterType::UrlRewrite | HttpRouteFilterType::RequestMirror
            );
            let reason = "cannot be used with requestRedirect: remove one of the filters";
            checker.reject_if(forwards && redirects, "", reason);
        });
    });
}

/// Adds warnings about the parts of a rule that have no effect.
pub(super) fn warn(rule: &HttpRouteRule, checker: &mut FieldChecker<'_>) {
    if rule.redirects() && !rule.backend_refs().is_empty() {
        let reason = "has no effect because the rule redirects; a Kuma gateway would forward instead: remove backendRefs or the redirect";
        checker.reject(route::BACKENDS, reason);
    }
    checker.each("matches", &rule.matches, |criteria, checker| {
        if let Some(reason) = http_match::unsatisfiable_reason(&criteria.into()) {
            checker.reject("", format_args!("can never match: {reason}"));
        }
    });
}

/// Runs `check` on the rules of all items.
pub(super) fn each_rule(
    spec: &HttpRouteSpec,
    checker: &mut FieldChecker<'_>,
    check: impl Fn(&HttpRouteRule, &mut FieldChecker<'_>),
) {
    checker.each("to", &spec.to, |item, checker| {
        checker.each("rules", &item.rules, &check)
    });
}

/// Finds the values in a rule that Envoy rejects.
pub(super) fn validate_rule(rule: &HttpRouteRule, checker: &mut FieldChecker<'_>) {
    checker.each("matches", &rule.matches, |criteria, checker| {
        validate_match(&criteria.into(), checker)
    });
    checker.each("default.filters", rule.filters(), |filter, checker| {
        if let (name, Some(action)) = filter.action() {
            validate_filter(action, &mut checker.at(name));
        }
    });
    route::validate_weights(rule.backend_refs(), checker);
}

fn validate_filter(action: HttpRouteAction<'_>, checker: &mut FieldChecker<'_>) {
    match action {
        HttpRouteAction::RequestHeaders(edits) => validate_edits(edits, true, checker),
        HttpRouteAction::ResponseHeaders(edits) => validate_edits(edits, false, checker),
        HttpRouteAction::Redirect(redirect) => {
            checker.optional("path", redirect.path.as_ref(), validate_path)
        }
        HttpRouteAction::Rewrite(rewrite) => {
            checker.optional("path", rewrite.path.as_ref(), validate_path)
        }
        HttpRouteAction::Mirror(mirror) => {
            let is_valid = mirror
                .percent()
                .is_some_and(|percent| (0.0..=100.0).contains(&percent));
            checker.reject_if(!is_valid, "percentage", "must be a number from 0 to 100");
        }
    }
}

fn validate_match(matcher: &HttpMatch, checker: &mut FieldChecker<'_>) {
    if let PathMatch::Regex(pattern) = &matcher.path {
        checker.regex("path.value", pattern);
    }
    checker.each("headers", &matcher.headers, |header, checker| {
        validate_value(&header.value, checker)
    });
    checker.each("queryParams", &matcher.query, |query, checker| {
        let reason = format_args!("must be at most {MAX_QUERY_NAME_BYTES} bytes");
        checker.reject_if(query.name.len() > MAX_QUERY_NAME_BYTES, "name", reason);
        validate_value(&query.value, checker);
    });
}

fn validate_value(value: &ValueMatch, checker: &mut FieldChecker<'_>) {
    match value {
        ValueMatch::Prefix(text) | ValueMatch::Regex(text) if text.is_empty() => {
            checker.reject("value", MUST_NOT_BE_EMPTY)
        }
        ValueMatch::Regex(pattern) => checker.regex("value", pattern),
        _ => {}
    }
}

fn validate_edits(
    edits: &HttpRouteHeaderModifier,
    is_request: bool,
    checker: &mut FieldChecker<'_>,
) {
    for (list, headers) in [("set", &edits.set), ("add", &edits.add)] {
        checker.each(list, headers.iter().flatten(), |header, checker| {
            if header.name == "host" && !(is_request && list == "set") {
                let reason = "the Host header can only be changed with 'set' on the request";
                checker.reject("name", reason);
            }
            // A literal percent sign is doubled for Envoy.
            validate_text(&header.value.replace('%', "%%"), &mut checker.at("value"));
        });
    }
    checker.each("remove", edits.remove.iter().flatten(), |name, checker| {
        if name.is_empty() || name.starts_with(':') || name.eq_ignore_ascii_case("host") {
            checker.reject("", "must name a header other than Host or a pseudo-header");
        } else {
            validate_text(name, checker);
        }
    });
}

fn validate_path(rewrite: &HttpRoutePathRewrite, checker: &mut FieldChecker<'_>) {
    let (name, replacement) = rewrite.replacement();
    checker.required(name, replacement, MUST_BE_DEFINED, validate_text);
}

fn validate_text(text: &str, checker: &mut FieldChecker<'_>) {
    if text.contains(['\0', '\r', '\n']) {
        checker.reject("", "cannot contain a line break or a NUL byte");
    } else if text.len() > MAX_HEADER_BYTES {
        checker.reject("", format_args!("must be at most {MAX_HEADER_BYTES} bytes"));
    }
}
