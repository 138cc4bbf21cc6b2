//! The table of MeshServices and MeshMultiZoneServices, and what instances this zone has of them.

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
    /// Puts one in, or takes it out.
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

    /// Every port of which this zone may have instances.
    pub(super) fn offered(&self, tables: &Tables) -> Vec<ExportedPort> {
        let own = |multi_zone| {
            let all = self.by_key.iter();
            all.filter(move |(key, service)| {
                IndexedMeshService::is_multi_zone(key) == Some(multi_zone)
                    && (multi_zone || service.is_own)
            })
        };
        let mut offered = Vec::new();
        for (_, service) in own(false) {
            for port in &service.spec.ports {
                let endpoints = instances(service, port.port, tables);
                offered.push(of_port(service, false, (port.port, port.name()), endpoints));
            }
        }
        for (_, service) in own(true) {
            let wanted = service.spec.selector.mesh_service.as_ref();
            let wanted = wanted.map(|wanted| &wanted.match_labels);
            let members = own(false).filter(|(_, member)| {
                // No labels select nothing.
                wanted.is_some_and(|wanted| {
                    !wanted.is_empty() && match_rank(wanted, &member.labels).is_some()
                })
            });
            let members: Vec<_> = members.map(|(_, member)| member).collect();
            for port in &service.spec.ports {
                let members = members.iter();
                let endpoints = members.flat_map(|member| instances(member, port.port, tables));
                let endpoints = endpoints.collect();
                offered.push(of_port(service, true, (port.port, port.name()), endpoints));
            }
        }
        offered
    }
}

/// The instances behind a port of a MeshService.
fn instances(service: &IndexedMeshService, port: u32, tables: &Tables) -> BTreeSet<Arc<Endpoint>> {
    let selector = &service.spec.selector;
    let mut ports = service.spec.ports.iter();
    let target = ports
        .find(|one| one.port == port)
        .and_then(|one| one.target());
    let named = selector.dataplane_tags.get(SERVICE);
    let services: Vec<_> = match named {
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
    let selected = endpoints.filter(|one| Some(one.port) == target && selects(one));
    selected.cloned().collect()
}

fn of_port(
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
