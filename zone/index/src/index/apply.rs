//! Applies one resource change to the index and records the affected proxies.

use std::fmt::Display;
use std::sync::Arc;

use torii_resource::{Kind, Resource, ResourceKey, kinds};

use crate::model::{Egress, IndexedEgress, Ingress, SecretData};

use super::decoded::split_result;
use super::hostnames::HostnameChanges;
use super::ingress::{self, IngressRoutes, Ingresses, has_cross_mesh_gateways, tag_sets_differ};
use super::mesh::MeshIndex;
use super::{AffectedProxies, Index};

impl Index {
    pub(super) fn apply_change(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) {
        self.put_drain(key, resource, affected);
        if self.hostnames.apply(key, resource) {
            return;
        }
        let kind = key.kind.as_str();
        if kind == torii_vip::GENERATOR_KIND {
            let error = self.hostnames.generator_error(&key.name);
            return self.record_decode_result(key, error.map_or(Ok(()), Err), affected);
        }
        if kind == kinds::KubernetesService::DESCRIPTOR.name {
            let result = self.put_kubernetes_service(key, resource);
            return self.record_decode_result(key, result, affected);
        }
        let result = if kind == kinds::ZoneEgress::DESCRIPTOR.name {
            Some(
                self.put_egress(key, resource, affected)
                    .map_err(|error| error.to_string()),
            )
        } else if kind == kinds::ZoneIngress::DESCRIPTOR.name {
            Some(
                self.put_ingress(key, resource, affected)
                    .map_err(|error| error.to_string()),
            )
        } else {
            self.apply_to_mesh(key, resource, affected)
        };
        if let Some(result) = result {
            self.record_decode_result(key, result, affected);
        }
    }

    pub(super) fn record_decode_result(
        &mut self,
        key: &ResourceKey,
        result: Result<(), impl Display>,
        affected: &mut AffectedProxies,
    ) {
        match result {
            Ok(()) => {
                affected.problems_changed |= self.decode_errors.remove(key).is_some();
            }
            Err(error) => {
                let reason = format!(
                    "failed to decode the resource, so it is ignored: {error}. Apply it again"
                );
                let before = self.decode_errors.insert(key.clone(), reason);
                affected.problems_changed |= before.as_ref() != self.decode_errors.get(key);
            }
        }
    }

    fn put_kubernetes_service(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
    ) -> Result<(), serde_json::Error> {
        let decoded = resource.map(|resource| kinds::KubernetesService::decode(&resource.spec));
        let (new, result) = split_result(decoded);
        let services = self.context.kubernetes_services.put(&key.name, new);
        for mesh in self.meshes.values_mut() {
            mesh.invalidate_addresses(&services);
        }
        result
    }

    fn apply_to_mesh(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) -> Option<Result<(), String>> {
        let is_mesh = key.kind.as_str() == kinds::Mesh::DESCRIPTOR.name;
        let name = if is_mesh { &key.name } else { &key.mesh };
        if name.is_empty() || resource.is_none() && !self.meshes.contains_key(name) {
            return Some(Ok(()));
        }
        let mesh = self
            .meshes
            .entry(name.clone())
            .or_insert_with(|| MeshIndex::new(name, &self.context));
        let cross_mesh_version = mesh.cross_mesh_version();
        let had_proxies = mesh.has_proxies();
        let last_known_good = resource
            .zip(self.last_known_good.get(key))
            .map(|(now, spec)| Resource {
                spec: spec.clone(),
                ..now.clone()
            });
        let result = mesh.apply(key, resource, last_known_good.as_ref(), affected);
        let mut cross_mesh_changed = mesh.cross_mesh_version() != cross_mesh_version;
        if is_mesh {
            cross_mesh_changed |= if mesh.tables().settings().uses_zone_egress() {
                self.context.egress_meshes.insert(name.clone())
            } else {
                self.context.egress_meshes.remove(name)
            };
        }
        let egress_usage_changed = mesh.has_proxies() != had_proxies && mesh.may_use_egress();
        let mut hostname_changes = mesh.take_hostname_changes();
        let ca = mesh.ca();
        for change in mesh.take_address_changes() {
            self.gateway_addresses.put(name, change);
        }
        if mesh.is_empty() {
            self.meshes.remove(name);
            // Removing the mesh also drops its record of removed services.
            hostname_changes.add(HostnameChanges::all());
        }
        let is_secret = key.kind.as_str() == kinds::Secret::DESCRIPTOR.name;
        if is_mesh || is_secret {
            self.put_ca(name, ca, affected);
        }
        if !is_secret {
            self.available_services.invalidate(name);
        }
        if !hostname_changes.is_empty() {
            self.hostnames.invalidate(hostname_changes);
            let has_virtual_outbounds = |mesh: &MeshIndex| {
                let mut outbounds = mesh.tables().policies.of_kind::<kinds::VirtualOutbound>();
                outbounds.next().is_some()
            };
            if self.meshes.get(name).is_some_and(has_virtual_outbounds) {
                // Clients address egresses with the tags that hostnames are generated from,
                // regardless of which proxy has those tags.
                self.invalidate_egresses(affected);
            }
        }
        if egress_usage_changed {
            self.invalidate_egresses(affected);
        }
        if cross_mesh_changed {
            for index in self.meshes.values() {
                index.invalidate_cross_mesh_clients(name, affected);
            }
        }
        result
    }

    fn put_ca(&mut self, mesh: &str, ca: Option<Arc<SecretData>>, affected: &mut AffectedProxies) {
        let before = self.context.cas.remove(mesh);
        if let Some(ca) = &ca {
            self.context.cas.insert(mesh.to_owned(), ca.clone());
        }
        if before == ca {
            return;
        }
        if let Some(index) = self.meshes.get_mut(mesh) {
            index.ca_changed(affected);
        }
        for index in self.meshes.values_mut() {
            index.context_changed(false, affected);
        }
    }

    fn put_egress(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) -> Result<(), prost::DecodeError> {
        let (new, result) = split_result(resource.map(IndexedEgress::decode));
        let before = self.egresses.remove(&key.name);
        // Ignore egresses of other zones, and egresses that have no port yet.
        let zone = &*self.context.zone;
        if let Some(egress) = new
            && (egress.zone.is_empty() || zone.is_empty() || egress.zone == zone)
            && egress.listener.port > 0
        {
            affected.removed.remove(&egress.proxy.id);
            self.egresses.insert(key.name.clone(), egress);
        } else if let Some(before) = before {
            affected.mark_removed(before.proxy.id.clone());
        }
        let open = self.egresses.values().filter(|egress| !egress.is_closed);
        let mut egresses: Vec<Egress> = open.map(|egress| egress.listener.clone()).collect();
        egresses.sort_unstable();
        egresses.dedup_by(|next, kept| (&next.address, next.port) == (&kept.address, kept.port));
        if !egresses.iter().eq(self.context.egresses.iter()) {
            self.context.egresses = egresses.into();
            for index in self.meshes.values_mut() {
                index.context_changed(true, affected);
            }
            self.invalidate_ingresses(affected);
        }
        result
    }

    fn put_ingress(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) -> Result<(), prost::DecodeError> {
        let (new, result) = split_result(resource.map(Ingress::decode));
        let zone = self.context.zone.clone();
        let local = |ingresses: &Ingresses| {
            let proxy = ingresses.local(&key.name, &zone)?.clone();
            Some((proxy, ingresses.is_advertised(&key.name)))
        };
        let before = local(&self.ingresses);
        if !self.ingresses.put(&key.name, new) {
            return result;
        }
        match (before, local(&self.ingresses)) {
            (before, Some(now)) if before.as_ref() != Some(&now) => {
                affected.removed.remove(&now.0.id);
                affected.sidecars.insert(now.0.id.clone());
            }
            (Some((before, _)), None) => affected.mark_removed(before.id.clone()),
            _ => {}
        }
        affected
            .sidecars
            .extend(self.ingresses.refresh_tunnels(&zone));
        self.refresh_ingress_routes(affected);
        result
    }

    /// Computes the routes into other zones again, and invalidates what depends on the changed ones.
    pub(super) fn refresh_ingress_routes(&mut self, affected: &mut AffectedProxies) {
        let context = &mut self.context;
        let routes = self.ingresses.routes(
            &context.zone,
            &context.drains.zones,
            &context.ingress_routes,
        );
        let before = std::mem::replace(&mut context.ingress_routes, routes);
        let now = &context.ingress_routes;
        if before.address_count != now.address_count {
            // The weight of local instances depends on the ingress addresses.
            for index in self.meshes.values_mut() {
                index.ingress_routes_changed(affected);
            }
        }
        if before.by_zone != now.by_zone {
            for (mesh, index) in &mut self.meshes {
                index.ingress_addresses_changed();
                self.available_services.invalidate(mesh);
            }
        }
        let differs = before != *now;
        for (mesh, service) in ingress::changed_services(&before.remotes, &now.remotes) {
            let remote_service =
                |routes: &'_ IngressRoutes| routes.remotes.get(mesh)?.get(service).cloned();
            let last = remote_service(&before);
            let next = remote_service(now);
            if tag_sets_differ(last.as_deref(), next.as_deref()) {
                self.hostnames
                    .invalidate(HostnameChanges::for_service(service));
                // Clients also address the local ingresses with the tags that these hostnames are
                // generated from.
                self.available_services.invalidate(mesh);
            }
            if last
                .iter()
                .chain(&next)
                .any(|remote| has_cross_mesh_gateways(remote))
            {
                // Cross-mesh gateways also have clients in other meshes.
                for index in self.meshes.values() {
                    index.invalidate_cross_mesh_clients(mesh, affected);
                }
            }
            if let Some(index) = self.meshes.get_mut(mesh) {
                if let (Some(last), None) = (last, next) {
                    index.record_removed_service(&Arc::from(service), last.protocol());
                    self.hostnames.invalidate(index.take_hostname_changes());
                }
                index.invalidate_service_users(service, affected);
            }
        }
        if differs {
            self.invalidate_egresses(affected);
        }
    }
}
