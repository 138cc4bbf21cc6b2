//! Builds a gateway's only RTDS resource, which holds the connection limits of its listeners
//! (gateway-xds §2.1), and tells the agent when to close connections during a drain.
//!
//! The resource is sent even if it is empty, because Envoy waits for it at startup
//! (gateway-xds §0.4).

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;

use torii_ir::{Drain, Gateway, Listener};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::service::runtime::v3::Runtime;

use crate::resource::XdsResource;
use crate::wire::{self, tag};

const NAME: &str = "gateway.listeners";

/// Builds the runtime layer from the connection limits of the listeners, and the drain.
pub(super) fn render(gateway: &Gateway) -> XdsResource {
    let limits: BTreeMap<String, u32> = gateway
        .listeners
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
    let drain = gateway.drain.as_ref().map(|drain| {
        let time = drain.close_connections_at.to_string();
        (Drain::RUNTIME_KEY, Kind::StringValue(time))
    });
    let layer = limits
        .iter()
        .map(|(key, limit)| (key.as_str(), Kind::NumberValue(f64::from(*limit))))
        .chain(drain)
        .collect();
    let mut body = Runtime {
        name: NAME.to_owned(),
        ..Runtime::default()
    }
    .encode_to_vec();
    wire::append(&mut body, tag::runtime::LAYER, &wire::encode_struct(&layer));
    XdsResource::from_body(NAME, Bytes::from(body))
}
