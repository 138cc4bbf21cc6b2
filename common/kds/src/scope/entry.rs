//! Encoded resources, ready to send. They are encoded once and shared between peers.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryResponse, Resource as WireResource,
};
use torii_resource::Resource;
use torii_resource::format::any::WRAPPER_TYPE_URL;

use crate::key::WireKey;
use crate::scope::SyncScope;
use crate::version::ResourceVersion;

/// A resource encoded for one protocol variant.
#[derive(Clone)]
pub struct SyncEntry {
    /// The resource's wire key.
    pub key: WireKey,
    /// Hash of [`body`](Self::body).
    pub version: ResourceVersion,
    /// Size of the body in bytes.
    size: usize,
    body: Body,
    /// The originating zone, if the global control plane forwards this resource to other zones.
    pub zone: Option<Arc<str>>,
}

#[derive(Clone)]
enum Body {
    /// See [`SyncEntry::encoded`].
    Encoded(Bytes),
    /// Encoded on each send from the resource that the store already keeps in memory.
    Stored(Arc<Resource>, SyncScope),
}

impl SyncEntry {
    /// Creates an entry from an encoded body. The version is the body's hash.
    pub fn new(key: WireKey, body: Vec<u8>) -> Self {
        let version = ResourceVersion::from_body(&body);
        Self {
            version,
            size: body.len(),
            body: Body::Encoded(encode_alone(wire_resource(&key, version, body))),
            key,
            zone: None,
        }
    }

    /// Drops the encoded body and re-encodes it from `resource` on demand.
    #[must_use]
    pub(crate) fn with_lazy_body(self, resource: Arc<Resource>, scope: SyncScope) -> Self {
        Self {
            body: Body::Stored(resource, scope),
            ..self
        }
    }

    /// Returns the encoded `KumaResource`, which is the value of the `Any` in a response.
    pub fn body(&self) -> Bytes {
        let any = self.to_wire().resource;
        any.unwrap_or_default().value.into()
    }

    /// Returns the entry as a resource of a response.
    pub(crate) fn to_wire(&self) -> WireResource {
        // Encoding succeeded before, so neither branch can fail now.
        match &self.body {
            Body::Encoded(encoded) => {
                let mut response = DeltaDiscoveryResponse::decode(&**encoded).unwrap_or_default();
                response.resources.pop().unwrap_or_default()
            }
            Body::Stored(resource, scope) => {
                let body = scope.encode_body(resource, &self.key.name);
                wire_resource(&self.key, self.version, body.unwrap_or_default())
            }
        }
    }

    /// Returns an encoded `DeltaDiscoveryResponse` with only this resource. Appending these bytes to
    /// another encoded response adds the resource to it.
    pub(crate) fn encoded(&self) -> Bytes {
        match &self.body {
            Body::Encoded(encoded) => encoded.clone(),
            Body::Stored(..) => encode_alone(self.to_wire()),
        }
    }

    /// Sets the originating zone.
    #[must_use]
    pub fn with_zone(self, zone: &str) -> Self {
        Self {
            zone: Some(Arc::from(zone)),
            ..self
        }
    }

    /// Returns the approximate size of the entry in a response, in bytes, including the key, hex
    /// version and framing.
    pub(crate) fn wire_size(&self) -> usize {
        self.size + self.key.name.len() + self.key.mesh.len() + 160
    }
}

fn wire_resource(key: &WireKey, version: ResourceVersion, body: Vec<u8>) -> WireResource {
    WireResource {
        name: key.to_string(),
        version: version.to_string(),
        resource: Some(Any {
            type_url: WRAPPER_TYPE_URL.to_owned(),
            value: body,
        }),
        ..WireResource::default()
    }
}

fn encode_alone(resource: WireResource) -> Bytes {
    let response = DeltaDiscoveryResponse {
        resources: vec![resource],
        ..DeltaDiscoveryResponse::default()
    };
    response.encode_to_vec().into()
}

/// Changes to the resources of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// New or changed entries.
    pub upserts: Vec<Arc<SyncEntry>>,
    /// Keys that were deleted or left the peer's scope.
    pub removals: Vec<WireKey>,
}

/// Compares versions instead of bodies.
impl PartialEq for SyncEntry {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, self.version, &self.zone) == (&other.key, other.version, &other.zone)
    }
}

impl Eq for SyncEntry {}

impl fmt::Debug for SyncEntry {
    /// Omits the body, which can be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "SyncEntry({} {} bytes @{})",
            self.key, self.size, self.version
        )
    }
}
