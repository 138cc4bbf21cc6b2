//! Decoded ZoneEgresses.

use std::sync::Arc;

use torii_resource::{Resource, kinds};

use crate::model::{ProxyConnection, ProxyId, ZoneProxy};

/// The listener address of a ZoneEgress. Ordered by address, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Egress {
    /// IP address.
    pub address: String,
    /// Port.
    pub port: u32,
    /// Name of the ZoneEgress.
    pub name: Arc<str>,
}

/// A decoded ZoneEgress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedEgress {
    /// Zone of the egress. Empty for a local one.
    pub(crate) zone: String,
    /// Whether it has stopped or its access was revoked, so that it gets no traffic.
    pub(crate) is_closed: bool,
    /// The address that clients connect to.
    pub(crate) listener: Egress,
    pub(crate) proxy: Arc<ZoneProxy>,
}

impl IndexedEgress {
    /// Decodes a ZoneEgress.
    ///
    /// # Errors
    /// Fails if the spec is not a valid ZoneEgress.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::ZoneEgress>()?;
        let networking = spec.networking.unwrap_or_default();
        let proxy = ZoneProxy::new(
            ProxyId::egress(&resource.key.name),
            &networking.address,
            networking.port,
            networking.admin.as_ref(),
        );
        Ok(Self {
            zone: spec.zone,
            is_closed: ProxyConnection::of(&resource.labels) == ProxyConnection::Closed,
            listener: Egress {
                address: networking.address,
                port: networking.port,
                name: resource.key.name.as_str().into(),
            },
            proxy: Arc::new(proxy),
        })
    }
}
