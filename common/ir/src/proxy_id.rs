//! The identifier of a proxy, which the index, the renderers and the xDS server share.

use std::fmt;

use torii_core::ResourceKey;

// The kinds of the resources that define a proxy.
const DATAPLANE: &str = "Dataplane";
const INGRESS: &str = "ZoneIngress";
const EGRESS: &str = "ZoneEgress";

/// Identifies a proxy in the zone: a Dataplane, a ZoneIngress or a ZoneEgress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProxyId {
    /// Mesh of the Dataplane. For an ingress or egress this is the kind name, which cannot collide
    /// with a mesh because mesh names are lowercase.
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
}

impl ProxyId {
    /// Returns the id of the ZoneIngress `name`.
    pub fn ingress(name: &str) -> Self {
        Self {
            mesh: INGRESS.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the id of the ZoneEgress `name`.
    pub fn egress(name: &str) -> Self {
        Self {
            mesh: EGRESS.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the id that all egresses of the zone share in `mesh`, where they act as one service
    /// with one certificate. No Dataplane has this id.
    pub fn egresses_in(mesh: &str) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: String::new(),
        }
    }

    /// Returns whether the proxy is a zone ingress.
    pub fn is_ingress(&self) -> bool {
        self.mesh == INGRESS
    }

    /// Returns whether the proxy is a zone egress.
    pub fn is_egress(&self) -> bool {
        self.mesh == EGRESS
    }

    /// Returns whether the proxy is a zone ingress or egress, which belong to no mesh.
    pub fn is_zone_proxy(&self) -> bool {
        self.is_ingress() || self.is_egress()
    }

    /// Returns the id of the proxy that a resource defines, or `None` for other kinds.
    pub fn from_key(key: &ResourceKey) -> Option<Self> {
        let id = match key.kind.as_str() {
            INGRESS => Self::ingress(&key.name),
            EGRESS => Self::egress(&key.name),
            DATAPLANE => Self {
                mesh: key.mesh.clone(),
                name: key.name.clone(),
            },
            _ => return None,
        };
        Some(id)
    }

    /// Returns the key of the resource that defines the proxy.
    pub fn key(&self) -> ResourceKey {
        if self.is_ingress() {
            ResourceKey::new(INGRESS, "", &self.name)
        } else if self.is_egress() {
            ResourceKey::new(EGRESS, "", &self.name)
        } else {
            ResourceKey::new(DATAPLANE, &self.mesh, &self.name)
        }
    }
}

impl fmt::Display for ProxyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.mesh, self.name)
    }
}
