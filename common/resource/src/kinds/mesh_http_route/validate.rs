//! Kuma's validation of a MeshHTTPRoute, including the limits of its schema (targetref §3.2).

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::spec::{
    HttpRouteAction, HttpRouteFilterType, HttpRouteHeaderModifier, HttpRouteHeaderType,
    HttpRouteMatch, HttpRoutePathRewrite, HttpRoutePathType, HttpRouteRedirect, HttpRouteRule,
    HttpRouteSpec,
};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{TargetKind, route};
use crate::violation::Violations;

/// Maximum number of entries in each list of a header modifier.
const MAX_HEADER_EDITS: usize = 16;
const MAX_HEADER_NAME_BYTES: usize = 256;
const MAX_HOSTNAME_BYTES: usize = 253;

pub(super) fn validate(spec: &HttpRouteSpec) -> Violations {
    let mut violations = Violations::new();
    let is_gateway = route::validate_top(spec.target_ref.as_ref(), &mut violations);
    for (i, item) in spec.to.iter().enumerate() {
        route::validate_destination(i, &item.target_ref, is_gateway, &mut violations);
        for (j, rule) in item.rules.iter().enumerate() {
            let path = format!("spec.to[{i}].rules[{j}]");
            validate_rule(&path, rule, is_gateway, &mut violations);
        }
        if !is_gateway && !item.hostnames.is_empty() {
            violations.add(format!("spec.to[{i}].hostnames"), "must not be defined");
        }
    }
    violations
}

/// Validates the rule at `path`.
pub(super) fn validate_rule(
    path: &str,
    rule: &HttpRouteRule,
    is_gateway: bool,
    violations: &mut Violations,
) {
    if rule.matches.is_empty() {
        let reason = "in body should have at least 1 items";
        violations.add(format!("{path}.matches"), reason);
    }
    for (k, criteria) in rule.matches.iter().enumerate() {
        validate_match(&format!("{path}.matches[{k}]"), criteria, violations);
    }
    for (k, filter) in rule.filters().iter().enumerate() {
        let (name, action) = filter.action();
        let path = format!("{path}.default.filters[{k}].{name}");
        match action {
            Some(action) => validate_filter(&path, action, rule, is_gateway, violations),
            None => violations.add(path, "must be defined"),
        }
    }
    let path = format!("{path}.default.backendRefs");
    let mut filters = rule.filters().iter();
    let redirects = filters.any(|filter| filter.r#type == HttpRouteFilterType::RequestRedirect);
    if is_gateway && !redirects && rule.backend_refs().is_empty() {
        violations.add(&path, "must not be empty");
    }
    route::validate_backends(&path, rule.backend_refs(), violations);
}

fn validate_match(path: &str, criteria: &HttpRouteMatch, violations: &mut Violations) {
    if let Some(condition) = &criteria.path {
        let (kind, value) = (condition.r#type, &condition.value);
        let mut add = |reason| violations.add(format!("{path}.path.value"), reason);
        if kind == HttpRoutePathType::PathPrefix && value != "/" && value.ends_with('/') {
            add(
                "does not need a trailing slash because only a `/`-separated prefix or an entire path is matched",
            );
        }
        if value.is_empty() {
            add("in body should be at least 1 chars long");
        } else if kind != HttpRoutePathType::RegularExpression && !value.starts_with('/') {
            add("must be an absolute path");
        }
    }
    let mut names = BTreeSet::new();
    for (n, query) in criteria.query_params.iter().enumerate() {
        let field = format!("{path}.queryParams[{n}].name");
        if query.name.is_empty() {
            violations.add(field, "in body should be at least 1 chars long");
        } else if !names.insert(&query.name) {
            violations.add(field, format!("multiple entries for name {}", query.name));
        }
    }
    for (n, header) in criteria.headers.iter().enumerate() {
        let path = format!("{path}.headers[{n}]");
        validate_header_name(&path, &header.name, violations);
        let by_presence = [HttpRouteHeaderType::Present, HttpRouteHeaderType::Absent];
        if by_presence.contains(&header.r#type) && !header.value.is_empty() {
            violations.add(format!("{path}.value"), "must not be defined");
        }
    }
}

fn validate_header_name(path: &str, name: &str, violations: &mut Violations) {
    let is_allowed =
        |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&b);
    let reason = if name.len() > MAX_HEADER_NAME_BYTES {
        "in body should be at most 256 chars long"
    } else if name.is_empty() || !name.bytes().all(is_allowed) {
        r"in body should match '^[a-z0-9!#$%&'*+\-.^_\x60|~]+$'"
    } else {
        return;
    };
    violations.add(format!("{path}.name"), reason);
}

fn validate_filter(
    path: &str,
    action: HttpRouteAction<'_>,
    rule: &HttpRouteRule,
    is_gateway: bool,
    violations: &mut Violations,
) {
    match action {
        HttpRouteAction::RequestHeaders(modifier) | HttpRouteAction::ResponseHeaders(modifier) => {
            validate_modifier(path, modifier, violations);
        }
        HttpRouteAction::Redirect(redirect) => {
            validate_prefix_rewrite(path, redirect.path.as_ref(), rule, violations);
            validate_hostname(path, redirect.hostname.as_deref(), violations);
            validate_redirect(path, redirect, violations);
        }
        HttpRouteAction::Rewrite(rewrite) => {
            validate_prefix_rewrite(path, rewrite.path.as_ref(), rule, violations);
            validate_hostname(path, rewrite.hostname.as_deref(), violations);
            let field = format!("{path}.hostToBackendHostname");
            if rewrite.host_to_backend_hostname && !is_gateway {
                violations.add(&field, "can only be set with MeshGateway");
            }
            if rewrite.host_to_backend_hostname && rewrite.hostname.is_some() {
                violations.add(field, "cannot be set together with hostname");
            }
        }
        HttpRouteAction::Mirror(mirror) => {
            let kinds = [TargetKind::MeshService, TargetKind::MeshServiceSubset];
            let (path, target) = (format!("{path}.backendRef"), &mirror.backend_ref.target);
            validate::target(&path, target, TargetRules::kinds(&kinds), violations);
        }
    }
}

fn validate_modifier(path: &str, modifier: &HttpRouteHeaderModifier, violations: &mut Violations) {
    let HttpRouteHeaderModifier { set, add, remove } = modifier;
    if set.is_none() && add.is_none() && remove.is_none() {
        return violations.add(path, "must have at least one defined: set, add, remove");
    }
    let [set, add] = [set, add].map(|list| list.iter().flatten().map(|header| &header.name));
    let lists: [(_, Vec<_>); 3] = [
        ("set", set.collect()),
        ("add", add.collect()),
        ("remove", remove.iter().flatten().collect()),
    ];
    let mut seen = BTreeSet::new();
    for (list, names) in lists {
        if names.len() > MAX_HEADER_EDITS {
            let reason = "in body should have at most 16 items";
            violations.add(format!("{path}.{list}"), reason);
        }
        for (n, name) in names.into_iter().enumerate() {
            let path = format!("{path}.{list}[{n}]");
            if list != "remove" {
                validate_header_name(&path, name, violations);
            }
            if !seen.insert(name) {
                violations.add(format!("{path}.name"), "duplicate header name");
            }
        }
    }
}

fn validate_redirect(path: &str, redirect: &HttpRouteRedirect, violations: &mut Violations) {
    let mut add = |field: &str, reason| violations.add(format!("{path}.{field}"), reason);
    if !matches!(redirect.scheme.as_deref(), None | Some("http" | "https")) {
        add("scheme", "in body should be one of [http https]");
    }
    match redirect.port {
        Some(0) => add("port", "in body should be greater than or equal to 1"),
        Some(65_536..) => add("port", "in body should be less than or equal to 65535"),
        _ => {}
    }
    if !matches!(redirect.status_code, 301..=303 | 307 | 308) {
        add(
            "statusCode",
            "in body should be one of [301 302 303 307 308]",
        );
    }
}

fn validate_prefix_rewrite(
    path: &str,
    rewrite: Option<&HttpRoutePathRewrite>,
    rule: &HttpRouteRule,
    violations: &mut Violations,
) {
    let mut paths = rule.matches.iter().map(|criteria| criteria.path.as_ref());
    if rewrite.is_some_and(|rewrite| rewrite.replace_prefix_match.is_some())
        && !paths.all(|path| path.is_some_and(|path| path.r#type == HttpRoutePathType::PathPrefix))
    {
        let reason = "can only appear if all matches match a path prefix";
        violations.add(format!("{path}.path.replacePrefixMatch"), reason);
    }
}

fn validate_hostname(path: &str, hostname: Option<&str>, violations: &mut Violations) {
    let Some(hostname) = hostname else { return };
    let is_label = |label: &str| {
        let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        !label.is_empty() && label.trim_matches('-') == label && label.bytes().all(is_allowed)
    };
    let reason = if hostname.len() > MAX_HOSTNAME_BYTES {
        "in body should be at most 253 chars long"
    } else if !hostname.split('.').all(is_label) {
        r"in body should match '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'"
    } else if hostname.parse::<IpAddr>().is_ok() {
        "cannot be an IP address"
    } else {
        return;
    };
    violations.add(format!("{path}.hostname"), reason);
}
