//! Finds what Kuma accepts in a MeshHTTPRoute, but what Envoy rejects or what cannot work
//! (targetref §3.6, §3.7).

use super::spec::{
    HttpRouteAction, HttpRouteFilterType, HttpRouteHeaderModifier, HttpRoutePathRewrite,
    HttpRouteRule, HttpRouteSpec,
};
use crate::http_match::{self, HttpMatch, PathMatch, ValueMatch};
use crate::targetref::route;
use crate::violation::Violations;
use crate::{hostname, re2};

/// Envoy's limits for the name of a query parameter and for a header, in bytes.
const MAX_QUERY_NAME_BYTES: usize = 1024;
const MAX_HEADER_BYTES: usize = 16_384;

pub(super) fn validate(spec: &HttpRouteSpec) -> Violations {
    let mut violations = Violations::new();
    for (i, item) in spec.to.iter().enumerate() {
        for (n, name) in item.hostnames.iter().enumerate() {
            if hostname::normalize(name).is_none() {
                let reason = "must be a DNS name, optionally prefixed with '*.'";
                violations.add(format!("spec.to[{i}].hostnames[{n}]"), reason);
            }
        }
    }
    for (path, rule) in rules(spec) {
        validate_rule(&path, rule, &mut violations);
        for (n, backend) in rule.backend_refs().iter().enumerate() {
            let path = format!("{path}.default.backendRefs[{n}]");
            route::require_port(&path, backend, &mut violations);
        }
        for (n, filter) in rule.filters().iter().enumerate() {
            let (name, action) = filter.action();
            let path = format!("{path}.default.filters[{n}].{name}");
            if let Some(HttpRouteAction::Mirror(mirror)) = action {
                let path = format!("{path}.backendRef");
                route::require_port(&path, &mirror.backend_ref, &mut violations);
            }
            let forwards = [
                HttpRouteFilterType::UrlRewrite,
                HttpRouteFilterType::RequestMirror,
            ];
            if forwards.contains(&filter.r#type) && redirects(rule) {
                let reason = "cannot be used with requestRedirect: remove one of the filters";
                violations.add(path, reason);
            }
        }
    }
    violations
}

/// Adds warnings about the parts of rules that have no effect.
pub(super) fn warn(spec: &HttpRouteSpec, warnings: &mut Violations) {
    for (path, rule) in rules(spec) {
        if redirects(rule) && !rule.backend_refs().is_empty() {
            let reason = "has no effect because the rule redirects; a Kuma gateway would forward instead: remove backendRefs or the redirect";
            warnings.add(format!("{path}.default.backendRefs"), reason);
        }
        for (k, criteria) in rule.matches.iter().enumerate() {
            if let Some(reason) = http_match::unsatisfiable_reason(&criteria.into()) {
                let reason = format!("can never match: {reason}");
                warnings.add(format!("{path}.matches[{k}]"), reason);
            }
        }
    }
}

/// Returns all rules, each with its path.
pub(super) fn rules(spec: &HttpRouteSpec) -> impl Iterator<Item = (String, &HttpRouteRule)> {
    spec.to.iter().enumerate().flat_map(|(i, item)| {
        let rules = item.rules.iter().enumerate();
        rules.map(move |(j, rule)| (format!("spec.to[{i}].rules[{j}]"), rule))
    })
}

fn redirects(rule: &HttpRouteRule) -> bool {
    let mut filters = rule.filters().iter();
    filters.any(|filter| filter.r#type == HttpRouteFilterType::RequestRedirect)
}

/// Finds the values in the rule at `path` that Envoy rejects.
pub(super) fn validate_rule(path: &str, rule: &HttpRouteRule, violations: &mut Violations) {
    for (k, criteria) in rule.matches.iter().enumerate() {
        validate_match(
            &format!("{path}.matches[{k}]"),
            &criteria.into(),
            violations,
        );
    }
    for (k, filter) in rule.filters().iter().enumerate() {
        let (name, Some(action)) = filter.action() else {
            continue;
        };
        let path = format!("{path}.default.filters[{k}].{name}");
        match action {
            HttpRouteAction::RequestHeaders(edits) => {
                validate_edits(&path, edits, true, violations)
            }
            HttpRouteAction::ResponseHeaders(edits) => {
                validate_edits(&path, edits, false, violations);
            }
            HttpRouteAction::Redirect(spec) => validate_path(&path, spec.path.as_ref(), violations),
            HttpRouteAction::Rewrite(spec) => validate_path(&path, spec.path.as_ref(), violations),
            HttpRouteAction::Mirror(mirror) => {
                if !(mirror.percent()).is_some_and(|percent| (0.0..=100.0).contains(&percent)) {
                    let reason = "must be a number from 0 to 100";
                    violations.add(format!("{path}.percentage"), reason);
                }
            }
        }
    }
    let path = format!("{path}.default.backendRefs");
    route::validate_weights(&path, rule.backend_refs(), violations);
}

fn validate_match(path: &str, matcher: &HttpMatch, violations: &mut Violations) {
    let mut add = |field: String, reason: Option<String>| {
        if let Some(reason) = reason {
            violations.add(format!("{path}.{field}"), reason);
        }
    };
    let regex_error = |pattern: &str| {
        let reason = re2::check(pattern).err()?;
        Some(format!("must be a valid RE2 regular expression: {reason}"))
    };
    let value_error = |value: &ValueMatch| match value {
        ValueMatch::Prefix(text) | ValueMatch::Regex(text) if text.is_empty() => {
            Some("must not be empty".to_owned())
        }
        ValueMatch::Regex(pattern) => regex_error(pattern),
        _ => None,
    };
    if let PathMatch::Regex(pattern) = &matcher.path {
        add("path.value".to_owned(), regex_error(pattern));
    }
    for (n, header) in matcher.headers.iter().enumerate() {
        add(format!("headers[{n}].value"), value_error(&header.value));
    }
    for (n, query) in matcher.query.iter().enumerate() {
        let is_long = query.name.len() > MAX_QUERY_NAME_BYTES;
        let reason = is_long.then(|| format!("must be at most {MAX_QUERY_NAME_BYTES} bytes"));
        add(format!("queryParams[{n}].name"), reason);
        add(format!("queryParams[{n}].value"), value_error(&query.value));
    }
}

fn validate_edits(
    path: &str,
    edits: &HttpRouteHeaderModifier,
    is_request: bool,
    violations: &mut Violations,
) {
    for (list, headers) in [("set", &edits.set), ("add", &edits.add)] {
        for (n, header) in headers.iter().flatten().enumerate() {
            if header.name == "host" && !(is_request && list == "set") {
                let reason = "the Host header can only be changed with 'set' on the request";
                violations.add(format!("{path}.{list}[{n}].name"), reason);
            }
            // A literal percent sign is doubled for Envoy.
            let escaped = header.value.replace('%', "%%");
            validate_text(format!("{path}.{list}[{n}].value"), &escaped, violations);
        }
    }
    for (n, name) in edits.remove.iter().flatten().enumerate() {
        let field = format!("{path}.remove[{n}]");
        if name.is_empty() || name.starts_with(':') || name.eq_ignore_ascii_case("host") {
            violations.add(
                field,
                "must name a header other than Host or a pseudo-header",
            );
        } else {
            validate_text(field, name, violations);
        }
    }
}

fn validate_path(path: &str, rewrite: Option<&HttpRoutePathRewrite>, violations: &mut Violations) {
    let Some((name, replacement)) = rewrite.map(HttpRoutePathRewrite::replacement) else {
        return;
    };
    let field = format!("{path}.path.{name}");
    match replacement {
        Some(text) => validate_text(field, text, violations),
        None => violations.add(field, "must be defined"),
    }
}

fn validate_text(field: String, text: &str, violations: &mut Violations) {
    if text.contains(['\0', '\r', '\n']) {
        violations.add(field, "cannot contain a line break or a NUL byte");
    } else if text.len() > MAX_HEADER_BYTES {
        violations.add(field, format!("must be at most {MAX_HEADER_BYTES} bytes"));
    }
}
