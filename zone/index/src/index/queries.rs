//! Reads the views of proxies, and facts about them, from the index.

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::policy::AnyPolicy;
use torii_status_proto::status::v1::ServedGateway;

use super::mesh::MeshIndex;
use super::{Index, ShadowedGateway, UnresolvedReason, UnusedResource};
use crate::model::ProxyId;
use crate::view::{EgressView, GatewayView, IngressView, SidecarView};

impl Index {
    /// Returns all builtin gateway proxies, sorted.
    pub fn proxies(&self) -> impl Iterator<Item = &ProxyId> {
        self.meshes.values().flat_map(MeshIndex::proxies)
    }

    /// Returns the view of a builtin gateway, or `None` if `id` is not a builtin gateway in this
    /// zone.
    pub fn view(&self, id: &ProxyId) -> Option<GatewayView> {
        self.meshes.get(&id.mesh)?.view(&id.name, &self.context)
    }

    /// Describes the MeshGateway that a builtin gateway serves, without building its view. Returns
    /// `None` if none selects it.
    pub fn served_gateway(&self, id: &ProxyId) -> Option<ServedGateway> {
        let group = self.meshes.get(&id.mesh)?.group_of(&id.name)?;
        group.served_gateway()
    }

    /// Returns the view of any other mesh proxy, or `None` if `id` is a builtin gateway or is not
    /// in this zone.
    pub fn sidecar(&self, id: &ProxyId) -> Option<SidecarView> {
        let cross_mesh_gateways =
            |mesh: &str, service: &str| Some(self.meshes.get(mesh)?.cross_mesh_gateways(service));
        let hostnames = self.hostnames.for_mesh(&id.mesh);
        let mesh = self.meshes.get(&id.mesh)?;
        mesh.sidecar_view(&id.name, &self.context, &cross_mesh_gateways, hostnames)
    }

    /// Explains why the lowercase hostname `name` is missing from a proxy's view. Returns `None` if
    /// nothing claims that hostname.
    pub fn unresolved_reason(&self, id: &ProxyId, name: &str) -> Option<UnresolvedReason> {
        self.hostnames
            .unresolved_reason(&id.mesh, name, &self.meshes, &self.context)
    }

    /// Returns the MeshGateways of a mesh, whether or not they select a proxy in this zone.
    pub fn mesh_gateways(&self, mesh: &str) -> impl Iterator<Item = &Arc<crate::Gateway>> {
        let mesh = self.meshes.get(mesh).into_iter();
        mesh.flat_map(|mesh| mesh.tables().gateways.iter())
    }

    /// Returns the policies of all kinds in a mesh.
    pub fn policies(&self, mesh: &str) -> impl Iterator<Item = &Arc<dyn AnyPolicy>> {
        let mesh = self.meshes.get(mesh).into_iter();
        mesh.flat_map(|mesh| mesh.tables().policies.iter())
    }

    /// Returns the view of a zone ingress, or `None` if `id` is not an ingress of this zone.
    pub fn ingress(&self, id: &ProxyId) -> Option<IngressView> {
        let proxy = self.local_ingress(id)?.clone();
        Some(IngressView {
            zone: self.context.zone.clone(),
            local_addresses: proxy.local_addresses(),
            proxy,
            hosts: self.context.hosts.clone(),
            egresses: self.context.egresses.clone(),
            meshes: self.available_services.iter().cloned().collect(),
            tunnels: self.ingresses.tunnels(&id.name).cloned(),
            advertised: self.ingresses.is_advertised(&id.name),
        })
    }

    /// Returns the view of a zone egress, or `None` if `id` is not an egress of this zone.
    pub fn egress(&self, id: &ProxyId) -> Option<EgressView> {
        let proxy = self.local_egress(id)?.clone();
        let meshes = self
            .meshes
            .values()
            .filter_map(|mesh| mesh.egress_view(&proxy, &self.context));
        Some(EgressView {
            meshes: meshes.collect(),
            proxy,
        })
    }

    /// Returns the egresses of this zone.
    pub fn egresses(&self) -> impl Iterator<Item = &ProxyId> {
        self.egresses.values().map(|egress| &egress.proxy.id)
    }

    /// Returns the services that this zone advertises to other zones. Empty while the zone has no
    /// ingress, or is drained.
    pub fn available_services(&self) -> Vec<AvailableService> {
        if self.drain().is_some() {
            return Vec::new();
        }
        self.available_services.to_advertised()
    }

    /// Returns whether `id` is a proxy in this zone other than a builtin gateway.
    pub fn has_sidecar(&self, id: &ProxyId) -> bool {
        if id.is_zone_proxy() {
            return self.local_ingress(id).is_some() || self.local_egress(id).is_some();
        }
        let mesh = self.meshes.get(&id.mesh);
        mesh.is_some_and(|mesh| mesh.has_sidecar(&id.name))
    }

    /// Returns whether this zone has proxies in `mesh`.
    pub fn has_proxies(&self, mesh: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(MeshIndex::has_proxies)
    }

    /// Returns whether the proxy's Mesh exists. Always true for zone proxies, which belong to no
    /// mesh.
    pub fn has_mesh_of(&self, id: &ProxyId) -> bool {
        let mesh = self.meshes.get(&id.mesh);
        id.is_zone_proxy() || mesh.is_some_and(MeshIndex::exists)
    }

    /// Returns whether any proxy belongs to a Mesh that does not exist.
    pub fn has_missing_mesh(&self) -> bool {
        self.meshes
            .values()
            .any(|mesh| mesh.has_proxies() && !mesh.exists())
    }

    /// Returns whether the gateway group exists.
    pub fn has_group(&self, mesh: &str, group: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(|mesh| mesh.has_group(group))
    }

    /// Returns whether `mesh` has mTLS enabled.
    pub fn has_mtls(&self, mesh: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(MeshIndex::has_mtls)
    }

    /// Returns what decides whether the sidecars of a mesh accept a client.
    pub fn backend_access(&self, mesh: &str) -> crate::BackendAccess {
        let mesh = self.meshes.get(mesh);
        mesh.map(|mesh| mesh.tables().access.clone())
            .unwrap_or_default()
    }

    /// Returns the resources that failed to decode, and then those that their namespaces may not
    /// write, each sorted by key.
    pub fn problems(&self) -> impl Iterator<Item = UnusedResource> {
        self.decode_errors
            .iter()
            .chain(&self.forbidden)
            .map(|(key, reason)| UnusedResource {
                key: key.clone(),
                reason: reason.clone(),
                is_decoded: false,
            })
    }

    /// Returns the MeshGateways that are shadowed by others, sorted by mesh and name.
    pub fn shadowed_gateways(&self) -> impl Iterator<Item = &ShadowedGateway> {
        self.meshes.values().flat_map(MeshIndex::shadowed_gateways)
    }
}
