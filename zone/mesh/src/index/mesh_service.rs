//! The table of MeshServices and MeshMultiZoneServices, and their endpoints in this zone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::tags::{SERVICE, match_rank};
use torii_resource::{Resource, ResourceKey};

use crate::index::tables::Tables;
use crate::model::{Endpoint, ExportedPort, IndexedMeshService};

/// MeshServices and MeshMultiZoneServices of one mesh.
#[derive(Debug, Default)]
pub(super) struct MeshServices {
    by_key: BTreeMap<ResourceKey, IndexedMeshService>,
}

impl MeshServices {
    /// Adds, replaces or removes a service.
    pub(super) fn put(&mut self, key: &ResourceKey, resource: Option<&Resource>) {
        self.by_key.remove(key);
        if let Some(resource) = resource {
            let service = IndexedMeshService::decode(resource);
            self.by_key.insert(key.clone(), service);
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.by_key.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Returns every port for which this zone may have endpoints.
    pub(super) fn exported_ports(&self, tables: &Tables) -> Vec<ExportedPort> {
        let local_services = |multi_zone| {
            let all = self.by_key.iter();
            all.filter(move |(key, service)| {
                IndexedMeshService::is_multi_zone(key) == Some(multi_zone)
                    && (multi_zone || service.is_local)
            })
        };
        let mut ports = Vec::new();
        for (_, service) in local_services(false) {
            for port in &service.spec.ports {
                let endpoints = port_endpoints(service, port.port, tables);
                ports.push(exported_port(
                    service,
                    false,
                    (port.port, port.name()),
                    endpoints,
                ));
            }
        }
        for (_, service) in local_services(true) {
            let selector = service.spec.selector.mesh_service.as_ref();
            let selector = selector.map(|selector| &selector.match_labels);
            let members = local_services(false).filter(|(_, member)| {
                // An empty label selector matches nothing.
                selector.is_some_and(|selector| {
                    !selector.is_empty() && match_rank(selector, &member.labels).is_some()
                })
            });
            let members: Vec<_> = members.map(|(_, member)| member).collect();
            for port in &service.spec.ports {
                let members = members.iter();
                let endpoints =
                    members.flat_map(|member| port_endpoints(member, port.port, tables));
                let endpoints = endpoints.collect();
                ports.push(exported_port(
                    service,
                    true,
                    (port.port, port.name()),
                    endpoints,
                ));
            }
        }
        ports
    }
}

/// Returns the endpoints of one port of a MeshService.
fn port_endpoints(
    service: &IndexedMeshService,
    port: u32,
    tables: &Tables,
) -> BTreeSet<Arc<Endpoint>> {
    let selector = &service.spec.selector;
    let mut ports = service.spec.ports.iter();
    let target = ports
        .find(|candidate| candidate.port == port)
        .and_then(|candidate| candidate.numeric_target_port());
    let service_name = selector.dataplane_tags.get(SERVICE);
    let services: Vec<_> = match service_name {
        Some(name) => tables.services.get(name).into_iter().collect(),
        None => tables
            .services
            .names()
            .filter_map(|name| tables.services.get(name))
            .collect(),
    };
    let selects = |endpoint: &Endpoint| match &selector.dataplane_ref {
        Some(dataplane) => *dataplane.name == *endpoint.dataplane,
        None => {
            !selector.dataplane_tags.is_empty()
                && match_rank(&selector.dataplane_tags, &endpoint.tags).is_some()
        }
    };
    let endpoints = services.into_iter().flat_map(|service| &service.endpoints);
    let selected =
        endpoints.filter(|candidate| Some(candidate.port) == target && selects(candidate));
    selected.cloned().collect()
}

fn exported_port(
    service: &IndexedMeshService,
    multi_zone: bool,
    (port, port_name): (u32, String),
    endpoints: BTreeSet<Arc<Endpoint>>,
) -> ExportedPort {
    ExportedPort {
        multi_zone,
        name: service.name.clone(),
        namespace: service.namespace.clone(),
        port,
        port_name,
        endpoints: endpoints.into_iter().collect(),
    }
}
