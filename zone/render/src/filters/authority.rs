//! Refuses the requests whose authority is malformed. A backend could take one for that of a protected host,
//! whose routes Envoy has not selected (decision 052).

use torii_ir::edge::authority;
use torii_ir::{self as ir, ValueMatch};
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::extensions::filters::http::fault::v3::HttpFault;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};

use crate::filters::{Activation, FilterKind, enabled_filter};
use crate::{route_match, slot, wire};

/// The name of the filter. A request that it refuses has dynamic metadata under this name.
pub const FILTER: &str = "malformed-authority";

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

fn for_chain(_: &ir::Gateway, _: &ir::Chain) -> Vec<HttpFilter> {
    let is_valid = ValueMatch::Regex(authority::PATTERN.to_owned());
    let refused = Value {
        kind: Some(Kind::BoolValue(true)),
    };
    let refusal = HttpFault {
        headers: vec![HeaderMatcher {
            invert_match: true,
            ..route_match::header_matcher(":authority", &is_valid)
        }],
        filter_metadata: Some(Struct {
            fields: [("refused".to_owned(), refused)].into(),
        }),
        ..slot::abort(authority::STATUS)
    };
    vec![enabled_filter(FILTER, wire::any(&refusal))]
}
