//! Kuma's validation rules for a MeshGatewayRoute (resources §3.9, gateway-xds §3.8), including its
//! field paths and quirks.

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::Backend;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    Filter as Kind, HeaderFilter, Mirror, Redirect, Rewrite, rewrite,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{
    Header, Path, header, path,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Filter, Match, Rule};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, MeshGatewayRoute as Spec};

use super::header::HOST_HEADERS;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules};

/// The path of the rules of an HTTP route.
pub(super) const HTTP_RULES: &str = "conf.http.rules";

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.selectors("selectors", &spec.selectors, TagRules::SERVICE_SELECTOR);
    match spec.conf.as_ref().and_then(|conf| conf.route.as_ref()) {
        None => checker.reject("conf", CANNOT_BE_EMPTY),
        Some(Route::Tcp(_)) => {}
        Some(Route::Http(http)) => {
            checker.reject_if(http.rules.is_empty(), HTTP_RULES, CANNOT_BE_EMPTY);
            checker.each(HTTP_RULES, &http.rules, check_rule);
        }
    }
}

fn check_rule(rule: &Rule, checker: &mut FieldChecker<'_>) {
    if rule.matches.is_empty() {
        return checker.reject("matches", CANNOT_BE_EMPTY);
    }
    checker.each("matches", &rule.matches, check_match);
    check_filters(rule, checker);
    let redirect = rule.filters.iter().any(is_redirect);
    if redirect && rule.filters.len() != 1 {
        return checker.reject("filters", "redirects cannot be used with other filters");
    }
    if redirect && !rule.backends.is_empty() {
        checker.reject("backends", "must be empty when using redirect filters");
    } else if !redirect && rule.backends.is_empty() {
        checker.reject("backends", CANNOT_BE_EMPTY);
    }
    checker.each("backends", &rule.backends, check_backend);
}

/// Validates a backend's destination. Violations are reported at the backend's path.
pub(super) fn check_backend(backend: &Backend, checker: &mut FieldChecker<'_>) {
    checker.tags("", &backend.destination, TagRules::SERVICE_SELECTOR);
}

fn check_match(entry: &Match, checker: &mut FieldChecker<'_>) {
    let no_method = entry.method == i32::from(HttpMethod::None);
    if entry.path.is_none()
        && no_method
        && entry.headers.is_empty()
        && entry.query_parameters.is_empty()
    {
        checker.reject("", CANNOT_BE_EMPTY);
    }
    // Kuma's path omits `path`.
    checker.optional("value", entry.path.as_ref(), check_path);
    checker.each("headers", &entry.headers, check_header_match);
    let queries = &entry.query_parameters;
    checker.each("query_parameters", queries, |query, checker| {
        checker.non_empty("name", &query.name);
        checker.non_empty("value", &query.value);
    });
}

fn check_path(value: &Path, checker: &mut FieldChecker<'_>) {
    match path::MatchType::try_from(value.r#match) {
        Ok(path::MatchType::Regex) => checker.non_empty("", &value.value),
        Ok(path::MatchType::Exact | path::MatchType::Prefix) => {
            let is_relative = !value.value.starts_with('/');
            checker.reject_if(is_relative, "", "must be an absolute path");
        }
        Err(_) => {}
    }
}

fn check_header_match(entry: &Header, checker: &mut FieldChecker<'_>) {
    checker.non_empty("name", &entry.name);
    match header::MatchType::try_from(entry.r#match) {
        Ok(header::MatchType::Exact | header::MatchType::Regex) => {
            checker.non_empty("value", &entry.value);
        }
        Ok(header::MatchType::Absent | header::MatchType::Present) => {
            checker.reject_if(!entry.value.is_empty(), "value", "cannot be set");
        }
        Err(_) => {}
    }
}

/// As in Kuma, `hostToBackendHostname` rewrites are removed before the filters are indexed.
fn check_filters(rule: &Rule, checker: &mut FieldChecker<'_>) {
    let host_rewrite = rule.filters.iter().any(is_host_rewrite);
    let has_prefix = has_prefix_match(rule);
    let filters = rule
        .filters
        .iter()
        .filter(|filter| !is_host_rewrite(filter));
    checker.each("filters", filters, |filter, checker| match &filter.filter {
        Some(Kind::RequestHeader(headers)) => {
            check_request_header(headers, host_rewrite, &mut checker.at("request_header"));
        }
        Some(Kind::Mirror(mirror)) => check_mirror(mirror, &mut checker.at("mirror")),
        Some(Kind::Redirect(redirect)) => check_redirect(redirect, &mut checker.at("redirect")),
        Some(Kind::Rewrite(rewrite)) => {
            check_prefix_rewrite(rewrite, has_prefix, &mut checker.at("rewrite"));
        }
        Some(Kind::ResponseHeader(_)) | None => {}
    });
}

fn check_request_header(
    headers: &HeaderFilter,
    host_rewrite: bool,
    checker: &mut FieldChecker<'_>,
) {
    if headers.set.is_empty() && headers.add.is_empty() && headers.remove.is_empty() {
        checker.reject("", CANNOT_BE_EMPTY);
    }
    for (list, entries) in [("set", &headers.set), ("add", &headers.add)] {
        checker.each(list, entries, |entry, checker| {
            let name = entry.name.as_str();
            checker.non_empty("name", name);
            checker.non_empty("value", &entry.value);
            if host_rewrite && HOST_HEADERS.contains(&name) {
                let reason = format!("cannot modify '{name}' header, when route has set 'rewrite.host_to_backend_hostname' option");
                checker.reject("", reason);
            }
        });
    }
    checker.each("remove", &headers.remove, |name, checker| {
        checker.non_empty("", name)
    });
}

fn check_mirror(mirror: &Mirror, checker: &mut FieldChecker<'_>) {
    checker.required_percentage("percentage", mirror.percentage);
    let backend = mirror.backend.as_ref();
    checker.required("backend", backend, CANNOT_BE_EMPTY, check_backend);
}

fn check_redirect(redirect: &Redirect, checker: &mut FieldChecker<'_>) {
    if redirect.port != 0 {
        checker.port("port", redirect.port);
    }
    if !(300..=308).contains(&redirect.status_code) {
        checker.reject("status_code", "must be in the range [300, 308]");
    }
}

/// Rejects the replacement of a prefix in a rule that matches none.
pub(super) fn check_prefix_rewrite(
    rewrite: &Rewrite,
    has_prefix: bool,
    checker: &mut FieldChecker<'_>,
) {
    if !has_prefix && matches!(rewrite.path, Some(rewrite::Path::ReplacePrefixMatch(_))) {
        let reason = "cannot be used without a match on path prefix";
        checker.reject("replacePrefixMatch", reason);
    }
}

/// Returns whether the rule has a path prefix match.
pub(super) fn has_prefix_match(rule: &Rule) -> bool {
    rule.matches
        .iter()
        .filter_map(|entry| entry.path.as_ref())
        .any(|path| path.r#match == i32::from(path::MatchType::Prefix))
}

fn is_redirect(filter: &Filter) -> bool {
    matches!(filter.filter, Some(Kind::Redirect(_)))
}

fn is_host_rewrite(filter: &Filter) -> bool {
    matches!(&filter.filter, Some(Kind::Rewrite(rewrite)) if rewrite.host_to_backend_hostname)
}
