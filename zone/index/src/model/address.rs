//! IP addresses and ports, other than VIPs, that sidecars route through the mesh (decision 021).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_resource::Stamp;
use torii_resource::kinds::PodInboundRole;
use torii_resource::tags::{PROTOCOL, SERVICE};

use crate::protocol::Protocol;

/// The destination of an IP address and port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressTarget {
    /// The service whose policies apply.
    pub service: Arc<str>,
    /// Set if the address is that of a pod, which must receive the traffic itself.
    pub pod: Option<PodPort>,
}

/// A port of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodPort {
    /// The protocol of the pod's inbound.
    pub protocol: Protocol,
    /// Whether a Service targets the port. TrafficRoutes apply only if one does.
    pub has_service: bool,
}

/// What an address belongs to. If it belongs to several things, the first in this order wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddressOwner {
    /// The cluster IP of a Kubernetes Service that has a MeshService.
    MeshService,
    ClusterIp,
    /// The index of an inbound, and its Dataplane. A sidecar serves the first inbound of a port.
    Pod(usize, Arc<str>),
    /// An external or load balancer IP of a Service. Its author can choose any address.
    ExternalIp,
    /// The age and name of an ExternalService.
    ExternalService(Stamp, Arc<str>),
}

/// A claim to an address. Ordered by address, then precedence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressClaim {
    pub(crate) address: SocketAddr,
    pub(crate) owner: AddressOwner,
    pub(crate) target: AddressTarget,
}

/// Returns the claims of a Dataplane to its pod's addresses. Empty if it is not a pod.
pub(crate) fn pod_claims(dataplane: &Arc<str>, networking: &Networking) -> Box<[AddressClaim]> {
    let inbounds = networking.inbound.iter().enumerate();
    let claims = inbounds.filter_map(|(index, inbound)| {
        let role = PodInboundRole::from_tags(&inbound.tags)?;
        if role == PodInboundRole::Excluded || inbound.state() == State::Ignored {
            return None;
        }
        let inbound_address = Some(&inbound.address).filter(|address| !address.is_empty());
        let ip: IpAddr = inbound_address
            .unwrap_or(&networking.address)
            .parse()
            .ok()?;
        let port = u16::try_from(inbound.port).ok().filter(|port| *port > 0)?;
        let protocol = inbound.tags.get(PROTOCOL).unwrap_or(&inbound.protocol);
        let claim = AddressClaim {
            address: SocketAddr::new(ip, port),
            owner: AddressOwner::Pod(index, dataplane.clone()),
            target: AddressTarget {
                service: Arc::from(inbound.tags.get(SERVICE)?.as_str()),
                pod: Some(PodPort {
                    protocol: Protocol::parse(protocol).unwrap_or(Protocol::Tcp),
                    has_service: role != PodInboundRole::ContainerPort,
                }),
            },
        };
        (!ip.is_loopback() && !ip.is_unspecified()).then_some(claim)
    });
    claims.collect()
}
