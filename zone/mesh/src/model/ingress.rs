//! ZoneIngresses: the ways into other zones and what is behind them (mesh-traffic §3.2), and the own way in.

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::tags::{PROTOCOL, SERVICE};
use torii_resource::{CompactMap, Resource, kinds};

use crate::model::{ProxyId, TunnelEnd, ZoneProxy};
use crate::protocol::Protocol;

/// A ZoneIngress, decoded.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Ingress {
    /// Zone of the ingress; empty for one of the own zone.
    pub(crate) zone: String,
    /// Advertised address, at which other zones reach it: IP address or host name; empty when there is none.
    pub(crate) address: Arc<str>,
    /// Port of that address; 0 when there is none.
    pub(crate) port: u32,
    /// Services that the zone has, in order of the document.
    pub(crate) services: Vec<AvailableService>,
    /// End of reverse tunnels that the ingress is; none: it has no part in any.
    pub(crate) tunnel: Option<TunnelEnd>,
    /// The proxy itself, which is of use in its own zone.
    pub(crate) proxy: Arc<ZoneProxy>,
}

impl Ingress {
    /// # Errors
    /// When the bytes are not a ZoneIngress.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::ZoneIngress>()?;
        let networking = spec.networking.unwrap_or_default();
        let proxy = ZoneProxy::new(
            ProxyId::ingress(&resource.key.name),
            (&networking.address, networking.port),
            networking.admin.as_ref(),
        );
        Ok(Self {
            proxy: Arc::new(proxy),
            tunnel: TunnelEnd::of(resource),
            zone: spec.zone,
            address: Arc::from(networking.advertised_address),
            port: networking.advertised_port,
            services: spec.available_services,
        })
    }

    /// Whether it is one of this zone.
    pub(crate) fn is_of(&self, zone: &str) -> bool {
        self.zone.is_empty() || self.zone == zone
    }
}

/// Instances of one service in another zone that have the same tags, and the way to them. Ordered by address, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RemoteEndpoint {
    /// Address of the zone's ingress: IP address or host name.
    pub address: Arc<str>,
    /// Port of that address, 1..=65535 in valid resources.
    pub port: u32,
    /// Tags that the instances have.
    pub tags: CompactMap,
    /// Number of instances, at least 1.
    pub instances: u32,
    /// Name of the ZoneIngress.
    pub ingress: Arc<str>,
}

/// Instances of one service in other zones, never empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteService {
    /// In order of address, port and tags.
    pub remotes: Vec<RemoteEndpoint>,
}

impl RemoteService {
    /// The protocol that all instances have in common.
    pub fn protocol(&self) -> Option<Protocol> {
        Protocol::common(self.remotes.iter().map(|remote| {
            let name = remote.tags.get(PROTOCOL)?;
            Protocol::parse(name)
        }))
    }
}

/// The service that an entry of an ingress is about; none when it names none.
pub(crate) fn service(available: &AvailableService) -> Option<&str> {
    let name = available.tags.get(SERVICE)?;
    (!name.is_empty()).then_some(name)
}
