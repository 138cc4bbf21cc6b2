//! Joins a Service with its EndpointSlices and with the sidecars of their pods.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::{self as discovery, EndpointSlice};
use serde_json::Value;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{
    BackendEndpoint, BackendPort, BackendService, EndpointConditions, EndpointHints,
};

use super::references::items;
use crate::cluster::{FIELD_MANAGER, MANAGED_BY_LABEL};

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
    .with_affinity(spec.session_affinity)
}

/// The ports of an EndpointSlice, and its endpoints that can get traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SliceEndpoints {
    /// Name of the Service.
    pub(super) service: String,
    /// Name and number of each port.
    ports: Box<[(String, u16)]>,
    /// They have no port and no mesh yet.
    endpoints: Box<[BackendEndpoint]>,
    /// If the Service is that of a gateway, the node and the availability zone of each pod, ready or not.
    pub(super) gateway_nodes: Box<[(String, String)]>,
}

impl SliceEndpoints {
    pub(super) fn new(slice: EndpointSlice) -> Self {
        let mut labels = slice.metadata.labels.unwrap_or_default();
        let ports = slice.ports.into_iter().flatten().filter_map(|port| {
            let number = u16::try_from(port.port?).ok()?;
            Some((port.name.unwrap_or_default(), number))
        });
        // A slice has the labels of its Service.
        let is_of_gateway = labels
            .get(MANAGED_BY_LABEL)
            .is_some_and(|manager| manager == FIELD_MANAGER);
        let mut endpoints = Vec::new();
        let mut gateway_nodes = Vec::new();
        for endpoint in slice.endpoints.into_iter().flatten() {
            if is_of_gateway {
                gateway_nodes.extend(endpoint.node_name.zip(endpoint.zone));
            }
            let conditions = endpoint.conditions.unwrap_or_default();
            let conditions = EndpointConditions {
                ready: conditions.ready,
                serving: conditions.serving,
                terminating: conditions.terminating,
            };
            if let Some((address, is_terminating)) = conditions.serving_address(&endpoint.addresses)
            {
                endpoints.push(BackendEndpoint {
                    address,
                    port: 0,
                    is_terminating,
                    mesh: None,
                    hints: endpoint.hints.map(hints),
                });
            }
        }
        Self {
            service: labels.remove(SERVICE_LABEL).unwrap_or_default(),
            ports: ports.collect(),
            endpoints: endpoints.into(),
            gateway_nodes: gateway_nodes.into(),
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.endpoints.iter().map(|endpoint| endpoint.address)
    }

    pub(super) fn has_zone_hints(&self) -> bool {
        let mut hints = self
            .endpoints
            .iter()
            .filter_map(|endpoint| endpoint.hints.as_ref());
        hints.any(|hints| !hints.for_zones.is_empty())
    }
}

fn hints(hints: discovery::EndpointHints) -> Box<EndpointHints> {
    let zones = hints.for_zones.into_iter().flatten();
    let nodes = hints.for_nodes.into_iter().flatten();
    Box::new(EndpointHints {
        for_zones: zones.map(|zone| zone.name).collect(),
        for_nodes: nodes.map(|node| node.name).collect(),
    })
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
        let mut endpoints = Vec::new();
        for slice in slices {
            let Some(&(_, number)) = slice.ports.iter().find(|(name, _)| *name == port.name) else {
                continue;
            };
            for endpoint in &slice.endpoints {
                let address = SocketAddr::new(endpoint.address, number);
                endpoints.push(BackendEndpoint {
                    port: number.into(),
                    mesh: if is_tcp {
                        sidecars.mesh_at(address)
                    } else {
                        None
                    },
                    ..endpoint.clone()
                });
            }
        }
        port.set_endpoints(endpoints);
    }
    service
}
