//! Services and their endpoints in this zone.

use std::sync::Arc;

use torii_resource::{CompactMap, tags};

use crate::protocol::Protocol;

/// An endpoint of a service. Ordered by address, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// IP address or hostname to connect to.
    pub address: String,
    /// Port. In `1..=65535` for valid resources.
    pub port: u32,
    /// Tags of the inbound, and the [`ProxyConnection`](crate::ProxyConnection) if it is lost.
    pub tags: CompactMap,
    /// Name of the Dataplane, which is in the same mesh as the service.
    pub dataplane: Arc<str>,
}

impl Endpoint {
    /// Returns the zone tag.
    pub fn zone(&self) -> Option<&str> {
        self.tags.get(tags::ZONE)
    }
}

/// A service in one mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Value of the tag `kuma.io/service`.
    pub name: Arc<str>,
    /// The ready endpoints, sorted.
    pub endpoints: Vec<Arc<Endpoint>>,
    /// Number of inbounds, ready or not.
    pub inbound_count: usize,
    /// The protocol that all inbounds, ready or not, have in common.
    pub protocol: Option<Protocol>,
}
