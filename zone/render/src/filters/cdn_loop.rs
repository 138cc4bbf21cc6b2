//! Ends the requests that a backend keeps sending back to a Gateway (RFC 8586). Status finds a backend
//! with the gateway's own address, but not one behind a load balancer or another proxy.

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::http::cdn_loop::v3::CdnLoopConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;

use crate::filters::{Activation, FilterKind, enabled_filter};
use crate::wire;

const FILTER: &str = "envoy.filters.http.cdn_loop";
/// A request may pass several Gateways, or one again through an application that relays it.
const MAX_EARLIER_PASSES: u32 = 5;

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |_| false,
    activation: Activation::Always,
    for_chain,
    for_host: |_| Vec::new(),
    for_route: |_, _| Vec::new(),
    covers_unmatched_requests: false,
    keeps_state: false,
};

fn for_chain(gateway: &ir::Gateway, _: &ir::Chain) -> Vec<HttpFilter> {
    if !gateway.http.is_transparent {
        return Vec::new();
    }
    let config = CdnLoopConfig {
        cdn_id: "torii".to_owned(),
        max_allowed_occurrences: MAX_EARLIER_PASSES,
    };
    vec![enabled_filter(FILTER, wire::any(&config))]
}
