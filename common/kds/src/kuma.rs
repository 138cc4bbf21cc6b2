//! Kuma's KDS wire format: headers, node metadata, features, and conversions between its messages
//! and the state machines' types (kds §1.3-§1.6, §2).

use std::collections::BTreeSet;

use prost::Message as _;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use torii_proto::envoy::config::core::v3::{ControlPlane, Node};
use torii_proto::envoy::google::rpc::Status as RpcStatus;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource as WireResource,
};
use torii_proto::kuma::mesh::v1alpha1::KumaResource;
use torii_resource::format::any::{WRAPPER_TYPE_URL, from_kuma_resource};
use torii_resource::{KindName, Resource, Stamp, registry};

use crate::digest::Comparison;
use crate::key::WireKey;
use crate::version::{CHUNK_NONCE_SUFFIX, PROGRESS, ResourceVersion};
use crate::{receiver, sender};

mod comparison;
mod instance_id;
mod node;
#[cfg(test)]
mod tests;

pub use instance_id::{InvalidInstanceId, ZoneInstanceId};
pub use node::{KdsPeer, NodeInfo};

/// Maximum message size in bytes, in both directions (kds §1.1).
pub const MAX_MESSAGE_BYTES: usize = 10 << 20;
/// Default KDS port of a global control plane.
pub const PORT: u16 = 5685;

/// The gRPC metadata keys that a zone sends with every RPC (kds §1.3).
pub mod header {
    /// Name of the zone.
    pub const CLIENT_ID: &str = "client-id";
    /// The xDS API version: `v3`.
    pub const KDS_VERSION: &str = "kds-version";
    /// The zone's features. Can be repeated.
    pub const FEATURES: &str = "features";
    /// Version of the zone control plane.
    pub const VERSION: &str = "version";
    /// The zone token, with an optional `Bearer ` prefix.
    pub const AUTHORIZATION: &str = "authorization";
    /// Torii extension: identifies the calling process, to distinguish two zones with the same
    /// name.
    pub const PROCESS: &str = "torii-process";
    /// Torii extension, in the response that opens a status stream: the node sends a message on it
    /// at least once per second.
    pub const HEARTBEATS: &str = "torii-heartbeats";
}

/// Feature names used in headers and node metadata (kds §2).
pub mod feature {
    /// Header: the zone calls `HealthCheck`.
    pub const ZONE_PING_HEALTH: &str = "zone-ping-health";
    /// Header and node: resource names have a hash suffix.
    pub const HASH_SUFFIX: &str = "hash-suffix";
    /// Node: the zone accepts policies from other zones. Kuma zones do since 2.9.
    pub const PRODUCER_POLICY_FLOW: &str = "producer-policy-flow";
    /// Node: the zone accepts policies without a top-level `targetRef`.
    pub const OPTIONAL_TARGET_REF: &str = "optional-top-level-target-ref";
    /// Node: the zone accepts HostnameGenerators that select MeshMultiZoneServices.
    pub const MULTI_ZONE_HOSTNAMES: &str = "hg-mz-selector";
    /// Node: the zone supports zone tokens.
    pub const ZONE_TOKEN: &str = "zone-token";
    /// Node: the peer is Torii and expects names without a hash suffix.
    pub const TORII_PLAIN_NAMES: &str = "torii-plain-names";
    /// Node: the peer accepts a snapshot split across several responses
    /// ([`crate::CHUNK_NONCE_SUFFIX`]).
    pub const TORII_PARTS: &str = "torii-parts";
    /// Node: the zone verifies dataplane tokens with public keys.
    pub const TORII_PUBLIC_KEYS: &str = "torii-public-keys";
}

/// Features that Torii advertises in its node metadata, in both directions.
pub const NODE_FEATURES: &[&str] = &[
    feature::ZONE_TOKEN,
    feature::HASH_SUFFIX,
    feature::PRODUCER_POLICY_FLOW,
    feature::OPTIONAL_TARGET_REF,
    feature::MULTI_ZONE_HOSTNAMES,
    feature::TORII_PLAIN_NAMES,
    feature::TORII_PARTS,
    feature::TORII_PUBLIC_KEYS,
];

/// Returns the types that a Torii zone subscribes to, in order.
pub fn zone_types() -> Vec<KindName> {
    let mut names: Vec<&str> = registry::KINDS
        .iter()
        .filter(|kind| kind.descriptor.sync.consumed_by_zone)
        .map(|kind| kind.descriptor.name)
        .collect();
    let rank = |name: &str| {
        ["Mesh", "Secret", "Config", "GlobalSecret"]
            .iter()
            .position(|first| *first == name)
    };
    names.sort_by_key(|name| (rank(name).unwrap_or(usize::MAX), *name));
    names.push(PROGRESS);
    names.into_iter().map(KindName::new).collect()
}

/// Prefix of the types that a Torii global control plane uses to restore a zone's lost resources.
const RESTORE_TYPE_PREFIX: &str = "torii.own.";

/// Returns the type that restores a zone's own resources of `kind`. A zone does not subscribe to
/// it, but reports in its node metadata that it is empty.
pub fn restore_type(kind: &KindName) -> KindName {
    KindName::new(&format!("{RESTORE_TYPE_PREFIX}{kind}"))
}

/// Returns the kind of a type created by [`restore_type`].
pub fn restored_kind(type_name: &KindName) -> Option<&str> {
    type_name.as_str().strip_prefix(RESTORE_TYPE_PREFIX)
}

/// Returns the types that a Torii global control plane subscribes to on a zone.
pub fn global_types() -> Vec<KindName> {
    registry::KINDS
        .iter()
        .filter(|kind| kind.descriptor.sync.consumed_by_global)
        .map(|kind| KindName::new(kind.descriptor.name))
        .collect()
}

/// A header value contains characters that HTTP does not allow. Contains the header name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("header {0} contains invalid characters")]
pub struct InvalidKdsHeader(pub &'static str);

/// Adds a zone's headers to a request. The token is sent as `Bearer <token>`.
///
/// # Errors
/// Fails if a value is not visible ASCII.
pub fn add_zone_headers(
    metadata: &mut MetadataMap,
    zone: &str,
    version: &str,
    health_checks: bool,
    token: Option<&str>,
) -> Result<(), InvalidKdsHeader> {
    let mut add = |key: &'static str, value: &str, secret: bool| {
        let mut value = AsciiMetadataValue::try_from(value).map_err(|_| InvalidKdsHeader(key))?;
        value.set_sensitive(secret);
        metadata.append(key, value);
        Ok(())
    };
    add(header::CLIENT_ID, zone, false)?;
    add(header::KDS_VERSION, "v3", false)?;
    add(header::VERSION, version, false)?;
    if health_checks {
        add(header::FEATURES, feature::ZONE_PING_HEALTH, false)?;
    }
    add(header::FEATURES, feature::HASH_SUFFIX, false)?;
    if let Some(token) = token {
        add(header::AUTHORIZATION, &format!("Bearer {token}"), true)?;
    }
    Ok(())
}

/// The headers of a zone's request, except the token, which the global control plane's
/// authentication reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneHeaders {
    /// Name of the zone. Untrusted until the token is verified.
    pub zone: String,
    /// Version of the zone control plane, or empty if it was not sent.
    pub version: String,
    /// Whether the zone calls `HealthCheck`.
    pub health_checks: bool,
    /// Whether names have a hash suffix, which makes them unique across zones.
    pub hash_suffix: bool,
    /// The calling process. Kuma zones do not send it.
    pub process: Option<ZoneInstanceId>,
}

impl ZoneHeaders {
    /// Parses the headers. Returns `None` if `client-id` is missing, which the caller reports as
    /// `INVALID_ARGUMENT`.
    pub fn from_metadata(metadata: &MetadataMap) -> Option<Self> {
        let text = |key: &str| metadata.get(key).and_then(|value| value.to_str().ok());
        let zone = text(header::CLIENT_ID).filter(|zone| !zone.is_empty())?;
        let has_feature = |name: &str| {
            metadata
                .get_all(header::FEATURES)
                .iter()
                .filter_map(|value| value.to_str().ok())
                .flat_map(|value| value.split(','))
                .any(|feature| feature.trim() == name)
        };
        Some(Self {
            zone: zone.to_owned(),
            version: text(header::VERSION).unwrap_or_default().to_owned(),
            health_checks: has_feature(feature::ZONE_PING_HEALTH),
            hash_suffix: has_feature(feature::HASH_SUFFIX),
            process: text(header::PROCESS).and_then(|process| process.parse().ok()),
        })
    }
}

/// Converts a request to a sender event.
pub fn decode_request(request: DeltaDiscoveryRequest) -> sender::SenderEvent {
    let type_name = KindName::new(&request.type_url);
    let nonce = request.response_nonce;
    if nonce.is_empty() {
        let mut versions = request.initial_resource_versions.iter();
        return match versions.find_map(comparison::decode_offer) {
            Some(offer) => sender::SenderEvent::Resume { type_name, offer },
            None => sender::SenderEvent::Subscribe { type_name },
        };
    }
    if let Some(error) = request.error_detail {
        return sender::SenderEvent::Nack {
            type_name,
            nonce,
            message: error.message,
        };
    }
    let unsubscribed: BTreeSet<&String> = request.resource_names_unsubscribe.iter().collect();
    let keys: Vec<WireKey> = request
        .resource_names_subscribe
        .iter()
        .filter(|name| *name != "*" && unsubscribed.contains(name))
        .map(|name| WireKey::parse(name))
        .collect();
    if keys.is_empty() {
        sender::SenderEvent::Ack { type_name, nonce }
    } else {
        sender::SenderEvent::Resend {
            type_name,
            nonce,
            keys,
        }
    }
}

/// Converts a sender response to Kuma's message. `identifier` is `global` on the global control
/// plane and the zone name on a zone.
pub fn encode_response(
    response: &sender::SenderResponse,
    identifier: &str,
) -> DeltaDiscoveryResponse {
    let comparison = response
        .comparison
        .iter()
        .map(comparison::encode_comparison);
    let removed = response.removed.iter().map(ToString::to_string);
    DeltaDiscoveryResponse {
        system_version_info: response
            .checkpoint
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        resources: response
            .entries
            .iter()
            .map(|entry| entry.to_wire())
            .collect(),
        type_url: response.type_name.to_string(),
        removed_resources: comparison.chain(removed).collect(),
        nonce: response.nonce.clone(),
        control_plane: Some(ControlPlane {
            identifier: identifier.to_owned(),
        }),
        ..DeltaDiscoveryResponse::default()
    }
}

/// Converts a receiver request to Kuma's message. Subscriptions carry the full node, and other
/// requests only its ID.
pub fn encode_request(
    request: receiver::ReceiverRequest,
    node: &NodeInfo,
) -> DeltaDiscoveryRequest {
    let node = if request.nonce.is_empty() {
        node.to_node()
    } else {
        Node {
            id: node.id.clone(),
            ..Node::default()
        }
    };
    let offer = request.offer.as_ref().and_then(comparison::encode_offer);
    DeltaDiscoveryRequest {
        node: Some(node),
        initial_resource_versions: offer.into_iter().collect(),
        type_url: request.type_name.to_string(),
        resource_names_subscribe: request.subscribe,
        resource_names_unsubscribe: request.unsubscribe,
        response_nonce: request.nonce,
        // The code stays 0, because Kuma only checks whether the detail is present (kds §1.6).
        error_detail: request.error.map(|message| RpcStatus {
            message,
            ..RpcStatus::default()
        }),
        ..DeltaDiscoveryRequest::default()
    }
}

/// Converts Kuma's message to a receiver response. A `system_version_info` that is not a checkpoint
/// comes from Kuma and is ignored.
pub fn decode_response(response: DeltaDiscoveryResponse) -> receiver::ReceivedResponse {
    let type_name = KindName::new(&response.type_url);
    let comparison = comparison::decode_comparison(&response.removed_resources);
    let versions = response
        .resources
        .iter()
        .map(|resource| ResourceVersion::parse(&resource.version).unwrap_or_default())
        .collect();
    let items = response
        .resources
        .into_iter()
        .map(|resource| decode_item(&type_name, resource))
        .collect();
    receiver::ReceivedResponse {
        items,
        versions,
        type_name,
        nonce: response.nonce,
        checkpoint: response.system_version_info.parse().ok(),
        removed: response
            .removed_resources
            .iter()
            .skip(usize::from(comparison.is_some()))
            .map(|name| WireKey::parse(name))
            .collect(),
        comparison,
    }
}

/// Returns whether a response completes an update of its type, unlike a chunk or a request for
/// fingerprints.
pub fn is_complete(response: &DeltaDiscoveryResponse) -> bool {
    let comparison = comparison::decode_comparison(&response.removed_resources);
    !response.nonce.ends_with(CHUNK_NONCE_SUFFIX)
        && !matches!(comparison, Some(Comparison::Differing(_)))
}

/// Decodes a resource. If that fails, the result still includes the key when it can be recovered.
fn decode_item(type_name: &KindName, wire: WireResource) -> receiver::ReceivedItem {
    let outer_key = Some(wire.name.as_str())
        .filter(|name| !name.is_empty())
        .map(WireKey::parse);
    let invalid =
        |key: Option<WireKey>, reason: String| receiver::ReceivedItem::Invalid { key, reason };
    let Some(any) = wire.resource else {
        return invalid(outer_key, "missing resource body".to_owned());
    };
    if any.type_url != WRAPPER_TYPE_URL {
        return invalid(
            outer_key,
            format!(
                "resource body has type {:?}, expected {WRAPPER_TYPE_URL:?}",
                any.type_url
            ),
        );
    }
    let body = match KumaResource::decode(any.value.as_slice()) {
        Ok(body) => body,
        Err(error) => {
            return invalid(
                outer_key,
                format!("failed to decode resource body: {error}"),
            );
        }
    };
    let inner_key = body
        .meta
        .as_ref()
        .filter(|meta| !meta.name.is_empty())
        .map(|meta| WireKey::new(&meta.mesh, &meta.name));
    let Some(key) = inner_key else {
        return invalid(outer_key, "resource body has no name".to_owned());
    };
    if body.spec.is_none() {
        return invalid(Some(key), "resource body has no spec".to_owned());
    }
    let kind = restored_kind(type_name).unwrap_or(type_name.as_str());
    match from_kuma_resource(kind, body) {
        Ok(received) => receiver::ReceivedItem::Valid(
            key,
            Box::new(Resource {
                key: received.key,
                labels: received.labels,
                spec: received.spec,
                created: received.created.unwrap_or_default(),
                modified: Stamp::default(),
            }),
        ),
        Err(error) => invalid(Some(key), error.to_string()),
    }
}
