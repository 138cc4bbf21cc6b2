//! Computes the destinations of the zone egresses for meshes that enable zone egress: services in
//! other zones, and ExternalServices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::tags::{ZONE, match_rank};
use torii_resource::targetref::ResourceIdentity;

use crate::index::available_services::requested_subsets;
use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::index::tables::ReferencedNames;
use crate::model::{
    ExternalServiceView, MeshSettings, PolicySet, ProxyId, SidecarProxy, ZoneProxy,
};
use crate::view::{EgressMesh, EgressService, OutboundView, SidecarView, UpstreamView};

impl MeshIndex {
    /// Returns whether the mesh's proxies send traffic to an egress if the zone has one. Sidecars do
    /// that for MeshExternalServices even without `routing.zoneEgress`.
    pub(super) fn may_use_egress(&self) -> bool {
        let tables = self.tables();
        tables.settings().uses_zone_egress()
            || self.has_mtls() && tables.mesh_services.has_externals()
    }

    /// Returns the egress's view of this mesh, or `None` if the mesh does not use zone egress.
    pub(super) fn egress_view(
        &self,
        proxy: &ZoneProxy,
        context: &CrossMeshContext,
    ) -> Option<EgressMesh> {
        let tables = self.tables();
        let settings = tables.settings();
        if !self.may_use_egress() {
            return None;
        }
        let mesh = &*settings.name;
        let externals = tables.externals.iter().map(|external| &external.service);
        let remote_services = [
            &context.ingress_routes.remotes,
            &context.ingress_routes.external,
        ]
        .into_iter()
        .filter_map(|all| all.get(mesh));
        let mut names: BTreeSet<Arc<str>> = BTreeSet::new();
        if settings.uses_zone_egress() {
            names.extend(externals.cloned());
            names.extend(remote_services.flat_map(OrdMap::keys).cloned());
        }
        names.extend(tables.mesh_services.external_names().cloned());
        let upstreams = self.egress_upstreams(&names, proxy, context);
        let requested = self.requested_tags(context);
        let services = names.into_iter().filter_map(|name| {
            let remotes = upstreams
                .remote_services
                .get(&name)
                .map(|entry| &entry.remotes);
            let externals = match upstreams.backends.get(&name) {
                Some(backend) => backend.external.as_ref(),
                None => upstreams.externals.get(&name).map(Arc::as_ref),
            };
            let externals = externals.map(|entry| &entry.services);
            if remotes.is_none() && externals.is_none() {
                return None;
            }
            let requested = requested_subsets(&requested, &name, |tags| {
                let mut remotes = remotes.into_iter().flatten();
                let mut externals = externals.into_iter().flatten();
                remotes.any(|entry| match_rank(tags, &entry.tags).is_some())
                    || externals.any(|entry| match_rank(tags, &entry.tags).is_some())
            });
            Some(EgressService {
                name,
                subsets: requested,
            })
        });
        let matched = tables.target_refs.for_egress();
        Some(EgressMesh {
            has_proxies: self.has_proxies(),
            services: services.collect(),
            sidecar: SidecarView {
                proxy: Arc::new(SidecarProxy {
                    id: ProxyId::egresses_in(mesh),
                    identity: ResourceIdentity::default(),
                    spec: Dataplane::default(),
                }),
                ca: context.cas.get(mesh).cloned(),
                missing_secrets: context.missing_secrets,
                vip_cidrs: context.vip_cidrs.clone(),
                access: tables.access.mesh.clone(),
                outbound: Some(OutboundView {
                    upstreams,
                    hostnames: OrdMap::new(),
                    addresses: OrdMap::new(),
                    cross_mesh: BTreeMap::new(),
                    // Client policies were already applied by the client's own proxy.
                    policies: PolicySet::default(),
                    // Only the egress can check, balance and choose between the real endpoints.
                    matched: matched.clone(),
                }),
                mesh: settings,
                zone: context.zone.clone(),
                matched,
                otlp_backends: crate::OtlpBackends::default(),
                policies: tables.policies.clone(),
            },
        })
    }

    /// Returns the upstreams of an egress: services outside this zone, reached directly. Instances
    /// in other zones take precedence, then ExternalServices reachable from this zone, then those
    /// reachable only through other zones.
    fn egress_upstreams(
        &self,
        names: &BTreeSet<Arc<str>>,
        proxy: &ZoneProxy,
        context: &CrossMeshContext,
    ) -> UpstreamView {
        let tables = self.tables();
        let referenced = ReferencedNames {
            services: names.iter(),
            secrets: names
                .iter()
                .flat_map(|name| tables.external_secrets(name).cloned())
                .collect(),
        };
        let ipv6 = proxy.address.contains(':');
        let mut upstreams =
            tables.upstreams(referenced, &[], proxy.local_addresses(), ipv6, context);
        let mut spec = upstreams.mesh.spec.clone();
        if let Some(routing) = &mut spec.routing {
            routing.zone_egress = false;
        }
        upstreams.mesh = Arc::new(MeshSettings {
            name: upstreams.mesh.name.clone(),
            spec,
        });
        upstreams.services.clear();
        let externals = std::mem::take(&mut upstreams.externals).into_iter();
        upstreams.externals = externals
            .filter(|(name, _)| !upstreams.remote_services.contains_key(name))
            .filter_map(|(name, external)| {
                let services: Vec<_> = external
                    .services
                    .iter()
                    .filter(|entry| {
                        let zone = entry.tags.get(ZONE);
                        zone.is_none_or(|zone| *zone == *context.zone)
                    })
                    .cloned()
                    .collect();
                let external = ExternalServiceView {
                    services,
                    permitted: true,
                };
                (!external.services.is_empty()).then(|| (name, Arc::new(external)))
            })
            .collect();
        if let Some(remote_externals) = context.ingress_routes.external.get(&*tables.mesh) {
            for (name, remotes) in remote_externals {
                if !upstreams.remote_services.contains_key(name)
                    && !upstreams.externals.contains_key(name)
                {
                    upstreams
                        .remote_services
                        .insert(name.clone(), remotes.clone());
                }
            }
        }
        upstreams
    }
}
