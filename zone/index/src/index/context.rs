//! The zone-wide state that all meshes depend on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_vip::ActiveVipCidrs;

use super::ingress::IngressRoutes;
use super::kubernetes_services::KubernetesServices;
use crate::host_addresses::HostAddresses;
use crate::model::{Egress, RemoteService, SecretData};
use crate::view::MissingSecretPolicy;

/// State outside a mesh that its proxies depend on.
#[derive(Clone, Debug)]
pub(super) struct CrossMeshContext {
    /// The zone name, or empty if there are no zones.
    pub(super) zone: Arc<str>,
    /// ZoneEgresses of the zone.
    pub(super) egresses: Arc<[Egress]>,
    /// The meshes with `routing.zoneEgress`. An egress forwards to other zones only for these.
    pub(super) egress_meshes: BTreeSet<String>,
    /// Resolved IP addresses of DNS names.
    pub(super) hosts: Arc<HostAddresses>,
    /// Routes into other zones.
    pub(super) ingress_routes: IngressRoutes,
    /// CA certificates of the meshes with mTLS, by mesh.
    pub(super) cas: BTreeMap<String, Arc<SecretData>>,
    /// How to handle missing secrets.
    pub(super) missing_secrets: MissingSecretPolicy,
    /// The zones that are drained.
    pub(super) drains: super::drain::Drains,
    /// The active VIP CIDRs.
    pub(super) vip_cidrs: Arc<ActiveVipCidrs>,
    /// The addresses of the cluster's Services.
    pub(super) kubernetes_services: KubernetesServices,
}

impl CrossMeshContext {
    /// Returns the endpoints of a service in other zones.
    pub(super) fn remote_service(&self, mesh: &str, service: &str) -> Option<&Arc<RemoteService>> {
        self.ingress_routes.remotes.get(mesh)?.get(service)
    }

    /// Returns the certificates of all CAs: those of other meshes sorted by name, then that of
    /// `own_mesh` (mesh-traffic §1.6).
    pub(super) fn all_cas(&self, own_mesh: &str) -> Vec<Arc<SecretData>> {
        let others = self
            .cas
            .iter()
            .filter(|(mesh, _)| *mesh != own_mesh)
            .map(|(_, ca)| ca);
        others.chain(self.cas.get(own_mesh)).cloned().collect()
    }
}
