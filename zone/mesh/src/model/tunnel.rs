//! Reverse tunnels: both ends of them, as the labels of ZoneIngresses say (names §9).

use std::sync::Arc;

use torii_resource::tunnel::{TunnelRole, key_hash};
use torii_resource::{Resource, meta::label, name};

/// Part that an ingress of the own zone has in reverse tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressTunnels {
    /// The ingress takes tunnels of others.
    Hub {
        /// Port that the tunnels come to.
        port: u32,
        /// Ingresses at the other ends, in order of port.
        hidden: Vec<InitiatorIngress>,
    },
    /// The ingress opens tunnels, for nobody connects to it; what comes through them is its own.
    Hidden {
        /// Id by which the other end knows it.
        id: String,
        /// The zone that the tunnels go to.
        through: String,
        /// The other end; none: no ingress of that zone takes tunnels, or it has not been chosen yet.
        hub: Option<AcceptorIngress>,
    },
}

/// An ingress of another zone that nobody can connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitiatorIngress {
    /// Server name of its tunnels, by which it calls itself.
    pub id: String,
    /// The port that leads to it.
    pub port: u32,
    /// SHA-256 of its key, in base64.
    pub key: String,
}

/// An ingress of another zone that takes tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptorIngress {
    /// IP address or host name.
    pub address: Arc<str>,
    /// Port that tunnels come to.
    pub port: u32,
    /// SHA-256 of its key, in base64.
    pub key: String,
}

/// End of reverse tunnels, as any ingress says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TunnelEnd {
    pub(crate) role: TunnelRole,
    /// The name that its writer gave: that of the resource is another one in each zone.
    name: String,
    /// None until its zone has said it.
    pub(crate) key: Option<String>,
}

impl TunnelEnd {
    pub(crate) fn of(resource: &Resource) -> Option<Self> {
        Some(Self {
            role: TunnelRole::of(&resource.labels)?,
            name: resource.display_name().to_owned(),
            key: resource.label(label::TUNNEL_KEY).and_then(key_hash),
        })
    }

    /// Id of an ingress of this zone, by which both ends know it: they may have resources of one name.
    pub(crate) fn id(&self, zone: &str) -> String {
        name::hashed("", &self.name, &[zone])
    }
}
