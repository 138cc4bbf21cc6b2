//! Puts the [slots](crate::slot) of the edge policies into each filter chain.

use prost::Name as _;

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::http::filter_chain::v3::FilterChainConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;

use crate::filters::{Activation, FilterKind};
use crate::{slot, wire};

pub(super) const KIND: FilterKind = FilterKind {
    name: "policies",
    is_extra_name: slot::is_own_name,
    activation: Activation::Always,
    for_chain,
    for_host: slot::host_configs,
    for_route: |route, host| slot::configs(&route.rule.policies, &host.policies, &host.domain),
    covers_unmatched_requests: true,
    keeps_state: false,
};

fn for_chain(_: &ir::Gateway, chain: &ir::Chain) -> Vec<HttpFilter> {
    let ir::Traffic::Http { route_table } = &chain.traffic else {
        return Vec::new();
    };
    slot_filters(route_table)
}

/// Builds the slots of a chain with this route table. They have no default configuration, so Envoy
/// answers 500 until it has the real one.
pub fn slot_filters(route_table: &str) -> Vec<HttpFilter> {
    let filters = slot::names(route_table).map(|name| HttpFilter {
        name,
        config_type: Some(ConfigType::ConfigDiscovery(wire::ecds_source(
            FilterChainConfig::type_url(),
        ))),
        ..HttpFilter::default()
    });
    filters.collect()
}
