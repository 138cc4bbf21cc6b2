//! Destinations of the zone's egresses, for meshes that want it so: services of other zones, and ExternalServices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::tags::{ZONE, match_rank};

use crate::index::available_services::of_service;
use crate::index::mesh::MeshIndex;
use crate::index::tables::{CrossMeshContext, ReferencedNames};
use crate::model::{MeshSettings, PolicySet, ProxyId, SidecarProxy, ZoneProxy};
use crate::view::{
    EgressMesh, EgressService, ExternalServiceView, OutboundView, SidecarView, UpstreamView,
};

impl MeshIndex {
    /// View of this mesh for an egress; none when the mesh wants no egress.
    pub(super) fn egress(
        &self,
        proxy: &ZoneProxy,
        around: &CrossMeshContext,
    ) -> Option<EgressMesh> {
        let tables = self.tables();
        let settings = tables.settings();
        if !settings.egress() {
            return None;
        }
        let mesh = &*settings.name;
        let externals = tables.externals.iter().map(|external| &external.service);
        let elsewhere = [&around.ways.remotes, &around.ways.outside];
        let elsewhere = elsewhere.into_iter().filter_map(|all| all.get(mesh));
        let names = externals.chain(elsewhere.flat_map(OrdMap::keys));
        let names: BTreeSet<Arc<str>> = names.cloned().collect();
        let reach = self.beyond(&names, proxy, around);
        let asked = self.asked(around);
        let services = names.into_iter().filter_map(|name| {
            let remotes = reach.elsewhere.get(&name).map(|one| &one.remotes);
            let externals = reach.externals.get(&name).map(|one| &one.services);
            if remotes.is_none() && externals.is_none() {
                return None;
            }
            let asked = of_service(&asked, &name, |tags| {
                let mut remotes = remotes.into_iter().flatten();
                let mut externals = externals.into_iter().flatten();
                remotes.any(|one| match_rank(tags, &one.tags).is_some())
                    || externals.any(|one| match_rank(tags, &one.tags).is_some())
            });
            Some(EgressService { name, asked })
        });
        Some(EgressMesh {
            has_proxies: self.has_proxies(),
            services: services.collect(),
            own: SidecarView {
                proxy: Arc::new(SidecarProxy {
                    id: ProxyId::egresses_in(mesh),
                    spec: Dataplane::default(),
                }),
                ca: around.cas.get(mesh).cloned(),
                absent: around.absent,
                ranges: around.ranges.clone(),
                client: Some(OutboundView {
                    reach,
                    names: OrdMap::new(),
                    across: BTreeMap::new(),
                    // Those of whoever sends have had their say at his own proxy.
                    policies: PolicySet::default(),
                }),
                mesh: settings,
                policies: tables.policies.clone(),
            },
        })
    }

    /// Reach of an egress: services that are not in this zone, and the straight way there. Instances in other zones come first,
    /// then ExternalServices that may be reached from here, then those that only other zones may reach.
    fn beyond(
        &self,
        names: &BTreeSet<Arc<str>>,
        proxy: &ZoneProxy,
        around: &CrossMeshContext,
    ) -> UpstreamView {
        let tables = self.tables();
        let named = ReferencedNames {
            services: names.iter(),
            secrets: names
                .iter()
                .flat_map(|name| tables.externals.secrets(name).cloned())
                .collect(),
        };
        let place = (proxy.home(), proxy.address.contains(':'));
        let mut reach = tables.reach(named, &[], place, around);
        let mut spec = reach.mesh.spec.clone();
        if let Some(routing) = &mut spec.routing {
            routing.zone_egress = false;
        }
        reach.mesh = Arc::new(MeshSettings {
            name: reach.mesh.name.clone(),
            spec,
        });
        reach.services.clear();
        let externals = std::mem::take(&mut reach.externals).into_iter();
        reach.externals = externals
            .filter(|(name, _)| !reach.elsewhere.contains_key(name))
            .filter_map(|(name, external)| {
                let services = external.services.iter().filter(|one| {
                    let zone = one.tags.get(ZONE);
                    zone.is_none_or(|zone| *zone == *around.zone)
                });
                let services: Vec<_> = services.cloned().collect();
                let external = ExternalServiceView {
                    services,
                    permitted: true,
                };
                (!external.services.is_empty()).then(|| (name, Arc::new(external)))
            })
            .collect();
        if let Some(outside) = around.ways.outside.get(&*tables.mesh) {
            for (name, remotes) in outside {
                if !reach.elsewhere.contains_key(name) && !reach.externals.contains_key(name) {
                    reach.elsewhere.insert(name.clone(), remotes.clone());
                }
            }
        }
        reach
    }
}
