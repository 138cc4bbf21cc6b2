//! What a zone token is valid for.

use torii_resource::ResourceKey;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};

/// What a zone token can be used for (kds §3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneScope {
    /// The zone control plane: KDS and status reports.
    ControlPlane,
    /// A zone ingress.
    Ingress,
    /// A zone egress.
    Egress,
}

impl ZoneScope {
    /// Returns the name used in the `Scope` claim.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ControlPlane => "cp",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    /// Parses a scope name.
    pub fn parse(name: &str) -> Option<Self> {
        let all = [Self::ControlPlane, Self::Ingress, Self::Egress];
        all.into_iter().find(|scope| scope.as_str() == name)
    }

    /// Returns the resource key of the zone proxy with this scope and name, or `None` for the
    /// control plane scope.
    pub fn proxy_key(self, name: &str) -> Option<ResourceKey> {
        match self {
            Self::ControlPlane => None,
            Self::Ingress => Some(ResourceKey::of::<ZoneIngress>("", name)),
            Self::Egress => Some(ResourceKey::of::<ZoneEgress>("", name)),
        }
    }
}
