//! Builds a gateway's only RTDS resource, which holds the connection limits of its listeners
//! (gateway-xds §2.1).
//!
//! The resource is sent even if it is empty, because Envoy waits for it at startup
//! (gateway-xds §0.4).

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;

use torii_ir::Listener;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::service::runtime::v3::Runtime;

use crate::resource::XdsResource;
use crate::wire;

const NAME: &str = "gateway.listeners";
/// Field number of `Runtime.layer`.
const LAYER: u32 = 2;

/// Builds the runtime layer from the connection limits of the listeners.
pub(super) fn render(listeners: &[Listener]) -> XdsResource {
    let limits: BTreeMap<String, u32> = listeners
        .iter()
        .filter_map(
            |Listener {
                 name,
                 connection_limit,
                 ..
             }| {
                let key = format!("envoy.resource_limits.listener.{name}.connection_limit");
                Some((key, (*connection_limit)?))
            },
        )
        .collect();
    let layer = limits
        .iter()
        .map(|(key, limit)| (key.as_str(), Kind::NumberValue(f64::from(*limit))))
        .collect();
    let mut body = Runtime {
        name: NAME.to_owned(),
        ..Runtime::default()
    }
    .encode_to_vec();
    wire::append(&mut body, LAYER, &wire::encode_struct(&layer));
    XdsResource::from_body(NAME, Bytes::from(body))
}
