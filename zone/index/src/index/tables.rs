//! The tables of one mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::ResolvedGateway;
use torii_gateway_api::edge::MeshEdgePolicies;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::tags::Tags;
use torii_resource::targetref::{PolicyTable, TargetRefPolicy};

use crate::access::BackendAccess;
use crate::catalog::ServiceCatalog;
use crate::index::context::CrossMeshContext;
use crate::index::dataplane::Dataplanes;
use crate::index::external::ExternalServices;
use crate::index::gateway::Gateways;
use crate::index::mesh_service::MeshServices;
use crate::index::protocol_cache::LastKnownProtocols;
use crate::index::route::Routes;
use crate::index::service::Services;
use crate::model::{
    CaSource, GatewayProxy, LocalAddresses, MeshSettings, OtlpBackends, PolicySet, SecretData,
    admin_endpoint, parse_ip,
};
use crate::view::UpstreamView;

/// The tables of one mesh.
#[derive(Clone, Debug)]
pub(super) struct Tables {
    /// Name of the mesh.
    pub(super) mesh: Arc<str>,
    /// Name of the zone.
    pub(super) zone: Arc<str>,
    pub(super) settings: Option<Arc<MeshSettings>>,
    pub(super) dataplanes: Dataplanes,
    pub(super) gateways: Gateways,
    pub(super) api_gateways: BTreeMap<NamespacedName, Arc<ResolvedGateway>>,
    pub(super) edge_policies: Arc<MeshEdgePolicies>,
    pub(super) routes: Routes,
    pub(super) services: Services,
    pub(super) last_protocols: LastKnownProtocols,
    pub(super) externals: ExternalServices,
    pub(super) mesh_services: MeshServices,
    pub(super) catalog: ServiceCatalog,
    pub(super) policies: PolicySet,
    pub(super) access: BackendAccess,
    pub(super) target_refs: PolicyTable,
    pub(super) secrets: BTreeMap<Arc<str>, Arc<SecretData>>,
    pub(super) otlp_backends: OtlpBackends,
}

impl Tables {
    pub(super) fn new(mesh: &str, zone: &Arc<str>) -> Self {
        Self {
            zone: zone.clone(),
            catalog: ServiceCatalog::default(),
            target_refs: PolicyTable::default(),
            mesh: Arc::from(mesh),
            settings: None,
            dataplanes: Dataplanes::default(),
            gateways: Gateways::default(),
            api_gateways: BTreeMap::new(),
            edge_policies: Arc::default(),
            routes: Routes::default(),
            services: Services::default(),
            last_protocols: LastKnownProtocols::default(),
            externals: ExternalServices::default(),
            mesh_services: MeshServices::default(),
            policies: PolicySet::default(),
            access: BackendAccess::default(),
            secrets: BTreeMap::new(),
            otlp_backends: OtlpBackends::default(),
        }
    }

    /// Returns the mesh settings, or empty settings if the Mesh does not exist.
    pub(super) fn settings(&self) -> Arc<MeshSettings> {
        let empty = || Arc::new(MeshSettings::empty(&self.mesh));
        self.settings.clone().unwrap_or_else(empty)
    }

    /// Returns the certificates of the mesh's CA.
    pub(super) fn ca(&self) -> Option<Arc<SecretData>> {
        match self.settings.as_ref()?.ca()? {
            CaSource::Secret(name) => self.secrets.get(name.as_str()).cloned(),
            CaSource::Inline(pem) => Some(Arc::new(SecretData::new(pem))),
        }
    }

    /// Returns whether any endpoint may point to this gateway's address. If so, adding or removing
    /// the gateway can change the upstreams of its group.
    pub(super) fn may_target(&self, proxy: &GatewayProxy) -> bool {
        let listeners = parse_ip(&proxy.address);
        let admin = admin_endpoint(proxy.admin_port).map(|(ip, _)| ip);
        let mut addresses = listeners.into_iter().chain(admin);
        addresses.any(|ip| self.services.at_ip(ip).next().is_some())
            || self.services.has_dns_addresses()
            || !self.externals.is_empty()
            || self.mesh_services.has_externals()
    }

    /// Returns the secrets that the ExternalServices or the MeshExternalService of `service`
    /// reference.
    pub(super) fn external_secrets(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.externals
            .secrets(service)
            .chain(self.mesh_services.secrets(service))
    }

    /// Returns the services that the backends of `routes` resolve to.
    pub(super) fn backend_services<'a>(
        &self,
        routes: impl Iterator<Item = &'a Arc<TargetRefPolicy>>,
    ) -> BTreeSet<Arc<str>> {
        let services = routes.flat_map(|route| {
            route.backends.iter().filter_map(|backend| {
                self.catalog
                    .resolve_service(backend, &route.identity, &self.zone)
                    .ok()
            })
        });
        services
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(Arc::from)
            .collect()
    }

    /// Builds the upstream view of the referenced services for a proxy with these tag sets.
    pub(super) fn upstreams<'a>(
        &self,
        referenced: ReferencedNames<impl Iterator<Item = &'a Arc<str>> + Clone>,
        proxy_tags: &[&Tags],
        local_addresses: LocalAddresses,
        ipv6: bool,
        context: &CrossMeshContext,
    ) -> UpstreamView {
        let mesh = self.settings();
        let services = || referenced.services.clone();
        UpstreamView {
            zone: context.zone.clone(),
            namespace: None,
            ipv6,
            local_addresses,
            services: services()
                .filter_map(|name| Some((name.clone(), self.services.get(name)?.clone())))
                .collect(),
            last_protocols: services()
                .filter_map(|name| Some((name.clone(), *self.last_protocols.all().get(name)?)))
                .collect(),
            externals: services()
                .filter_map(|name| {
                    let external = self.externals.view(name, &self.policies, proxy_tags)?;
                    Some((name.clone(), Arc::new(external)))
                })
                .collect(),
            remote_services: services()
                .filter_map(|name| {
                    let remote_service = context.remote_service(&mesh.name, name)?;
                    Some((name.clone(), remote_service.clone()))
                })
                .collect(),
            catalog: self.catalog.clone(),
            backends: services()
                .filter_map(|name| {
                    Some((
                        name.clone(),
                        self.mesh_services.backends().get(name)?.clone(),
                    ))
                })
                .collect(),
            remote_ingress_count: context.ingress_routes.address_count,
            egresses: context.egresses.clone(),
            hosts: context.hosts.clone(),
            secrets: referenced
                .secrets
                .into_iter()
                .filter_map(|name| {
                    let data = self.secrets.get(&name)?.clone();
                    Some((name, data))
                })
                .collect(),
            missing_secrets: context.missing_secrets,
            own_mesh: mesh.name.clone(),
            mesh,
        }
    }

    /// Builds the upstream view of all services, for proxies that may use almost all of them. Such
    /// views are cheap to build and to compare, because they share unchanged data.
    pub(super) fn all_upstreams(
        &self,
        proxy_tags: &[&Tags],
        local_addresses: LocalAddresses,
        ipv6: bool,
        context: &CrossMeshContext,
    ) -> UpstreamView {
        let external = ReferencedNames {
            services: self.externals.services(),
            secrets: self
                .externals
                .all_secrets()
                .chain(self.mesh_services.all_secrets())
                .cloned()
                .collect(),
        };
        let remote_services = context.ingress_routes.remotes.get(&*self.mesh);
        UpstreamView {
            services: self.services.snapshot().clone(),
            last_protocols: self.last_protocols.all().clone(),
            backends: self.mesh_services.backends().clone(),
            remote_services: remote_services.cloned().unwrap_or_default(),
            ..self.upstreams(external, proxy_tags, local_addresses, ipv6, context)
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.settings.is_none()
            && self.dataplanes.is_empty()
            && self.gateways.is_empty()
            && self.api_gateways.is_empty()
            && *self.edge_policies == MeshEdgePolicies::default()
            && self.routes.is_empty()
            && self.services.is_empty()
            && self.externals.is_empty()
            && self.mesh_services.is_empty()
            && self.policies.is_empty()
            && self.access.mesh.unimplemented.is_empty()
            && self.target_refs.is_empty()
            && self.secrets.is_empty()
            && self.otlp_backends.keys().next().is_none()
    }
}

/// The services and secrets that a proxy references.
#[derive(Debug)]
pub(super) struct ReferencedNames<S> {
    pub(super) services: S,
    pub(super) secrets: BTreeSet<Arc<str>>,
}
