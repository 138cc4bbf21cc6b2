//! Decoded Dataplanes: builtin gateways, sidecars and their inbounds.

use std::collections::BTreeSet;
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
use torii_resource::kinds::{self, PodInboundRole};
use torii_resource::meta::label;
use torii_resource::tags::{self, Tags};
use torii_resource::targetref::{Attachment, ResourceIdentity};
use torii_resource::{CompactMap, Resource};

use crate::model::address::{AddressClaim, pod_claims};
use crate::model::{Endpoint, LocalAddresses, ProxyConnection, ProxyId, parse_ip};
use crate::protocol::Protocol;

/// The Dataplane of a builtin gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayProxy {
    /// Key of the Dataplane.
    pub id: ProxyId,
    /// `networking.address`, which the listeners bind to.
    pub address: String,
    /// `networking.advertisedAddress`, if it is an IP address.
    pub advertised_address: Option<IpAddr>,
    /// `networking.gateway.tags`.
    pub tags: Tags,
    /// The Kubernetes namespace of the pod, if any.
    pub namespace: Option<String>,
    /// Whether it runs in a cluster. The service of a Gateway has a namespace wherever its proxies run.
    pub is_pod: bool,
    /// The `kuma.io/workload` label, if any.
    pub workload: Option<String>,
    /// Port of Envoy's admin interface on 127.0.0.1, or 0 if it is disabled.
    pub admin_port: u32,
    pub(crate) connection: ProxyConnection,
}

impl GatewayProxy {
    /// Returns the `kuma.io/service` tag, or an empty string if it is missing.
    pub fn service(&self) -> &str {
        self.tags.get(tags::SERVICE).map_or("", String::as_str)
    }

    /// Returns whether the proxy has an IPv6 address.
    pub fn is_ipv6(&self) -> bool {
        self.address.contains(':')
    }

    /// Returns whether the proxy has a loopback address, which implies a single-host deployment.
    pub(crate) fn is_loopback(&self) -> bool {
        is_loopback(&self.address)
    }

    /// Returns the addresses that the proxy listens on, given the listener ports of its
    /// MeshGateway.
    pub fn local_addresses(&self, ports: impl IntoIterator<Item = u32>) -> LocalAddresses {
        let ip = parse_ip(&self.address);
        let listeners = ports.into_iter().filter_map(|port| Some((ip?, port)));
        LocalAddresses {
            loopback: self.is_loopback(),
            listeners: listeners.chain(admin_endpoint(self.admin_port)).collect(),
        }
    }
}

fn is_loopback(address: &str) -> bool {
    parse_ip(address).is_some_and(|ip| ip.is_loopback())
}

/// Returns the address of the admin interface on `port`, or `None` if `port` is 0.
pub(crate) fn admin_endpoint(port: u32) -> Option<(IpAddr, u32)> {
    (port > 0).then_some((IpAddr::V4(Ipv4Addr::LOCALHOST), port))
}

fn admin_port(networking: &Networking) -> u32 {
    let admin = networking.admin.as_ref();
    admin.map_or(kinds::Dataplane::DEFAULT_ADMIN_PORT, |admin| admin.port)
}

/// A Dataplane that runs next to an application: a service or a delegated gateway.
#[derive(Clone, Debug, PartialEq)]
pub struct SidecarProxy {
    /// Key of the Dataplane.
    pub id: ProxyId,
    /// Display name and labels of the Dataplane.
    pub identity: ResourceIdentity,
    /// Spec of the Dataplane.
    pub spec: DataplaneSpec,
}

impl SidecarProxy {
    /// Returns the tag sets of the inbounds and of the gateway. A selector may match any of them.
    pub fn tag_sets(&self) -> Vec<&Tags> {
        let networking = self.spec.networking.iter();
        let sets = networking.flat_map(|networking| {
            let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
            inbounds.chain(networking.gateway.iter().map(|gateway| &gateway.tags))
        });
        sets.collect()
    }

    /// Returns the parts that targetRef policies select, for a proxy in `zone`.
    pub fn attachments<'a>(&'a self, zone: &'a str) -> Vec<Attachment<'a>> {
        let networking = self.spec.networking.as_ref();
        let all = networking.map(|all| Attachment::of_sidecar(&self.identity, zone, all));
        all.unwrap_or_default()
    }

    /// Returns the outbounds in document order.
    pub fn outbounds(&self) -> &[Outbound] {
        let networking = self.spec.networking.as_ref();
        networking.map_or(&[], |networking| &networking.outbound)
    }

    /// Returns the service of each outbound, with its mesh if one is specified. Does not include
    /// services that are reachable through VIPs.
    pub(crate) fn outbound_services(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.outbounds()
            .iter()
            .filter_map(|outbound| service_and_mesh(&outbound.tags))
    }

    /// Returns the transparent proxy settings, if any.
    pub fn transparent_proxying(&self) -> Option<&TransparentProxying> {
        let networking = self.spec.networking.as_ref()?;
        networking.transparent_proxying.as_ref()
    }

    /// Returns whether the application reaches services through VIPs.
    pub(crate) fn uses_vips(&self) -> bool {
        self.spec.networking.as_ref().is_some_and(uses_vips)
    }

    /// Returns the services that are reachable through VIPs, or `None` if all are.
    pub(crate) fn reachable_services(&self) -> Option<&[String]> {
        if !self.uses_vips() {
            return Some(&[]);
        }
        let reachable_services = &self.transparent_proxying()?.reachable_services;
        (!reachable_services.is_empty()).then_some(reachable_services)
    }

    /// Returns the addresses that the proxy listens on. Inbounds are excluded, because they forward
    /// to the application and cannot cause a loop.
    pub fn local_addresses(&self) -> LocalAddresses {
        let networking = self.spec.networking.as_ref();
        let outbounds = self.outbounds().iter().filter_map(|outbound| {
            let address = Some(outbound.address.as_str()).filter(|address| !address.is_empty());
            Some((parse_ip(address.unwrap_or("127.0.0.1"))?, outbound.port))
        });
        LocalAddresses {
            loopback: networking.is_some_and(|networking| is_loopback(&networking.address)),
            listeners: outbounds
                .chain(networking.and_then(|networking| admin_endpoint(admin_port(networking))))
                .collect(),
        }
    }

    /// Returns the IP addresses of the proxy's host or pod.
    pub fn own_ips(&self) -> BTreeSet<IpAddr> {
        let addresses = self.spec.networking.iter().flat_map(|networking| {
            let inbounds = networking.inbound.iter().map(|inbound| &inbound.address);
            inbounds.chain([&networking.address])
        });
        addresses.filter_map(|text| text.parse().ok()).collect()
    }

    /// Returns whether the proxy has an IPv6 address.
    pub(crate) fn is_ipv6(&self) -> bool {
        let networking = self.spec.networking.as_ref();
        networking.is_some_and(|networking| networking.address.contains(':'))
    }
}

/// Returns the service tag and, if present, the mesh tag.
pub(crate) fn service_and_mesh(tags: &Tags) -> Option<(&str, Option<&str>)> {
    let mesh = tags.get(tags::MESH).map(String::as_str);
    Some((tags.get(tags::SERVICE)?.as_str(), mesh))
}

/// An inbound of a Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedInbound {
    pub(crate) service: Arc<str>,
    /// The name that a MeshService's `targetPort` can refer to. May be empty.
    pub(crate) name: Box<str>,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) ready: bool,
    pub(crate) protocol: Option<Protocol>,
}

/// An encoded [`SidecarProxy`]. The decoded form is ten times larger, and only a few are needed at
/// a time. The bytes are shared with the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PackedSidecar {
    spec: Bytes,
    pub(crate) labels: CompactMap,
    /// Whether the proxy has outbounds or uses VIPs.
    pub(crate) is_client: bool,
    /// Whether the application reaches services through VIPs.
    pub(crate) uses_vips: bool,
    /// Whether an outbound has a `backendRef`, or the proxy has `reachableBackends`.
    pub(crate) has_backend_refs: bool,
}

impl PackedSidecar {
    /// Decodes the proxy and gives it the id `id`.
    pub(crate) fn unpack(&self, id: ProxyId) -> SidecarProxy {
        let name = self.labels.get(label::DISPLAY_NAME).unwrap_or(&id.name);
        SidecarProxy {
            identity: ResourceIdentity {
                name: name.to_owned(),
                labels: self.labels.clone(),
            },
            id,
            // The spec was decoded successfully before it was packed.
            spec: DataplaneSpec::decode(self.spec.clone()).unwrap_or_default(),
        }
    }
}

/// A Dataplane as stored in the index.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IndexedDataplane {
    pub(crate) name: Arc<str>,
    /// Set for a builtin gateway.
    pub(crate) gateway: Option<Arc<GatewayProxy>>,
    /// Set for any other proxy.
    pub(crate) sidecar: Option<PackedSidecar>,
    /// The inbounds that are endpoints of a service, in document order.
    pub(crate) inbounds: Box<[IndexedInbound]>,
    /// The addresses and ports of its pod.
    pub(crate) pod_claims: Box<[AddressClaim]>,
}

impl IndexedDataplane {
    /// Decodes a Dataplane.
    ///
    /// # Errors
    /// Fails if the spec is not a valid Dataplane.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::Dataplane>()?;
        let networking = spec.networking.unwrap_or_default();
        let id = ProxyId {
            mesh: resource.key.mesh.clone(),
            name: resource.key.name.clone(),
        };
        let name: Arc<str> = Arc::from(resource.key.name.as_str());
        let connection = ProxyConnection::of(&resource.labels);
        let gateway = networking
            .gateway
            .as_ref()
            .filter(|builtin| is_builtin(builtin))
            .map(|builtin| {
                Arc::new(GatewayProxy {
                    id,
                    address: networking.address.clone(),
                    tags: builtin.tags.clone(),
                    // A proxy's token binds its service, but not its labels.
                    namespace: builtin
                        .tags
                        .get(tags::SERVICE)
                        .and_then(|service| tags::service_namespace(service))
                        .or_else(|| resource.label(label::NAMESPACE))
                        .map(str::to_owned),
                    advertised_address: networking.advertised_address.parse().ok(),
                    is_pod: resource.label(label::CLUSTER).is_some(),
                    workload: resource.label(label::WORKLOAD).map(str::to_owned),
                    admin_port: admin_port(&networking),
                    connection,
                })
            });
        let uses_vips = uses_vips(&networking);
        let sidecar = gateway.is_none().then(|| PackedSidecar {
            spec: resource.spec.clone(),
            labels: resource.labels.clone(),
            is_client: uses_vips || !networking.outbound.is_empty(),
            uses_vips,
            has_backend_refs: has_backend_refs(&networking),
        });
        let pod_claims = pod_claims(&name, &networking);
        let Networking {
            address,
            advertised_address,
            inbound,
            ..
        } = networking;
        let inbounds = inbound.into_iter().filter_map(|inbound| {
            IndexedInbound::from_spec(&name, &address, &advertised_address, connection, inbound)
        });
        Ok(Self {
            inbounds: inbounds.collect(),
            pod_claims,
            name,
            gateway,
            sidecar,
        })
    }
}

fn uses_vips(networking: &Networking) -> bool {
    let transparent_proxying = networking.transparent_proxying.as_ref();
    transparent_proxying
        .is_some_and(|transparent_proxying| transparent_proxying.redirect_port_outbound != 0)
}

fn has_backend_refs(networking: &Networking) -> bool {
    let mut outbounds = networking.outbound.iter();
    let mut redirection = networking.transparent_proxying.iter();
    outbounds.any(|outbound| outbound.backend_ref.is_some())
        || redirection.any(|settings| settings.reachable_backends.is_some())
}

fn is_builtin(gateway: &Gateway) -> bool {
    gateway.r#type == GatewayType::Builtin as i32
}

impl IndexedInbound {
    /// Converts an inbound, given the Dataplane's address and advertised address. Returns `None` if
    /// the inbound is not an endpoint of a service.
    fn from_spec(
        dataplane: &Arc<str>,
        dataplane_address: &String,
        advertised: &String,
        connection: ProxyConnection,
        inbound: InboundSpec,
    ) -> Option<Self> {
        if inbound.state() == State::Ignored || !PodInboundRole::is_load_balanced(&inbound.tags) {
            return None;
        }
        let service = inbound.tags.get(tags::SERVICE)?;
        let addresses = [advertised, &inbound.address, dataplane_address];
        let configured = addresses.into_iter().find(|address| !address.is_empty());
        let address = configured.unwrap_or(dataplane_address);
        let protocol = inbound
            .tags
            .get(tags::PROTOCOL)
            .unwrap_or(&inbound.protocol);
        Some(Self {
            service: Arc::from(service.as_str()),
            name: inbound.name.as_str().into(),
            ready: is_ready(&inbound),
            protocol: Protocol::parse(protocol),
            endpoint: Arc::new(Endpoint {
                address: address.clone(),
                port: inbound.port,
                tags: connection.mark((&inbound.tags).into()),
                dataplane: dataplane.clone(),
            }),
        })
    }
}

/// Returns whether an inbound is ready: `health` is absent or ready, and the newer `state` field is
/// `Ready`.
pub fn is_ready(inbound: &InboundSpec) -> bool {
    inbound.state == State::Ready as i32
        && inbound.health.as_ref().is_none_or(|health| health.ready)
}
