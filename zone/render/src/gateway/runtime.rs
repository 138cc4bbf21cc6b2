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

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::wire::{self, tag};

const NAME: &str = "gateway.listeners";
/// The key that only a canary's layer has. Its value says whether the stable version is unchanged.
const CANDIDATE_KEY: &str = "torii.rollout.candidate";

/// Without it, an endpoint that accepts no connection has no requests, and looks like the least busy.
const COUNT_PENDING_KEY: &str = "envoy.reloadable_features.least_request_lb_count_pending_requests";

/// What has happened to the stable version since a proxy became a canary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StableVersion {
    /// At most its endpoints differ.
    Unchanged,
    /// It may have a restriction that the proxy has not saved.
    Changed,
}

/// Tells the agent that a gateway's `snapshot` is the candidate of a rollout. The xDS server sends the
/// layer before all other resources.
pub fn mark_candidate(snapshot: &mut XdsSnapshot, stable: StableVersion) {
    let Some(runtime) = snapshot.get(TypeUrl::Runtime, NAME) else {
        return;
    };
    let mut body = runtime.body.to_vec();
    let is_unchanged = stable == StableVersion::Unchanged;
    let mark = BTreeMap::from([(CANDIDATE_KEY, Kind::BoolValue(is_unchanged))]);
    // Protobuf merges the occurrences of a message field.
    wire::append(&mut body, tag::runtime::LAYER, &wire::encode_struct(&mark));
    snapshot.upsert(
        TypeUrl::Runtime,
        XdsResource::from_body(NAME, Bytes::from(body)),
    );
}

/// Returns the mark of [`mark_candidate`], if an encoded `Runtime` has one.
pub fn candidate_mark(runtime: &[u8]) -> Option<StableVersion> {
    let layer = Runtime::decode(runtime).ok()?.layer?;
    match layer.fields.get(CANDIDATE_KEY)?.kind {
        Some(Kind::BoolValue(true)) => Some(StableVersion::Unchanged),
        _ => Some(StableVersion::Changed),
    }
}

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
        .chain(
            gateway
                .http
                .is_transparent
                .then_some((COUNT_PENDING_KEY, Kind::BoolValue(true))),
        )
        .collect();
    let mut body = Runtime {
        name: NAME.to_owned(),
        ..Runtime::default()
    }
    .encode_to_vec();
    wire::append(&mut body, tag::runtime::LAYER, &wire::encode_struct(&layer));
    XdsResource::from_body(NAME, Bytes::from(body))
}
