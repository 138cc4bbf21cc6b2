//! Joins a Service with its EndpointSlices and with the sidecars of their pods.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::Value;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{
    BackendEndpoint, BackendPort, BackendService, EndpointConditions,
};

use super::references::items;

/// Label with which a slice names its Service.
pub(super) const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// Returns the ports of a Service, without endpoints.
pub(super) fn service_ports(service: Service) -> BackendService {
    let spec = service.spec.unwrap_or_default();
    let ports = spec.ports.into_iter().flatten().map(|port| BackendPort {
        name: port.name.unwrap_or_default(),
        port: port.port.unsigned_abs(),
        protocol: port.protocol.filter(|protocol| protocol != "TCP"),
        app_protocol: port.app_protocol,
        endpoints: Vec::new(),
    });
    let is_alias = spec.type_.as_deref() == Some("ExternalName");
    BackendService {
        external_name: is_alias.then(|| spec.external_name.unwrap_or_default()),
        ports: Box::<[_]>::from_iter(ports).into(),
        ..BackendService::default()
    }
    .with_preferences(
        spec.session_affinity,
        spec.traffic_distribution,
        &service.metadata.annotations.unwrap_or_default(),
    )
}

/// The ports of an EndpointSlice, and its endpoints that can get traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SliceEndpoints {
    /// Name of the Service.
    pub(super) service: String,
    /// Name and number of each port.
    ports: Box<[(String, u16)]>,
    /// Each address, and whether it is terminating.
    addresses: Box<[(IpAddr, bool)]>,
}

impl SliceEndpoints {
    pub(super) fn new(slice: EndpointSlice) -> Self {
        let mut labels = slice.metadata.labels.unwrap_or_default();
        let ports = slice.ports.into_iter().flatten().filter_map(|port| {
            let number = u16::try_from(port.port?).ok()?;
            Some((port.name.unwrap_or_default(), number))
        });
        let addresses = slice
            .endpoints
            .into_iter()
            .flatten()
            .filter_map(|endpoint| {
                let conditions = endpoint.conditions.unwrap_or_default();
                EndpointConditions {
                    ready: conditions.ready,
                    serving: conditions.serving,
                    terminating: conditions.terminating,
                }
                .serving_address(&endpoint.addresses)
            });
        Self {
            service: labels.remove(SERVICE_LABEL).unwrap_or_default(),
            ports: ports.collect(),
            addresses: addresses.collect(),
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().map(|(address, _)| *address)
    }

    /// Returns the endpoints of the port with this name, and whether each is terminating.
    fn endpoints(&self, name: &str) -> impl Iterator<Item = (SocketAddr, bool)> {
        let ports = self.ports.iter().filter(move |port| port.0 == name);
        ports.flat_map(|&(_, port)| {
            self.addresses
                .iter()
                .map(move |&(ip, is_terminating)| (SocketAddr::new(ip, port), is_terminating))
        })
    }
}

/// Returns the addresses of the inbounds of a Dataplane in Universal format.
pub(super) fn inbounds(dataplane: &Value) -> Vec<SocketAddr> {
    let networking = &dataplane["networking"];
    let addresses = items(&networking["inbound"]).filter_map(|inbound| {
        let address = inbound["address"]
            .as_str()
            .or_else(|| networking["address"].as_str())?;
        let port = u16::try_from(inbound["port"].as_u64()?).ok()?;
        Some(SocketAddr::new(address.parse().ok()?, port))
    });
    addresses.collect()
}

/// The addresses at which the zone's sidecars accept traffic.
#[derive(Default)]
pub(super) struct SidecarInbounds {
    by_dataplane: BTreeMap<ResourceKey, Vec<SocketAddr>>,
    /// An address has several Dataplanes while a new pod reuses it. The last one is the newest.
    by_address: BTreeMap<SocketAddr, Vec<ResourceKey>>,
}

impl SidecarInbounds {
    pub(super) fn dataplanes(&self) -> impl Iterator<Item = &ResourceKey> {
        self.by_dataplane.keys()
    }

    /// Replaces the inbounds of a Dataplane, and returns the IP addresses that this affects.
    pub(super) fn set(&mut self, dataplane: &ResourceKey, new: Vec<SocketAddr>) -> Vec<IpAddr> {
        let old = self.by_dataplane.remove(dataplane).unwrap_or_default();
        for address in old.iter().filter(|address| !new.contains(address)) {
            let owners = self.by_address.entry(*address).or_default();
            owners.retain(|owner| owner != dataplane);
            if owners.is_empty() {
                self.by_address.remove(address);
            }
        }
        for address in new.iter().filter(|address| !old.contains(address)) {
            self.by_address
                .entry(*address)
                .or_default()
                .push(dataplane.clone());
        }
        let affected = if old == new {
            Vec::new()
        } else {
            old.iter().chain(&new).map(SocketAddr::ip).collect()
        };
        if !new.is_empty() {
            self.by_dataplane.insert(dataplane.clone(), new);
        }
        affected
    }

    fn mesh_at(&self, address: SocketAddr) -> Option<String> {
        Some(self.by_address.get(&address)?.last()?.mesh.clone())
    }
}

/// Returns `service` with the endpoints that `slices` list under the name of each port.
pub(super) fn with_endpoints(
    service: &BackendService,
    slices: &[&SliceEndpoints],
    sidecars: &SidecarInbounds,
) -> BackendService {
    let mut service = service.clone();
    for port in &mut service.ports {
        let is_tcp = port.protocol.is_none();
        let endpoints = slices
            .iter()
            .flat_map(|slice| slice.endpoints(&port.name))
            .map(|(address, is_terminating)| BackendEndpoint {
                address: address.ip(),
                port: address.port().into(),
                is_terminating,
                mesh: if is_tcp {
                    sidecars.mesh_at(address)
                } else {
                    None
                },
            })
            .collect();
        port.set_endpoints(endpoints);
    }
    service
}
