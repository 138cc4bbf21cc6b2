//! Applies changes of MeshServices, MeshExternalServices and MeshMultiZoneServices, and resolves
//! the references that Dataplanes have to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::tags::SERVICE;
use torii_resource::targetref::TargetKind;
use torii_resource::{Resource, ResourceKey};

use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::index::reachability::Reachability;
use crate::index::{AffectedProxies, split_result};
use crate::model::{IndexedMeshService, SidecarProxy, outbound_backend};

/// The changes of the current batch that affect more than the endpoints of a service.
#[derive(Clone, Debug, Default)]
pub(super) struct BackendChanges {
    /// The names of the services that were added or removed, or whose labels or ports changed.
    services: BTreeSet<String>,
    /// Whether `meshServices.mode` changed.
    pub(super) mode: bool,
    /// The added or changed sidecars that have backend references.
    pub(super) sidecars: BTreeSet<Arc<str>>,
}

impl MeshIndex {
    /// Adds, replaces or removes a service.
    ///
    /// # Errors
    /// Returns why the service cannot be decoded. It is then treated as removed.
    pub(super) fn put_mesh_service(
        &mut self,
        key: &ResourceKey,
        kind: TargetKind,
        resource: Option<&Resource>,
        last_known_good: Option<&Resource>,
    ) -> Result<(), String> {
        let decode = |resource| IndexedMeshService::decode(kind, resource, last_known_good);
        let (new, result) = split_result(resource.map(decode));
        let (new, ports) = new.unzip();
        let tables = &mut self.tables;
        tables
            .mesh_services
            .put(key, kind, new, tables.catalog.ports_of(key), &tables.zone);
        if tables.catalog.put(key, ports.unwrap_or_default()) {
            self.target_refs.catalog_changed = true;
            self.backend_changes.services.insert(key.name.clone());
        }
        result.map_err(|violations| violations.to_string())
    }

    /// Marks the services for recomputation, after the ingress addresses of other zones changed.
    pub(in crate::index) fn ingress_addresses_changed(&mut self) {
        self.tables.mesh_services.ingresses_changed();
    }

    /// Computes the services that the batch affected, and invalidates their clients.
    pub(super) fn refresh_backends(
        &mut self,
        context: &CrossMeshContext,
        affected: &mut AffectedProxies,
    ) {
        let BackendChanges {
            services,
            mode,
            mut sidecars,
        } = std::mem::take(&mut self.backend_changes);
        let kubernetes = &context.kubernetes_services;
        if mode {
            self.invalidate_addresses(kubernetes.services());
        }
        for service in services
            .iter()
            .flat_map(|name| kubernetes.services_of(name))
        {
            self.addresses.invalidate(service);
        }
        if mode || !services.is_empty() {
            sidecars.extend(self.dependents.with_backend_refs().cloned());
        }
        for name in sidecars {
            self.resolve_backend_refs(&name, affected);
        }
        let tables = &mut self.tables;
        for service in tables
            .mesh_services
            .refresh(&tables.catalog, &tables.dataplanes, context)
        {
            self.invalidate_service_users(&service, affected);
        }
    }

    /// Records the services that the references of a sidecar resolve to.
    fn resolve_backend_refs(&mut self, name: &Arc<str>, affected: &mut AffectedProxies) {
        let sidecar = self.tables.dataplanes.sidecar(name);
        let Some(sidecar) = sidecar.filter(|sidecar| sidecar.has_backend_refs) else {
            return;
        };
        let proxy = self.with_resolved_outbounds(sidecar.unpack(self.id(name)));
        let reachable = Reachability::of(&proxy, &self.tables);
        let is_unrestricted = reachable.is_unrestricted();
        // In this order, so that two outbounds that swap their services count as a change.
        let outbounds = proxy
            .outbounds()
            .iter()
            .filter(|outbound| outbound.backend_ref.is_some())
            .map(|outbound| outbound.tags.get(SERVICE).map_or("", String::as_str));
        let services = outbounds.map(Arc::from).chain(reachable.listed).collect();
        if self
            .dependents
            .put_resolved(name, services, is_unrestricted)
        {
            affected.sidecars.insert(proxy.id);
        }
    }

    /// Gives each outbound with a `backendRef` the tags of its service, or none if there is no such
    /// service.
    pub(super) fn with_resolved_outbounds(&self, mut proxy: SidecarProxy) -> SidecarProxy {
        let networking = proxy.spec.networking.iter_mut();
        for outbound in networking.flat_map(|networking| &mut networking.outbound) {
            if let Some(reference) = &outbound.backend_ref {
                let catalog = &self.tables.catalog;
                let zone = &self.tables.zone;
                let resolve = |backend| catalog.resolve(&backend, &proxy.identity, zone).ok();
                outbound.tags = outbound_backend(reference)
                    .and_then(resolve)
                    .unwrap_or_default();
            }
        }
        proxy
    }
}
