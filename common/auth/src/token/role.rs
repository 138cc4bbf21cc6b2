//! The type of proxy that a dataplane token authorizes.

use std::fmt;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;

/// What a Dataplane describes. It determines which private keys the proxy can receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataplaneRole {
    /// A proxy with inbounds.
    Sidecar,
    /// The sidecar of another gateway, which has only outbounds.
    DelegatedGateway,
    /// A proxy that serves a MeshGateway and holds the keys of its certificates.
    BuiltinGateway,
}

impl DataplaneRole {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Sidecar, Self::DelegatedGateway, Self::BuiltinGateway];

    /// Returns the role that a Dataplane describes.
    pub fn of(dataplane: &Dataplane) -> Self {
        let networking = dataplane.networking.as_ref();
        let gateway = networking.and_then(|networking| networking.gateway.as_ref());
        match gateway.map(|gateway| gateway.r#type()) {
            None => Self::Sidecar,
            Some(GatewayType::Delegated) => Self::DelegatedGateway,
            Some(GatewayType::Builtin) => Self::BuiltinGateway,
        }
    }

    /// Returns the name used in the `Type` claim and in `--proxy-type`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Sidecar => "sidecar",
            Self::DelegatedGateway => "delegated-gateway",
            Self::BuiltinGateway => "builtin-gateway",
        }
    }

    /// Parses the name of a role.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == name)
    }
}

impl fmt::Display for DataplaneRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
