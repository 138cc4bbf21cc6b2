//! Finds the rules of an HTTPRoute or GRPCRoute that fail their requests in any zone.

use crate::Resource;
use crate::gateway_api::{Filter, GRPCRoute, HTTPRoute, HttpBackendRef, HttpRule, acceptance};
use crate::gateway_warnings::GatewayWarning;

/// Returns a warning for each such rule, or `None` if the resource is not one of these routes.
pub(super) fn check(route: &Resource) -> Option<Vec<GatewayWarning>> {
    let failures: Vec<_> = match route.key.kind.as_str() {
        "HTTPRoute" => {
            let spec: HTTPRoute = serde_json::from_slice(&route.spec).ok()?;
            let rules = spec.rules.unwrap_or_else(|| vec![HttpRule::default()]);
            rules
                .iter()
                .map(|rule| failure(&rule.filters, &rule.backend_refs, false))
                .collect()
        }
        "GRPCRoute" => {
            let spec: GRPCRoute = serde_json::from_slice(&route.spec).ok()?;
            spec.rules
                .iter()
                .map(|rule| failure(&rule.filters, &rule.backend_refs, true))
                .collect()
        }
        _ => return None,
    };
    let warnings = failures
        .into_iter()
        .enumerate()
        .filter_map(|(index, failure)| {
            let (field, cause) = failure?;
            Some(GatewayWarning {
                resource: route.key.clone(),
                field: format!("spec.rules[{index}].{field}"),
                reason: format!("{cause}; the requests of this rule will fail"),
            })
        });
    Some(warnings.collect())
}

/// Returns the path of the field in the rule, and the cause with its fix.
fn failure(
    filters: &[Filter],
    backends: &[HttpBackendRef],
    is_grpc: bool,
) -> Option<(String, String)> {
    let host_edit = |prefix: &str, filters: &[Filter]| {
        filters.iter().enumerate().find_map(|(index, filter)| {
            let (path, cause) = acceptance::host_edit(filter, is_grpc)?;
            Some((format!("{prefix}filters[{index}].{path}"), cause))
        })
    };
    let used = backends.iter().enumerate();
    let mut used = used
        .filter(|(_, spec)| acceptance::weight(&spec.backend) > 0)
        .peekable();
    if used.peek().is_none()
        && filters
            .iter()
            .all(|filter| filter.r#type != "RequestRedirect")
    {
        let cause = if backends.is_empty() {
            "is empty: add a backend"
        } else {
            "all weights are 0: raise one"
        };
        return Some(("backendRefs".to_owned(), cause.to_owned()));
    }
    used.find_map(|(index, spec)| host_edit(&format!("backendRefs[{index}]."), &spec.filters))
        .or_else(|| host_edit("", filters))
}
