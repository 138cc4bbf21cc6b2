//! Applies resource changes to the tables and gateway groups of a mesh, with one function per kind.
//! Policies are handled in `policies`.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_gateway_api::ResolvedGateway;
use torii_resource::gateway_api::{GATEWAY_TAG, NamespacedName};
use torii_resource::json_kind::JsonKind;
use torii_resource::tags::Tags;
use torii_resource::{Resource, ResourceKey, kinds, registry};

use crate::index::hostnames::HostnameChanges;
use crate::index::mesh::members::{invalidate_group, invalidate_groups};
use crate::index::mesh::{DecodeResult, MeshIndex, is_kind};
use crate::index::service_users::set_service_user;
use crate::index::{AffectedProxies, split_result};
use crate::model::{
    Gateway, IndexedDataplane, IndexedExternalService, IndexedMeshService, IndexedRoute,
    MeshSettings, SecretData,
};
use crate::protocol::Protocol;

impl MeshIndex {
    /// Applies one change, or returns `None` if the index does not use its kind. A resource that
    /// fails to decode is treated as removed, and the error is returned.
    pub(in crate::index) fn apply(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        last_known_good: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) -> Option<Result<(), String>> {
        if let Some(kind) = registry::by_name(key.kind.as_str())
            && kind.is_target_ref_policy()
        {
            return Some(self.put_target_ref_policy(kind, key, resource, last_known_good));
        }
        if let Some(kind) = IndexedMeshService::kind(key.kind.as_str()) {
            return Some(self.put_mesh_service(key, kind, resource, last_known_good));
        }
        let name = key.name.as_str();
        let result = match key.kind.as_str() {
            kind if is_kind::<kinds::Dataplane>(kind) => {
                let (new, result) = split_result(resource.map(IndexedDataplane::decode));
                self.put_dataplane(name, new, affected);
                result
            }
            kind if is_kind::<kinds::MeshGateway>(kind) => {
                let (new, result) = decode_with_fallback(
                    resource,
                    last_known_good,
                    Gateway::decode,
                    Gateway::set_last_known_good,
                );
                self.put_gateway(name, new.map(Arc::new), affected);
                result
            }
            kind if is_kind::<kinds::MeshGatewayRoute>(kind) => {
                let (new, result) = decode_with_fallback(
                    resource,
                    last_known_good,
                    IndexedRoute::decode,
                    IndexedRoute::set_last_known_good,
                );
                self.put_route(name, new.map(Arc::new), affected);
                result
            }
            kind if is_kind::<kinds::ExternalService>(kind) => {
                let (new, result) = decode_with_fallback(
                    resource,
                    last_known_good,
                    IndexedExternalService::decode,
                    IndexedExternalService::set_last_known_good,
                );
                self.put_external(name, new.map(Arc::new), affected);
                result
            }
            kind if is_kind::<kinds::Secret>(kind) => {
                let (new, result) = decode_with_fallback(
                    resource,
                    last_known_good,
                    SecretData::decode,
                    SecretData::set_last_known_good,
                );
                self.put_secret(name, new.map(Arc::new), affected);
                result
            }
            kind if kind == <kinds::MeshOpenTelemetryBackend as JsonKind>::DESCRIPTOR.name => {
                let before = self.tables.otlp_backends.clone();
                let result = self.tables.otlp_backends.put(key, resource);
                if self.tables.otlp_backends != before {
                    self.invalidate_sidecars(affected);
                    invalidate_groups(&mut self.groups, |_| true, affected);
                }
                return Some(result);
            }
            kind if super::access::is_identity_kind(kind) => {
                self.put_identity(key, resource, affected);
                Ok(())
            }
            kind if is_kind::<kinds::Mesh>(kind) => {
                let (new, result) = split_result(resource.map(MeshSettings::decode));
                self.put_settings(new.map(Arc::new), affected);
                result
            }
            kind => self.apply_policy(kind, name, resource, affected)?,
        };
        Some(result.map_err(|error| error.to_string()))
    }

    fn put_dataplane(
        &mut self,
        name: &str,
        new: Option<IndexedDataplane>,
        affected: &mut AffectedProxies,
    ) {
        let name: Arc<str> = match &new {
            Some(new) => new.name.clone(),
            None => Arc::from(name),
        };
        let proxy = new.as_ref().and_then(|dataplane| dataplane.gateway.clone());
        let sidecar = new.as_ref().and_then(|dataplane| dataplane.sidecar.clone());
        let claims = new.as_ref().map(|dataplane| dataplane.pod_claims.clone());
        let tables = &mut self.tables;
        let before = tables.dataplanes.put(&name, new);
        let after = tables.dataplanes.get(&name);
        if before.as_ref() != after {
            for (version, present) in [(before.as_ref(), false), (after, true)] {
                if let Some(version) = version {
                    tables
                        .mesh_services
                        .put_dataplane(&tables.mesh, version, present);
                }
            }
        }
        let old_claims = before.as_ref().map_or(&[][..], |before| &before.pod_claims);
        self.addresses
            .replace(old_claims, &claims.unwrap_or_default());

        let inbounds = before.as_ref().map_or(&[][..], |before| &before.inbounds);
        let after = tables.dataplanes.inbounds(&name);
        let changes = tables.services.put(&name, inbounds, after);
        if changes.tag_sets_changed {
            self.hostname_changes.add_services(&changes.services);
        }
        for service in changes.services {
            if !self.tables.services.contains(&service) {
                // These were the service's last inbounds.
                let last = inbounds.iter().filter(|inbound| inbound.service == service);
                let protocol = Protocol::common(last.map(|inbound| inbound.protocol));
                self.record_removed_service(&service, protocol);
            }
            self.invalidate_service_users(&service, affected);
        }

        let id = self.id(&name);
        let previous = before.as_ref().and_then(|before| before.sidecar.as_ref());
        if previous != sidecar.as_ref() {
            self.put_backend(&name, sidecar.as_ref(), affected);
            self.target_refs.changed_sidecars.insert(name.clone());
            if sidecar
                .as_ref()
                .is_some_and(|sidecar| sidecar.has_backend_refs)
            {
                self.backend_changes.sidecars.insert(name.clone());
            }
            for (version, present) in [(previous, false), (sidecar.as_ref(), true)] {
                if let Some(client) = version.filter(|version| version.is_client) {
                    let client = client.unpack(id.clone());
                    self.dependents.put(&name, &client, present);
                }
            }
        }
        match (previous, sidecar) {
            (Some(_), None) => affected.mark_removed(id),
            (previous, Some(sidecar)) => {
                affected.removed.remove(&id);
                if previous != Some(&sidecar) {
                    affected.sidecars.insert(id);
                }
            }
            (None, None) => {}
        }

        let previous_gateway = before.and_then(|before| before.gateway);
        if previous_gateway == proxy {
            return;
        }
        self.leave_group(&name, affected);
        match (proxy, previous_gateway) {
            (Some(proxy), _) => self.join_group(&name, proxy, affected),
            (None, Some(previous_gateway)) => affected.mark_removed(previous_gateway.id.clone()),
            (None, None) => {}
        }
    }

    fn put_gateway(
        &mut self,
        name: &str,
        new: Option<Arc<Gateway>>,
        affected: &mut AffectedProxies,
    ) {
        let before = self.tables.gateways.put(name, new.clone());
        if before == new {
            return;
        }
        self.shadowed.take();
        let mut listeners = before
            .iter()
            .chain(&new)
            .flat_map(|gateway| &gateway.listeners);
        // Cross-mesh hostnames exist even before the gateway has proxies.
        if listeners.any(|listener| listener.cross_mesh) {
            self.hostname_changes.add(HostnameChanges::all());
        }
        let mut candidates = BTreeSet::new();
        for gateway in before.iter().chain(&new) {
            self.by_proxy_tags
                .collect_candidates(&gateway.selectors, &mut candidates);
        }
        for name in candidates {
            let Some(mut group) = self.groups.remove(&name) else {
                continue;
            };
            let selected = self
                .tables
                .gateways
                .select(group.tags(), group.namespace())
                .cloned();
            if selected.as_ref() != group.gateway() {
                self.unlink(&name, &group);
                let was_cross_mesh = group.is_cross_mesh();
                group.bind(selected, &self.tables);
                self.link(&name, &group);
                self.cross_mesh_version += u64::from(was_cross_mesh || group.is_cross_mesh());
                invalidate_group(&mut group, affected);
            }
            self.groups.insert(name, group);
        }
    }

    /// Adds, replaces or removes a Gateway of Gateway API.
    pub(in crate::index) fn put_api_gateway(
        &mut self,
        name: &NamespacedName,
        new: Option<Arc<ResolvedGateway>>,
        affected: &mut AffectedProxies,
    ) {
        match new {
            Some(new) => self.tables.api_gateways.insert(name.clone(), new),
            None => self.tables.api_gateways.remove(name),
        };
        let selector = Tags::from([(GATEWAY_TAG.to_owned(), name.to_string())]);
        let mut candidates = BTreeSet::new();
        self.by_proxy_tags
            .collect_candidates(&[selector], &mut candidates);
        for name in candidates {
            let Some(group) = self.groups.get_mut(&name) else {
                continue;
            };
            for service in group.match_target_refs(&self.tables).services {
                let uses = group.uses(&service);
                set_service_user(&mut self.groups_by_service, &service, &name, uses);
            }
            invalidate_group(group, affected);
        }
    }

    fn put_route(
        &mut self,
        name: &str,
        new: Option<Arc<IndexedRoute>>,
        affected: &mut AffectedProxies,
    ) {
        let before = self.tables.routes.put(name, new.clone());
        if before == new {
            return;
        }
        let mut candidates = BTreeSet::new();
        for route in before.iter().chain(&new) {
            self.by_listener_tags
                .collect_candidates(&route.selectors, &mut candidates);
        }
        let Some(route_name) = before
            .iter()
            .chain(&new)
            .map(|route| route.name.clone())
            .next()
        else {
            return;
        };
        for name in candidates {
            let Some(group) = self.groups.get_mut(&name) else {
                continue;
            };
            let change = group.put_route(&route_name, new.as_ref());
            if change.affected {
                invalidate_group(group, affected);
            }
            for service in change.services {
                let uses = group.uses(&service);
                set_service_user(&mut self.groups_by_service, &service, &name, uses);
            }
        }
    }

    fn put_external(
        &mut self,
        name: &str,
        new: Option<Arc<IndexedExternalService>>,
        affected: &mut AffectedProxies,
    ) {
        let before = self.tables.externals.put(name, new.clone());
        if before == new {
            return;
        }
        self.hostname_changes.add(HostnameChanges::all());
        for external in before.iter().chain(&new) {
            let service = &external.service;
            let tables = &self.tables;
            // Its hostname lingers like that of any service. Do not overwrite a protocol recorded
            // for mesh instances of the same service.
            if !tables.externals.contains(service)
                && !tables.last_protocols.all().contains_key(service)
            {
                self.record_removed_service(service, None);
            }
            self.invalidate_service_users(service, affected);
        }
    }

    fn put_secret(
        &mut self,
        name: &str,
        new: Option<Arc<SecretData>>,
        affected: &mut AffectedProxies,
    ) {
        let secrets = &mut self.tables.secrets;
        let before = secrets.remove(name);
        if let Some(new) = &new {
            secrets.insert(Arc::from(name), new.clone());
        }
        if before == new {
            return;
        }
        let settings = self.tables.settings.as_ref();
        if settings.is_some_and(|settings| settings.is_ca_secret(name)) {
            // Proxies that are waiting for a workload certificate can now get one.
            self.ca_changed(affected);
        }
        if self.tables.externals.uses_secret(name)
            || self
                .tables
                .mesh_services
                .all_secrets()
                .any(|secret| **secret == *name)
        {
            self.invalidate_clients(affected);
        }
        let tables = &self.tables;
        invalidate_groups(
            &mut self.groups,
            |group| group.uses_secret(name, tables),
            affected,
        );
    }

    fn put_settings(&mut self, new: Option<Arc<MeshSettings>>, affected: &mut AffectedProxies) {
        let mode = self.tables.settings().services_mode();
        let before = std::mem::replace(&mut self.tables.settings, new);
        self.backend_changes.mode |= mode != self.tables.settings().services_mode();
        if before == self.tables.settings {
            return;
        }
        self.invalidate_sidecars(affected);
        invalidate_groups(&mut self.groups, |_| true, affected);
    }
}

/// Decodes a resource and attaches its last known good version, if any.
fn decode_with_fallback<T>(
    resource: Option<&Resource>,
    last_known_good: Option<&Resource>,
    decode: fn(&Resource) -> Result<T, prost::DecodeError>,
    set_last_known_good: fn(&mut T, &Resource),
) -> (Option<T>, DecodeResult) {
    let (mut new, result) = split_result(resource.map(decode));
    if let (Some(new), Some(last_known_good)) = (&mut new, last_known_good) {
        set_last_known_good(new, last_known_good);
    }
    (new, result)
}
