//! The services that the zone exports to other zones, per mesh. Computed only while the zone has an
//! ingress, and recomputed only for meshes that changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::kinds::VirtualOutbound;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags, ZONE, match_rank};
use torii_vip::HostnameSources;

use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::model::{Endpoint, ExportedMesh, ExportedService};

/// The tag subsets that clients may request, by service and without the service tag. The key `*`
/// applies to all services.
pub(super) type RequestedTags = BTreeMap<String, BTreeSet<Tags>>;

/// Returns the tag subsets of `service` that clients may request and for which `exists` returns
/// true. The empty subset is always included and sorts first.
pub(super) fn requested_subsets(
    requested: &RequestedTags,
    service: &str,
    exists: impl Fn(&Tags) -> bool,
) -> BTreeSet<Tags> {
    let by_name = requested
        .get(service)
        .into_iter()
        .flatten()
        .chain(requested.get(ANY).into_iter().flatten());
    let existing = by_name.filter(|tags| exists(tags)).cloned();
    existing.chain([Tags::new()]).collect()
}

/// The exported services of all meshes.
#[derive(Clone, Debug, Default)]
pub(super) struct AvailableServices {
    by_mesh: BTreeMap<String, Arc<ExportedMesh>>,
    stale: BTreeSet<String>,
}

impl AvailableServices {
    /// Marks a mesh for recomputation.
    pub(super) fn invalidate(&mut self, mesh: &str) {
        if self.by_mesh.contains_key(mesh) {
            self.stale.insert(mesh.to_owned());
        }
    }

    /// Recomputes new and stale meshes. Returns whether anything changed.
    pub(super) fn refresh(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> bool {
        let previous_len = self.by_mesh.len();
        self.by_mesh.retain(|mesh, _| meshes.contains_key(mesh));
        let mut changed = self.by_mesh.len() != previous_len;
        let stale = std::mem::take(&mut self.stale);
        for (name, mesh) in meshes {
            let before = self.by_mesh.get(name);
            if before.is_some() && !stale.contains(name) {
                continue;
            }
            let exported = mesh.export(context);
            if before.is_none_or(|before| **before != exported) {
                self.by_mesh.insert(name.clone(), Arc::new(exported));
                changed = true;
            }
        }
        changed
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<ExportedMesh>> {
        self.by_mesh.values()
    }

    pub(super) fn to_advertised(&self) -> Vec<AvailableService> {
        self.by_mesh
            .values()
            .flat_map(|mesh| mesh.available_services())
            .collect()
    }
}

impl MeshIndex {
    /// Computes the services that this mesh exports from the zone.
    fn export(&self, context: &CrossMeshContext) -> ExportedMesh {
        let tables = self.tables();
        let requested = self.requested_tags(context);
        let mut external_tags: BTreeMap<Arc<str>, Vec<Tags>> = BTreeMap::new();
        let pinned = tables.externals.iter().filter(|external| {
            let zone = external.tags.get(ZONE);
            tables.settings().uses_zone_egress() && zone.is_some_and(|zone| *zone == *context.zone)
        });
        for external in pinned {
            let tags = Tags::from(&external.tags);
            external_tags
                .entry(external.service.clone())
                .or_default()
                .push(tags);
        }
        let names: BTreeSet<&Arc<str>> = tables.services.names().collect();
        let cross_mesh: BTreeSet<Arc<str>> = self.cross_mesh_services().map(Arc::from).collect();
        let names: BTreeSet<_> = names
            .into_iter()
            .chain(&cross_mesh)
            .chain(external_tags.keys())
            .collect();
        let services = names.into_iter().map(|name| {
            let gateways = if cross_mesh.contains(name) {
                self.cross_mesh_gateways(name).endpoints
            } else {
                Vec::new()
            };
            let exists = |tags: &Tags| {
                tables.services.has_matching(name, tags)
                    || gateways
                        .iter()
                        .any(|gateway: &Arc<Endpoint>| match_rank(tags, &gateway.tags).is_some())
                    || external_tags.get(name).is_some_and(|all| {
                        all.iter()
                            .any(|candidate| match_rank(tags, candidate).is_some())
                    })
            };
            ExportedService {
                name: name.clone(),
                internal: tables.services.get(name).cloned(),
                subsets: requested_subsets(&requested, name, exists),
                external: external_tags.get(name).cloned().unwrap_or_default(),
                gateways,
            }
        });
        ExportedMesh {
            name: tables.mesh.clone(),
            mtls: self.has_mtls(),
            services: services.collect(),
            advertises_tags: tables.settings().services_mode() != Mode::Exclusive,
            backends: tables
                .mesh_services
                .backends()
                .values()
                .filter(|backend| backend.local.is_some())
                .cloned()
                .collect(),
        }
    }

    /// Returns the tag subsets that clients in any zone may request, by service. The tags are part
    /// of the client's SNI, so an ingress must know every subset (mesh-traffic §4.3).
    pub(super) fn requested_tags(&self, context: &CrossMeshContext) -> RequestedTags {
        let tables = self.tables();
        let mut sources = HostnameSources::default();
        for gateway in tables.gateways.iter() {
            let listeners = gateway.listeners.iter().map(|listener| &**listener);
            sources.add_gateway(
                &tables.mesh,
                &gateway.key.name,
                &gateway.generated_names,
                &gateway.tags,
                gateway.selectors.first(),
                listeners,
            );
        }
        let mut virtual_outbounds = tables.policies.of_kind::<VirtualOutbound>().peekable();
        if virtual_outbounds.peek().is_some() {
            for (tags, port) in tables.services.instances() {
                sources.add_instance(&tables.mesh, &tags.into(), port);
            }
            let remotes = context
                .ingress_routes
                .remotes
                .get(&*tables.mesh)
                .into_iter();
            for remote in remotes
                .flat_map(OrdMap::values)
                .flat_map(|candidate| &candidate.remotes)
            {
                sources.add_remote_service(&tables.mesh, &(&remote.tags).into());
            }
            virtual_outbounds.for_each(|policy| sources.add_virtual_outbound(policy));
        }
        let names = sources.hostname_table(&tables.mesh);
        let by_name = names
            .names()
            .values()
            .flat_map(|hostname| hostname.ports.values())
            .map(|target| &*target.tags);
        let by_route = tables.routes.iter().flat_map(|route| route.destinations());
        let by_policy: Vec<Tags> = tables
            .target_refs
            .effective()
            .iter()
            .flat_map(|route| {
                let subsets = route
                    .backends
                    .iter()
                    .filter(|backend| !backend.target.tags.is_empty());
                subsets.flat_map(|backend| {
                    tables
                        .catalog
                        .resolve(backend, &route.identity, &tables.zone)
                })
            })
            .collect();
        let by_route = by_route.chain(&by_policy);
        let mut requested = RequestedTags::new();
        for tags in by_name.chain(by_route).chain(self.route_destinations()) {
            let Some(service) = tags.get(SERVICE) else {
                continue;
            };
            let others: Tags = tags
                .iter()
                .filter(|(key, value)| !matches!(key.as_str(), SERVICE | MESH) && *value != ANY)
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            if !others.is_empty() {
                requested.entry(service.clone()).or_default().insert(others);
            }
        }
        requested
    }
}
