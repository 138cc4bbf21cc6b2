//! Services that a zone offers to others, as its ingress leads to them (mesh-traffic §4.2, §4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::tags::{MESH, Tags};

use crate::model::{Endpoint, ExportedPort, Service};

/// Services that a mesh has in this zone, for other zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedMesh {
    /// The mesh.
    pub name: Arc<str>,
    /// Whether its proxies prove themselves: without that nobody comes from other zones.
    pub mtls: bool,
    /// In order of name.
    pub services: Vec<ExportedService>,
    /// The same instances as clients in newer zones of Kuma name them.
    pub ports: Vec<ExportedPort>,
}

/// A service of this zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedService {
    /// Name of the service.
    pub name: Arc<str>,
    /// Instances beside their proxies; none when only gateways have the service.
    pub inside: Option<Arc<Service>>,
    /// Gateways of the service that are open to all meshes.
    pub gateways: Vec<Arc<Endpoint>>,
    /// Tags of the ExternalServices of this name that are to be reached from this zone alone: its egresses lead to them.
    pub outside: Vec<Tags>,
    /// Tags beside the service by which clients ask for some of the instances. No tags, all instances, come first.
    pub asked: BTreeSet<Tags>,
}

impl ExportedService {
    /// Endpoints that take connections now.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoint>> {
        let inside = self.inside.iter().flat_map(|service| &service.endpoints);
        inside.chain(&self.gateways)
    }
}

impl ExportedMesh {
    /// Entries that other zones are told of: instances by their tags. Gateways that are open to all meshes say so by the tag of
    /// their mesh.
    pub(crate) fn available(&self) -> impl Iterator<Item = AvailableService> {
        let services = self.services.iter();
        services.flat_map(|service| {
            let mut counts: BTreeMap<Tags, u32> = BTreeMap::new();
            let inside = service.inside.iter().flat_map(|one| &one.endpoints);
            let inside = inside.map(|endpoint| Tags::from(&endpoint.tags));
            let gateways = service.gateways.iter().map(|endpoint| {
                let mut tags = Tags::from(&endpoint.tags);
                tags.insert(MESH.to_owned(), self.name.as_ref().to_owned());
                tags
            });
            for tags in inside.chain(gateways) {
                *counts.entry(tags).or_default() += 1;
            }
            let inside = counts.into_iter().map(|(tags, count)| (tags, count, false));
            let outside = service.outside.iter().map(|tags| (tags.clone(), 1, true));
            let all = inside.chain(outside);
            all.map(|(tags, instances, external_service)| AvailableService {
                tags,
                instances,
                mesh: self.name.as_ref().to_owned(),
                external_service,
            })
            .collect::<Vec<_>>()
        })
    }
}
