//! Dataplanes: what they serve, and whether they are gateways of ours.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{
    Gateway, Inbound as InboundSpec, Outbound, TransparentProxying,
};
use torii_resource::Resource;
use torii_resource::kinds;
use torii_resource::tags::{self, Tags};

use crate::model::{Endpoint, LocalAddresses, ProxyId, address_of};
use crate::protocol::Protocol;

/// A builtin gateway's Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayProxy {
    /// Key of the Dataplane.
    pub id: ProxyId,
    /// `networking.address`: what its listeners bind to.
    pub address: String,
    /// `networking.gateway.tags`.
    pub tags: Tags,
    /// Port of its Envoy's admin interface on 127.0.0.1; 0: there is none.
    pub admin_port: u32,
}

impl GatewayProxy {
    /// Value of its tag `kuma.io/service`; empty when the tag is missing.
    pub fn service(&self) -> &str {
        self.tags.get(tags::SERVICE).map_or("", String::as_str)
    }

    /// Whether it listens on IPv6.
    pub fn is_ipv6(&self) -> bool {
        self.address.contains(':')
    }

    /// Whether everything that it knows is on one machine.
    pub(crate) fn is_loopback(&self) -> bool {
        is_loopback(&self.address)
    }

    /// Home of the proxy, when its MeshGateway has listeners on these ports.
    pub fn home(&self, ports: impl IntoIterator<Item = u32>) -> LocalAddresses {
        let own = address_of(&self.address);
        let listeners = ports.into_iter().filter_map(|port| Some((own?, port)));
        LocalAddresses {
            loopback: self.is_loopback(),
            places: listeners.chain(admin(self.admin_port)).collect(),
        }
    }
}

fn is_loopback(address: &str) -> bool {
    address_of(address).is_some_and(|ip| ip.is_loopback())
}

/// Address of an admin interface with this port; none when the port is 0.
pub(crate) fn admin(port: u32) -> Option<(IpAddr, u32)> {
    (port > 0).then_some((IpAddr::V4(Ipv4Addr::LOCALHOST), port))
}

fn admin_port(networking: &Networking) -> u32 {
    let admin = networking.admin.as_ref();
    admin.map_or(kinds::Dataplane::ADMIN_PORT, |admin| admin.port)
}

/// A Dataplane beside an application: a service, or a gateway that is not ours.
#[derive(Clone, Debug, PartialEq)]
pub struct SidecarProxy {
    /// Key of the Dataplane.
    pub id: ProxyId,
    /// Spec of the Dataplane.
    pub spec: DataplaneSpec,
}

impl SidecarProxy {
    /// The tags of its inbounds and of its gateway: any of these sets may be selected.
    pub fn tag_sets(&self) -> Vec<&Tags> {
        let networking = self.spec.networking.iter();
        let sets = networking.flat_map(|networking| {
            let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
            inbounds.chain(networking.gateway.iter().map(|gateway| &gateway.tags))
        });
        sets.collect()
    }

    /// Outbounds of the proxy, in order of the document.
    pub fn outbounds(&self) -> &[Outbound] {
        let networking = self.spec.networking.as_ref();
        networking.map_or(&[], |networking| &networking.outbound)
    }

    /// The services that its outbounds name, each with the mesh that it is looked for in if that is said. What it may reach by
    /// virtual addresses is not among them.
    pub(crate) fn named(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.outbounds()
            .iter()
            .filter_map(|outbound| named(&outbound.tags))
    }

    /// Transparent proxying: how the kernel of its machine leads connections to the proxy; none when it does not.
    pub fn redirection(&self) -> Option<&TransparentProxying> {
        let networking = self.spec.networking.as_ref()?;
        networking.transparent_proxying.as_ref()
    }

    /// Whether applications beside it reach services by virtual addresses.
    pub(crate) fn has_names(&self) -> bool {
        self.spec.networking.as_ref().is_some_and(has_names)
    }

    /// The services that it may reach by virtual addresses; none: all of them.
    pub(crate) fn reachable(&self) -> Option<&[String]> {
        if !self.has_names() {
            return Some(&[]);
        }
        let reachable = &self.redirection()?.reachable_services;
        (!reachable.is_empty()).then_some(reachable)
    }

    /// Home of the proxy. Its inbounds lead to the application beside it, and so not back.
    pub fn home(&self) -> LocalAddresses {
        let networking = self.spec.networking.as_ref();
        let outbounds = self.outbounds().iter().filter_map(|outbound| {
            let address = Some(outbound.address.as_str()).filter(|address| !address.is_empty());
            Some((address_of(address.unwrap_or("127.0.0.1"))?, outbound.port))
        });
        LocalAddresses {
            loopback: networking.is_some_and(|networking| is_loopback(&networking.address)),
            places: outbounds
                .chain(networking.and_then(|networking| admin(admin_port(networking))))
                .collect(),
        }
    }

    /// Whether it is at an IPv6 address.
    pub(crate) fn is_ipv6(&self) -> bool {
        let networking = self.spec.networking.as_ref();
        networking.is_some_and(|networking| networking.address.contains(':'))
    }
}

/// The service that tags name, and the mesh that it is looked for in if that is said.
pub(crate) fn named(tags: &Tags) -> Option<(&str, Option<&str>)> {
    let mesh = tags.get(tags::MESH).map(String::as_str);
    Some((tags.get(tags::SERVICE)?.as_str(), mesh))
}

/// An inbound of a Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedInbound {
    pub(crate) service: Arc<str>,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) ready: bool,
    pub(crate) protocol: Option<Protocol>,
}

/// A [`SidecarProxy`] as the index keeps it: few of them are read at a time, and decoded it takes ten times as much. The bytes are those
/// that the store has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PackedSidecar {
    spec: Bytes,
    /// Whether anything leads from it to services.
    pub(crate) is_client: bool,
    /// Whether applications beside it reach services by virtual addresses.
    pub(crate) has_names: bool,
}

impl PackedSidecar {
    /// The proxy, whose key this is.
    pub(crate) fn unpack(&self, id: ProxyId) -> SidecarProxy {
        SidecarProxy {
            id,
            // It could be read when it was packed.
            spec: DataplaneSpec::decode(self.spec.clone()).unwrap_or_default(),
        }
    }
}

/// A Dataplane, as the index keeps it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IndexedDataplane {
    pub(crate) name: Arc<str>,
    /// Set when it is a builtin gateway.
    pub(crate) gateway: Option<Arc<GatewayProxy>>,
    /// Set when it is not.
    pub(crate) sidecar: Option<PackedSidecar>,
    /// In order of the document; those without a service, and those that are ignored, are left out.
    pub(crate) inbounds: Box<[IndexedInbound]>,
}

impl IndexedDataplane {
    /// # Errors
    /// When the bytes are not a Dataplane.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::Dataplane>()?;
        let networking = spec.networking.unwrap_or_default();
        let id = ProxyId {
            mesh: resource.key.mesh.clone(),
            name: resource.key.name.clone(),
        };
        let name: Arc<str> = Arc::from(resource.key.name.as_str());
        let gateway = networking
            .gateway
            .as_ref()
            .filter(|one| is_builtin(one))
            .map(|one| {
                Arc::new(GatewayProxy {
                    id,
                    address: networking.address.clone(),
                    tags: one.tags.clone(),
                    admin_port: admin_port(&networking),
                })
            });
        let has_names = has_names(&networking);
        let sidecar = gateway.is_none().then(|| PackedSidecar {
            spec: resource.spec.clone(),
            is_client: has_names || !networking.outbound.is_empty(),
            has_names,
        });
        let Networking {
            address,
            advertised_address,
            inbound,
            ..
        } = networking;
        let inbounds = inbound.into_iter().filter_map(|inbound| {
            IndexedInbound::of(&name, (&address, &advertised_address), inbound)
        });
        Ok(Self {
            inbounds: inbounds.collect(),
            name,
            gateway,
            sidecar,
        })
    }
}

fn has_names(networking: &Networking) -> bool {
    let redirection = networking.transparent_proxying.as_ref();
    redirection.is_some_and(|redirection| redirection.redirect_port_outbound != 0)
}

fn is_builtin(gateway: &Gateway) -> bool {
    gateway.r#type == GatewayType::Builtin as i32
}

impl IndexedInbound {
    /// An inbound of a Dataplane with this address, and this one for others; none when nobody is to know of it.
    fn of(
        dataplane: &Arc<str>,
        (own, advertised): (&String, &String),
        inbound: InboundSpec,
    ) -> Option<Self> {
        if inbound.state() == State::Ignored {
            return None;
        }
        let service = inbound.tags.get(tags::SERVICE)?;
        let addresses = [advertised, &inbound.address, own];
        let given = addresses.into_iter().find(|address| !address.is_empty());
        let address = given.unwrap_or(own);
        let protocol = inbound
            .tags
            .get(tags::PROTOCOL)
            .unwrap_or(&inbound.protocol);
        Some(Self {
            service: Arc::from(service.as_str()),
            ready: is_ready(&inbound),
            protocol: Protocol::parse(protocol),
            endpoint: Arc::new(Endpoint {
                address: address.clone(),
                port: inbound.port,
                tags: (&inbound.tags).into(),
                dataplane: dataplane.clone(),
            }),
        })
    }
}

/// Whether an inbound is in use: its health absent or ready, and the later field `state` not saying otherwise.
pub fn is_ready(inbound: &InboundSpec) -> bool {
    inbound.state == State::Ready as i32
        && inbound.health.as_ref().is_none_or(|health| health.ready)
}
