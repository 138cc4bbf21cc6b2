//! All tables of one mesh, and what a mesh sees from around it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::tags::Tags;
use torii_vip::ActiveVipCidrs;

use crate::index::dataplane::Dataplanes;
use crate::index::external::ExternalServices;
use crate::index::gateway::Gateways;
use crate::index::ingress::IngressRoutes;
use crate::index::mesh_service::MeshServices;
use crate::index::protocol_cache::LastKnownProtocols;
use crate::index::route::Routes;
use crate::index::service::Services;
use crate::model::{
    CaSource, Egress, GatewayProxy, LocalAddresses, MeshSettings, PolicySet, RemoteService,
    SecretData, address_of, admin,
};
use crate::view::{HostAddresses, MissingSecretPolicy, UpstreamView};

/// The tables of one mesh.
#[derive(Debug)]
pub(super) struct Tables {
    /// Name of the mesh.
    pub(super) mesh: Arc<str>,
    pub(super) settings: Option<Arc<MeshSettings>>,
    pub(super) dataplanes: Dataplanes,
    pub(super) gateways: Gateways,
    pub(super) routes: Routes,
    pub(super) services: Services,
    pub(super) departed: LastKnownProtocols,
    pub(super) externals: ExternalServices,
    pub(super) declared: MeshServices,
    pub(super) policies: PolicySet,
    pub(super) secrets: BTreeMap<Arc<str>, Arc<SecretData>>,
}

impl Tables {
    pub(super) fn new(mesh: &str) -> Self {
        Self {
            mesh: Arc::from(mesh),
            settings: None,
            dataplanes: Dataplanes::default(),
            gateways: Gateways::default(),
            routes: Routes::default(),
            services: Services::default(),
            departed: LastKnownProtocols::default(),
            externals: ExternalServices::default(),
            declared: MeshServices::default(),
            policies: PolicySet::default(),
            secrets: BTreeMap::new(),
        }
    }

    /// Settings of the mesh; nothing is set when the Mesh is not there.
    pub(super) fn settings(&self) -> Arc<MeshSettings> {
        let absent = || Arc::new(MeshSettings::absent(&self.mesh));
        self.settings.clone().unwrap_or_else(absent)
    }

    /// The certificates of the mesh's CA.
    pub(super) fn ca(&self) -> Option<Arc<SecretData>> {
        match self.settings.as_ref()?.ca()? {
            CaSource::Secret(name) => self.secrets.get(name.as_str()).cloned(),
            CaSource::Inline(pem) => Some(Arc::new(SecretData::new(pem))),
        }
    }

    /// Whether anything may lead to where a gateway listens: what its class has behind services may be different then.
    pub(super) fn leads_to(&self, proxy: &GatewayProxy) -> bool {
        let listeners = address_of(&proxy.address);
        let admin = admin(proxy.admin_port).map(|(ip, _)| ip);
        let mut own = listeners.into_iter().chain(admin);
        own.any(|ip| self.services.at(ip).next().is_some())
            || self.services.are_named()
            || !self.externals.is_empty()
    }

    /// Reach of proxies with these tag sets: all that is behind these names.
    pub(super) fn reach<'a>(
        &self,
        named: ReferencedNames<impl Iterator<Item = &'a Arc<str>> + Clone>,
        proxy: &[&Tags],
        (home, ipv6): (LocalAddresses, bool),
        around: &CrossMeshContext,
    ) -> UpstreamView {
        let mesh = self.settings();
        let services = || named.services.clone();
        UpstreamView {
            zone: around.zone.clone(),
            ipv6,
            home,
            services: services()
                .filter_map(|name| Some((name.clone(), self.services.get(name)?.clone())))
                .collect(),
            departed: services()
                .filter_map(|name| Some((name.clone(), *self.departed.all().get(name)?)))
                .collect(),
            externals: services()
                .filter_map(|name| {
                    let external = self.externals.of_service(name, &self.policies, proxy)?;
                    Some((name.clone(), Arc::new(external)))
                })
                .collect(),
            elsewhere: services()
                .filter_map(|name| {
                    let elsewhere = around.elsewhere(&mesh.name, name)?;
                    Some((name.clone(), elsewhere.clone()))
                })
                .collect(),
            ways: around.ways.addresses,
            egresses: around.egresses.clone(),
            hosts: around.hosts.clone(),
            secrets: named
                .secrets
                .into_iter()
                .filter_map(|name| {
                    let data = self.secrets.get(&name)?.clone();
                    Some((name, data))
                })
                .collect(),
            absent: around.absent,
            own_mesh: mesh.name.clone(),
            mesh,
        }
    }

    /// Reach of proxies that may use nearly all services: all that is behind every one. That is made in no time, and two of
    /// these are compared quickly, because they share what is the same.
    pub(super) fn reach_all(
        &self,
        proxy: &[&Tags],
        place: (LocalAddresses, bool),
        around: &CrossMeshContext,
    ) -> UpstreamView {
        let outside = ReferencedNames {
            services: self.externals.services(),
            secrets: self.externals.all_secrets().cloned().collect(),
        };
        let elsewhere = around.ways.remotes.get(&*self.mesh);
        UpstreamView {
            services: self.services.settled().clone(),
            departed: self.departed.all().clone(),
            elsewhere: elsewhere.cloned().unwrap_or_default(),
            ..self.reach(outside, proxy, place, around)
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.settings.is_none()
            && self.dataplanes.is_empty()
            && self.gateways.is_empty()
            && self.routes.is_empty()
            && self.services.is_empty()
            && self.externals.is_empty()
            && self.declared.is_empty()
            && self.policies.is_empty()
            && self.secrets.is_empty()
    }
}

/// Services and secrets that proxies name.
#[derive(Debug)]
pub(super) struct ReferencedNames<S> {
    pub(super) services: S,
    pub(super) secrets: BTreeSet<Arc<str>>,
}

/// Surroundings of a mesh: all that it sees and that is not its own.
#[derive(Debug)]
pub(super) struct CrossMeshContext {
    /// The zone; empty when there are no zones.
    pub(super) zone: Arc<str>,
    /// ZoneEgresses of the zone.
    pub(super) egresses: Arc<[Egress]>,
    /// Addresses of host names.
    pub(super) hosts: Arc<HostAddresses>,
    /// Ways into other zones.
    pub(super) ways: IngressRoutes,
    /// Certificates of the CAs of meshes with mTLS, by mesh.
    pub(super) cas: BTreeMap<String, Arc<SecretData>>,
    /// Substitute for secrets that are not there.
    pub(super) absent: MissingSecretPolicy,
    /// Networks of the virtual addresses.
    pub(super) ranges: Arc<ActiveVipCidrs>,
}

impl CrossMeshContext {
    /// Instances of a service in other zones.
    pub(super) fn elsewhere(&self, mesh: &str, service: &str) -> Option<&Arc<RemoteService>> {
        self.ways.remotes.get(mesh)?.get(service)
    }

    /// The certificates of all CAs: other meshes' in order of name, then this one's (mesh-traffic §1.6).
    pub(super) fn all_cas(&self, own: &str) -> Vec<Arc<SecretData>> {
        let others = self.cas.iter().filter(|(mesh, _)| *mesh != own);
        let others = others.map(|(_, ca)| ca);
        others.chain(self.cas.get(own)).cloned().collect()
    }
}
