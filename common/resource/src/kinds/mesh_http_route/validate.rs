//! Kuma's validation of a MeshHTTPRoute, including the limits of its schema (targetref §3.2).

use std::collections::BTreeSet;

use super::spec::{
    HttpRouteAction, HttpRouteHeaderModifier, HttpRouteHeaderType, HttpRouteMatch,
    HttpRoutePathRewrite, HttpRoutePathType, HttpRouteRedirect, HttpRouteRule, HttpRouteSpec,
};
use crate::name::is_subdomain;
use crate::targetref::{TargetKind, route};
use crate::validation::{
    FieldChecker, MAX_HEADER_NAME_BYTES, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, is_ip,
    is_lower_header_name,
};

/// Maximum number of entries in each list of a header modifier.
const MAX_HEADER_EDITS: usize = 16;
const MAX_HOSTNAME_BYTES: usize = 253;

pub(super) fn validate(spec: &HttpRouteSpec, checker: &mut FieldChecker<'_>) {
    let is_gateway = route::validate_top(spec.target_ref.as_ref(), checker);
    checker.each("to", &spec.to, |item, checker| {
        route::validate_destination(&item.target_ref, is_gateway, checker);
        checker.each("rules", &item.rules, |rule, checker| {
            validate_rule(rule, is_gateway, checker)
        });
        if !is_gateway && !item.hostnames.is_empty() {
            checker.reject("hostnames", "must not be defined");
        }
    });
}

pub(super) fn validate_rule(
    rule: &HttpRouteRule,
    is_gateway: bool,
    checker: &mut FieldChecker<'_>,
) {
    let reason = "in body should have at least 1 items";
    checker.reject_if(rule.matches.is_empty(), "matches", reason);
    checker.each("matches", &rule.matches, validate_match);
    let only_prefixes = rule.matches.iter().all(|criteria| {
        criteria
            .path
            .as_ref()
            .is_some_and(|path| path.r#type == HttpRoutePathType::PathPrefix)
    });
    checker.each("default.filters", rule.filters(), |filter, checker| {
        let (name, action) = filter.action();
        checker.required(name, action, MUST_BE_DEFINED, |action, checker| {
            validate_filter(action, only_prefixes, is_gateway, checker)
        });
    });
    if is_gateway && !rule.redirects() && rule.backend_refs().is_empty() {
        checker.reject(route::BACKENDS, MUST_NOT_BE_EMPTY);
    }
    route::validate_backends(rule.backend_refs(), checker);
}

fn validate_match(criteria: &HttpRouteMatch, checker: &mut FieldChecker<'_>) {
    if let Some(condition) = &criteria.path {
        let kind = condition.r#type;
        let value = &condition.value;
        if kind == HttpRoutePathType::PathPrefix && value != "/" && value.ends_with('/') {
            let reason = "does not need a trailing slash because only a `/`-separated prefix or an entire path is matched";
            checker.reject("path.value", reason);
        }
        if value.is_empty() {
            checker.reject("path.value", "in body should be at least 1 chars long");
        } else if kind != HttpRoutePathType::RegularExpression && !value.starts_with('/') {
            checker.reject("path.value", "must be an absolute path");
        }
    }
    let mut names = BTreeSet::new();
    checker.each("queryParams", &criteria.query_params, |query, checker| {
        let name = &query.name;
        if name.is_empty() {
            checker.reject("name", "in body should be at least 1 chars long");
        } else if !names.insert(name) {
            checker.reject("name", format_args!("multiple entries for name {name}"));
        }
    });
    checker.each("headers", &criteria.headers, |header, checker| {
        validate_header_name(&header.name, checker);
        let by_presence = [HttpRouteHeaderType::Present, HttpRouteHeaderType::Absent];
        if by_presence.contains(&header.r#type) && !header.value.is_empty() {
            checker.reject("value", "must not be defined");
        }
    });
}

fn validate_header_name(name: &str, checker: &mut FieldChecker<'_>) {
    if name.len() > MAX_HEADER_NAME_BYTES {
        checker.reject("name", "in body should be at most 256 chars long");
    } else if !is_lower_header_name(name) {
        let reason = r"in body should match '^[a-z0-9!#$%&'*+\-.^_\x60|~]+$'";
        checker.reject("name", reason);
    }
}

/// `only_prefixes` is whether all matches of the rule have a path prefix.
fn validate_filter(
    action: HttpRouteAction<'_>,
    only_prefixes: bool,
    is_gateway: bool,
    checker: &mut FieldChecker<'_>,
) {
    match action {
        HttpRouteAction::RequestHeaders(modifier) | HttpRouteAction::ResponseHeaders(modifier) => {
            validate_modifier(modifier, checker);
        }
        HttpRouteAction::Redirect(redirect) => {
            validate_prefix_rewrite(redirect.path.as_ref(), only_prefixes, checker);
            checker.optional("hostname", redirect.hostname.as_deref(), validate_hostname);
            validate_redirect(redirect, checker);
        }
        HttpRouteAction::Rewrite(rewrite) => {
            validate_prefix_rewrite(rewrite.path.as_ref(), only_prefixes, checker);
            checker.optional("hostname", rewrite.hostname.as_deref(), validate_hostname);
            if rewrite.host_to_backend_hostname {
                let mut checker = checker.at("hostToBackendHostname");
                checker.reject_if(!is_gateway, "", "can only be set with MeshGateway");
                let reason = "cannot be set together with hostname";
                checker.reject_if(rewrite.hostname.is_some(), "", reason);
            }
        }
        HttpRouteAction::Mirror(mirror) => {
            let kinds = &[TargetKind::MeshService, TargetKind::MeshServiceSubset];
            checker.target("backendRef", &mirror.backend_ref.target, kinds);
        }
    }
}

fn validate_modifier(modifier: &HttpRouteHeaderModifier, checker: &mut FieldChecker<'_>) {
    let HttpRouteHeaderModifier { set, add, remove } = modifier;
    if set.is_none() && add.is_none() && remove.is_none() {
        return checker.reject("", "must have at least one defined: set, add, remove");
    }
    let [set, add] = [set, add].map(|list| list.iter().flatten().map(|header| &header.name));
    let lists: [(_, Vec<_>); 3] = [
        ("set", set.collect()),
        ("add", add.collect()),
        ("remove", remove.iter().flatten().collect()),
    ];
    let mut seen = BTreeSet::new();
    for (list, names) in lists {
        let reason = "in body should have at most 16 items";
        checker.reject_if(names.len() > MAX_HEADER_EDITS, list, reason);
        checker.each(list, names, |name, checker| {
            if list != "remove" {
                validate_header_name(name, checker);
            }
            checker.reject_if(!seen.insert(name), "name", "duplicate header name");
        });
    }
}

fn validate_redirect(redirect: &HttpRouteRedirect, checker: &mut FieldChecker<'_>) {
    if !matches!(redirect.scheme.as_deref(), None | Some("http" | "https")) {
        checker.reject("scheme", "in body should be one of [http https]");
    }
    match redirect.port {
        Some(0) => checker.reject("port", "in body should be greater than or equal to 1"),
        Some(65_536..) => checker.reject("port", "in body should be less than or equal to 65535"),
        _ => {}
    }
    if !matches!(redirect.status_code, 301..=303 | 307 | 308) {
        let reason = "in body should be one of [301 302 303 307 308]";
        checker.reject("statusCode", reason);
    }
}

fn validate_prefix_rewrite(
    rewrite: Option<&HttpRoutePathRewrite>,
    only_prefixes: bool,
    checker: &mut FieldChecker<'_>,
) {
    if !only_prefixes && rewrite.is_some_and(|rewrite| rewrite.replace_prefix_match.is_some()) {
        let reason = "can only appear if all matches match a path prefix";
        checker.reject("path.replacePrefixMatch", reason);
    }
}

fn validate_hostname(hostname: &str, checker: &mut FieldChecker<'_>) {
    let reason = if hostname.len() > MAX_HOSTNAME_BYTES {
        "in body should be at most 253 chars long"
    } else if !is_subdomain(hostname) {
        r"in body should match '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'"
    } else if is_ip(hostname) {
        "cannot be an IP address"
    } else {
        return;
    };
    checker.reject("", reason);
}
