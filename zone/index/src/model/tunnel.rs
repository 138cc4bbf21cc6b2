//! The two ends of a reverse tunnel, as declared by ZoneIngress labels (names §9).

use std::sync::Arc;

use torii_resource::tunnel::{TunnelRole, key_hash};
use torii_resource::{Resource, meta::label, name};

/// The role of a local ingress in reverse tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressTunnels {
    /// The ingress accepts tunnels from other zones.
    Acceptor {
        /// The port on which tunnels are accepted.
        port: u32,
        /// The ingresses that open tunnels to this one, sorted by port.
        initiators: Vec<InitiatorIngress>,
    },
    /// The ingress cannot be reached directly, so it opens tunnels and receives its traffic through
    /// them.
    Initiator {
        /// The id under which the acceptor knows this ingress.
        id: String,
        /// The zone of the acceptor.
        target_zone: String,
        /// The acceptor, or `None` if no ingress in that zone accepts tunnels or none has been
        /// chosen yet.
        acceptor: Option<AcceptorIngress>,
    },
}

/// An ingress in another zone that is reachable only through its tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitiatorIngress {
    /// The id of the ingress, which it sends as the SNI of its tunnels.
    pub id: String,
    /// The acceptor's port that forwards to this ingress.
    pub port: u32,
    /// Base64-encoded SHA-256 hash of its key.
    pub key_hash: String,
}

/// An ingress in another zone that accepts tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptorIngress {
    /// IP address or hostname.
    pub address: Arc<str>,
    /// The port on which tunnels are accepted.
    pub port: u32,
    /// Base64-encoded SHA-256 hash of its key.
    pub key_hash: String,
}

/// The tunnel settings that an ingress declares in its labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TunnelEnd {
    pub(crate) role: TunnelRole,
    /// The display name. The resource name differs between zones.
    name: String,
    /// `None` until the ingress's zone has published the key hash.
    pub(crate) key: Option<String>,
}

impl TunnelEnd {
    pub(crate) fn from_resource(resource: &Resource) -> Option<Self> {
        Some(Self {
            role: TunnelRole::from_labels(&resource.labels)?,
            name: resource.display_name().to_owned(),
            key: resource.label(label::TUNNEL_KEY).and_then(key_hash),
        })
    }

    /// Returns the id that both ends use for this ingress. It includes `zone`, because ingresses in
    /// different zones can have the same name.
    pub(crate) fn id(&self, zone: &str) -> String {
        name::hashed("", &self.name, &[zone])
    }
}
