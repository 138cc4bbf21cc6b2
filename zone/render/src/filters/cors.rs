//! Renders CORS rules.

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::http::cors::v3::{Cors, CorsPolicy};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::filters::{Activation, Configs, FilterKind, enabled_filter};
use crate::{route_match, wire};

const FILTER: &str = "envoy.filters.http.cors";

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |_| false,
    activation: Activation::DisabledByDefault,
    for_chain,
    for_host: |_| Vec::new(),
    for_route,
    covers_unmatched_requests: false,
    keeps_state: false,
};

fn for_chain(gateway: &ir::Gateway, _: &ir::Chain) -> Vec<HttpFilter> {
    if !gateway.http.cors {
        return Vec::new();
    }
    vec![HttpFilter {
        disabled: true,
        ..enabled_filter(FILTER, wire::any(&Cors::default()))
    }]
}

fn for_route(route: &ir::Route) -> Configs {
    route
        .cors()
        .map(|rules| (FILTER.to_owned(), wire::any(&config(rules))))
        .into_iter()
        .collect()
}

/// Builds the per-route configuration. For `*`, Envoy responds with the origin, method or headers of
/// the request, which browsers also accept with credentials.
fn config(rules: &ir::CorsRules) -> CorsPolicy {
    let origins = rules.origins.iter();
    CorsPolicy {
        allow_origin_string_match: origins.filter_map(route_match::string_matcher).collect(),
        allow_methods: rules.methods.join(", "),
        allow_headers: rules.headers.join(", "),
        expose_headers: rules.exposed_headers.join(", "),
        max_age: rules.max_age.to_string(),
        allow_credentials: Some(BoolValue {
            value: rules.credentials,
        }),
        // Otherwise the backend could allow an origin that the route does not.
        forward_not_matching_preflights: Some(BoolValue { value: false }),
        ..CorsPolicy::default()
    }
}
