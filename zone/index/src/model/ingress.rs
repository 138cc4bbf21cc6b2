//! Decoded ZoneIngresses, and the services of other zones that they expose (mesh-traffic §3.2).

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::tags::{PROTOCOL, SERVICE};
use torii_resource::{CompactMap, Resource, kinds};

use crate::model::{ProxyConnection, ProxyId, TunnelEnd, ZoneProxy};
use crate::protocol::Protocol;

/// A decoded ZoneIngress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Ingress {
    /// Zone of the ingress. Empty for a local one.
    pub(crate) zone: String,
    /// The IP address or hostname advertised to other zones, or empty if there is none.
    pub(crate) advertised_address: Arc<str>,
    /// The advertised port, or 0 if there is none.
    pub(crate) advertised_port: u32,
    /// The zone's available services, in document order.
    pub(crate) services: Vec<AvailableService>,
    /// The state of the proxy, as its zone has reported it.
    pub(crate) connection: ProxyConnection,
    /// The role of the ingress in reverse tunnels, if any.
    pub(crate) tunnel: Option<TunnelEnd>,
    /// The proxy, which is used only in the ingress's own zone.
    pub(crate) proxy: Arc<ZoneProxy>,
}

impl Ingress {
    /// Decodes a ZoneIngress.
    ///
    /// # Errors
    /// Fails if the spec is not a valid ZoneIngress.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::ZoneIngress>()?;
        let networking = spec.networking.unwrap_or_default();
        let proxy = ZoneProxy::new(
            ProxyId::ingress(&resource.key.name),
            &networking.address,
            networking.port,
            networking.admin.as_ref(),
        );
        Ok(Self {
            proxy: Arc::new(proxy),
            tunnel: TunnelEnd::from_resource(resource),
            connection: ProxyConnection::of(&resource.labels),
            zone: spec.zone,
            advertised_address: Arc::from(networking.advertised_address),
            advertised_port: networking.advertised_port,
            services: spec.available_services,
        })
    }

    /// Returns whether the ingress belongs to `zone`, the local zone.
    pub(crate) fn is_in_zone(&self, zone: &str) -> bool {
        self.zone.is_empty() || self.zone == zone
    }
}

/// The instances of a service in another zone that have the same tags, and the ingress that exposes
/// them. Ordered by address, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RemoteEndpoint {
    /// IP address or hostname of the zone's ingress.
    pub address: Arc<str>,
    /// Port of the ingress. In `1..=65535` for valid resources.
    pub port: u32,
    /// Tags of the instances.
    pub tags: CompactMap,
    /// Number of instances, at least 1.
    pub instances: u32,
    /// Name of the ZoneIngress.
    pub ingress: Arc<str>,
}

/// The endpoints of one service in other zones. Never empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteService {
    /// Endpoints sorted by address, port and tags.
    pub remotes: Vec<RemoteEndpoint>,
}

impl RemoteService {
    /// Returns the protocol that all instances have in common.
    pub fn protocol(&self) -> Option<Protocol> {
        Protocol::common(self.remotes.iter().map(|remote| {
            let name = remote.tags.get(PROTOCOL)?;
            Protocol::parse(name)
        }))
    }
}

/// Returns the service name of an available service, or `None` if it is missing or empty.
pub(crate) fn service_name(available: &AvailableService) -> Option<&str> {
    let name = available.tags.get(SERVICE)?;
    (!name.is_empty()).then_some(name)
}
