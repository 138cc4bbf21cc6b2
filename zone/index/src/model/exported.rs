//! The services that a zone exports to other zones through its ingress (mesh-traffic §4.2, §4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::tags::{MESH, Tags};

use crate::model::{Endpoint, Service, ServiceBackend};

/// The services that one mesh exports from this zone.
#[derive(Clone, Debug, PartialEq)]
pub struct ExportedMesh {
    /// Name of the mesh.
    pub name: Arc<str>,
    /// Whether mTLS is enabled. Cross-zone traffic requires it.
    pub mtls: bool,
    /// Services sorted by name.
    pub services: Vec<ExportedService>,
    /// Whether other zones may address the instances by their service tags.
    pub(crate) advertises_tags: bool,
    /// The ports of this zone's MeshServices and of all MeshMultiZoneServices, sorted by their
    /// generated names.
    pub backends: Vec<Arc<ServiceBackend>>,
}

/// A service that this zone exports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedService {
    /// Name of the service.
    pub name: Arc<str>,
    /// The instances with sidecars, or `None` if the service has none.
    pub internal: Option<Arc<Service>>,
    /// The service's cross-mesh gateways.
    pub gateways: Vec<Arc<Endpoint>>,
    /// Tags of the service's ExternalServices that are reachable only through this zone's egresses.
    pub external: Vec<Tags>,
    /// The tag subsets that clients may request, without the service tag. The empty subset, which
    /// matches all instances, is first.
    pub subsets: BTreeSet<Tags>,
}

impl ExportedService {
    /// Returns the ready endpoints.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoint>> {
        let internal = self.internal.iter().flat_map(|service| &service.endpoints);
        internal.chain(&self.gateways)
    }
}

impl ExportedMesh {
    /// Returns the `availableServices` entries, which count instances by tag set. Cross-mesh
    /// gateways are marked with the mesh tag.
    pub(crate) fn available_services(&self) -> impl Iterator<Item = AvailableService> {
        self.services.iter().flat_map(|service| {
            let mut counts: BTreeMap<Tags, u32> = BTreeMap::new();
            if self.advertises_tags
                && let Some(internal) = &service.internal
            {
                for endpoint in &internal.endpoints {
                    *counts.entry(Tags::from(&endpoint.tags)).or_default() += 1;
                }
            }
            for endpoint in &service.gateways {
                let mut tags = Tags::from(&endpoint.tags);
                tags.insert(MESH.to_owned(), self.name.as_ref().to_owned());
                *counts.entry(tags).or_default() += 1;
            }
            let internal = counts.into_iter().map(|(tags, count)| (tags, count, false));
            let advertised = if self.advertises_tags {
                &service.external[..]
            } else {
                &[]
            };
            let external = advertised.iter().map(|tags| (tags.clone(), 1, true));
            let all = internal.chain(external);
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
