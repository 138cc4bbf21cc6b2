//! Services that the zone offers to others, mesh by mesh. Found only while there is an ingress, and again only for what has
//! changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::kinds::VirtualOutbound;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags, ZONE, match_rank};
use torii_vip::HostnameSources;

use crate::index::mesh::MeshIndex;
use crate::index::tables::CrossMeshContext;
use crate::model::{Endpoint, ExportedMesh, ExportedService};

/// Tags beside the service by which clients ask for instances, by service; `*` is any.
pub(super) type RequestedTags = BTreeMap<String, BTreeSet<Tags>>;

/// The tags by which clients may ask for instances of a service, as far as any exist: no tags first.
pub(super) fn of_service(
    asked: &RequestedTags,
    service: &str,
    exists: impl Fn(&Tags) -> bool,
) -> BTreeSet<Tags> {
    let by_name = asked.get(service).into_iter().flatten();
    let by_name = by_name.chain(asked.get(ANY).into_iter().flatten());
    let some = by_name.filter(|tags| exists(tags)).cloned();
    some.chain([Tags::new()]).collect()
}

/// The offers of all meshes.
#[derive(Debug, Default)]
pub(super) struct AvailableServices {
    by_mesh: BTreeMap<String, Arc<ExportedMesh>>,
    stale: BTreeSet<String>,
}

impl AvailableServices {
    /// Something in a mesh has changed.
    pub(super) fn stale(&mut self, mesh: &str) {
        if self.by_mesh.contains_key(mesh) {
            self.stale.insert(mesh.to_owned());
        }
    }

    /// Finds what is not known; whether anything is another than before.
    pub(super) fn settle(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        around: &CrossMeshContext,
    ) -> bool {
        let known = self.by_mesh.len();
        self.by_mesh.retain(|mesh, _| meshes.contains_key(mesh));
        let mut changed = self.by_mesh.len() != known;
        let stale = std::mem::take(&mut self.stale);
        for (name, mesh) in meshes {
            let before = self.by_mesh.get(name);
            if before.is_some() && !stale.contains(name) {
                continue;
            }
            let offer = mesh.offer(around);
            if before.is_none_or(|before| **before != offer) {
                self.by_mesh.insert(name.clone(), Arc::new(offer));
                changed = true;
            }
        }
        changed
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<ExportedMesh>> {
        self.by_mesh.values()
    }

    pub(super) fn available(&self) -> Vec<AvailableService> {
        let meshes = self.by_mesh.values();
        meshes.flat_map(|mesh| mesh.available()).collect()
    }
}

impl MeshIndex {
    /// Finds the services that this mesh has in the zone for other zones.
    fn offer(&self, around: &CrossMeshContext) -> ExportedMesh {
        let tables = self.tables();
        let asked = self.asked(around);
        let mut outside: BTreeMap<Arc<str>, Vec<Tags>> = BTreeMap::new();
        let pinned = tables.externals.iter().filter(|external| {
            let zone = external.tags.get(ZONE);
            tables.settings().egress() && zone.is_some_and(|zone| *zone == *around.zone)
        });
        for external in pinned {
            let tags = Tags::from(&external.tags);
            outside
                .entry(external.service.clone())
                .or_default()
                .push(tags);
        }
        let names: BTreeSet<&Arc<str>> = tables.services.names().collect();
        let open: BTreeSet<Arc<str>> = self.open_services().map(Arc::from).collect();
        let names = names.into_iter().chain(&open).chain(outside.keys());
        let names: BTreeSet<_> = names.collect();
        let services = names.into_iter().map(|name| {
            let gateways = if open.contains(name) {
                self.open_gateways(name).endpoints
            } else {
                Vec::new()
            };
            let exists = |tags: &Tags| {
                tables.services.has(name, tags)
                    || gateways
                        .iter()
                        .any(|gateway: &Arc<Endpoint>| match_rank(tags, &gateway.tags).is_some())
                    || outside
                        .get(name)
                        .is_some_and(|all| all.iter().any(|one| match_rank(tags, one).is_some()))
            };
            ExportedService {
                name: name.clone(),
                inside: tables.services.get(name).cloned(),
                asked: of_service(&asked, name, exists),
                outside: outside.get(name).cloned().unwrap_or_default(),
                gateways,
            }
        });
        ExportedMesh {
            name: tables.mesh.clone(),
            mtls: self.has_mtls(),
            services: services.collect(),
            ports: tables.declared.offered(tables),
        }
    }

    /// The tags beside the service by which clients of any zone ask for instances, by service: a client's server name has
    /// them, and an ingress must know each (mesh-traffic §4.3).
    pub(super) fn asked(&self, around: &CrossMeshContext) -> RequestedTags {
        let tables = self.tables();
        let mut sources = HostnameSources::default();
        for gateway in tables.gateways.iter() {
            let listeners = gateway.listeners.iter().map(|listener| &**listener);
            let tags = (&gateway.tags, gateway.selectors.first());
            sources.gateway(&tables.mesh, &gateway.key.name, tags, listeners);
        }
        let mut virtual_outbounds = tables.policies.of::<VirtualOutbound>().peekable();
        if virtual_outbounds.peek().is_some() {
            for (tags, port) in tables.services.instances() {
                sources.instance(&tables.mesh, &tags.into(), port);
            }
            let remotes = around.ways.remotes.get(&*tables.mesh).into_iter();
            for remote in remotes
                .flat_map(OrdMap::values)
                .flat_map(|one| &one.remotes)
            {
                sources.elsewhere(&tables.mesh, &(&remote.tags).into());
            }
            virtual_outbounds.for_each(|policy| sources.virtual_outbound(policy));
        }
        let names = sources.directory(&tables.mesh);
        let by_name = names
            .names()
            .values()
            .flat_map(|known| known.ports.values());
        let by_name = by_name.map(|lead| &*lead.tags);
        let by_route = tables.routes.iter().flat_map(|route| route.destinations());
        let mut asked = RequestedTags::new();
        for tags in by_name.chain(by_route).chain(self.split_to()) {
            let Some(service) = tags.get(SERVICE) else {
                continue;
            };
            let others = tags
                .iter()
                .filter(|(key, value)| !matches!(key.as_str(), SERVICE | MESH) && *value != ANY);
            let others: Tags = others
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            if !others.is_empty() {
                asked.entry(service.clone()).or_default().insert(others);
            }
        }
        asked
    }
}
