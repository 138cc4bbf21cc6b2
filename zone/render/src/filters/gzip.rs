//! Renders the compression of responses (gateway-xds §2.2).

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::extensions::compression::gzip::compressor::v3::Gzip;
use torii_proto::envoy::extensions::filters::http::compressor::v3::compressor::ResponseDirectionConfig;
use torii_proto::envoy::extensions::filters::http::compressor::v3::compressor_per_route::Override;
use torii_proto::envoy::extensions::filters::http::compressor::v3::{
    Compressor, CompressorPerRoute,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;

use crate::filters::{Activation, Configs, FilterKind, enabled_filter};
use crate::wire;

const FILTER: &str = "gzip-compress";

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |_| false,
    activation: Activation::Always,
    for_chain,
    for_host: |host| replaced_by(&host.policies, &ir::HttpPolicies::none()),
    for_route: |route, host| replaced_by(&route.rule.policies, &host.policies),
    covers_unmatched_requests: false,
    keeps_state: false,
};

/// Turns the filter off where a CompressionPolicy starts to apply.
fn replaced_by(policies: &ir::HttpPolicies, inherited: &ir::HttpPolicies) -> Configs {
    if policies.compression.is_none() || inherited.compression.is_some() {
        return Vec::new();
    }
    let off = CompressorPerRoute {
        r#override: Some(Override::Disabled(true)),
    };
    vec![(FILTER.to_owned(), wire::any(&off))]
}

fn for_chain(gateway: &ir::Gateway, _: &ir::Chain) -> Vec<HttpFilter> {
    if !gateway.http.compression {
        return Vec::new();
    }
    let compressor = Compressor {
        compressor_library: Some(TypedExtensionConfig {
            name: "gzip".to_owned(),
            typed_config: Some(wire::any(&Gzip::default())),
        }),
        response_direction_config: Some(ResponseDirectionConfig {
            disable_on_etag_header: true,
            // Partial content must not be compressed, because Content-Range refers to the
            // uncompressed bytes.
            uncompressible_response_codes: vec![206],
            ..ResponseDirectionConfig::default()
        }),
        ..Compressor::default()
    };
    vec![enabled_filter(FILTER, wire::any(&compressor))]
}
