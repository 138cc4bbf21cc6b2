//! Renders CORS rules.

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::http::cors::v3::{Cors, CorsPolicy};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::route_match;
use crate::wire;

/// Name of the HTTP filter, and the key of its per-route configuration.
pub const FILTER: &str = "envoy.filters.http.cors";

/// Builds the HTTP filter. It is disabled on routes without CORS rules.
pub(crate) fn filter() -> HttpFilter {
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&Cors::default()))),
        disabled: true,
        ..HttpFilter::default()
    }
}

/// Builds the per-route configuration. For `*`, Envoy responds with the origin, method or headers of
/// the request, which browsers also accept with credentials.
pub(crate) fn config(rules: &ir::CorsRules) -> CorsPolicy {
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
