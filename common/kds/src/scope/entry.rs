//! Entries on the wire: a key and an encoded body. Bodies are encoded once and shared between peers.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use torii_resource::Resource;

use crate::key::WireKey;
use crate::scope::SyncScope;
use crate::version::ResourceVersion;

/// A resource as one variant of peers gets it.
#[derive(Clone)]
pub struct SyncEntry {
    /// Identity on the wire.
    pub key: WireKey,
    /// Hash of [`body`](Self::body).
    pub version: ResourceVersion,
    /// Bytes of the body.
    size: usize,
    body: Body,
    /// The zone that it comes from, when the global passes it on to others.
    pub zone: Option<Arc<str>>,
}

#[derive(Clone)]
enum Body {
    Encoded(Bytes),
    /// Encoded again whenever it is sent, from what the store has in any case.
    Stored(Arc<Resource>, SyncScope),
}

impl SyncEntry {
    /// An entry of these bytes; the version follows from them.
    pub fn new(key: WireKey, body: impl Into<Bytes>) -> Self {
        let body = body.into();
        Self {
            key,
            version: ResourceVersion::of(&body),
            size: body.len(),
            body: Body::Encoded(body),
            zone: None,
        }
    }

    /// The same without its bytes, which are made of this resource.
    #[must_use]
    pub(crate) fn of_store(self, resource: Arc<Resource>, scope: SyncScope) -> Self {
        Self {
            body: Body::Stored(resource, scope),
            ..self
        }
    }

    /// The encoded `KumaResource`: the value of the Any in the response.
    pub fn body(&self) -> Bytes {
        match &self.body {
            Body::Encoded(body) => body.clone(),
            // What could be encoded once can be again.
            Body::Stored(resource, scope) => {
                let body = scope.body(resource, &self.key.name);
                body.unwrap_or_default().into()
            }
        }
    }

    /// The same, as one that comes from this zone.
    #[must_use]
    pub fn of_zone(self, zone: &str) -> Self {
        Self {
            zone: Some(Arc::from(zone)),
            ..self
        }
    }

    /// About the bytes that the entry takes in a response (body, key, hex version, framing).
    pub(crate) fn wire_size(&self) -> usize {
        self.size + self.key.name.len() + self.key.mesh.len() + 160
    }
}

/// Changes of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// New or changed entries.
    pub upserts: Vec<Arc<SyncEntry>>,
    /// Keys that are gone for this peer: deleted, or no longer in its scope.
    pub removals: Vec<WireKey>,
}

/// The version stands for the body.
impl PartialEq for SyncEntry {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, self.version, &self.zone) == (&other.key, other.version, &other.zone)
    }
}

impl Eq for SyncEntry {}

impl fmt::Debug for SyncEntry {
    /// Without the body: it may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Entry({} {} bytes @{})",
            self.key, self.size, self.version
        )
    }
}
