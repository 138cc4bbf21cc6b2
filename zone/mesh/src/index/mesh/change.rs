//! Effects of a changed resource on the tables and the classes of its mesh, a kind a function; policies are in `policies`.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::{Resource, ResourceKey, kinds};

use crate::index::hostnames::NameChanges;
use crate::index::mesh::members::{set_user, touch, touch_where};
use crate::index::mesh::{Decoded, MeshIndex, is};
use crate::index::{AffectedProxies, split};
use crate::model::{
    Gateway, IndexedDataplane, IndexedExternalService, IndexedMeshService, IndexedRoute,
    MeshSettings, SecretData,
};
use crate::protocol::Protocol;

impl MeshIndex {
    /// Applies one change of a kind that the index reads; none for other kinds. A resource that cannot be decoded counts
    /// as removed, and the error says so.
    pub(in crate::index) fn apply(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        stand_in: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) -> Option<Decoded> {
        let name = key.name.as_str();
        Some(match key.kind.as_str() {
            kind if is::<kinds::Dataplane>(kind) => {
                let (new, result) = split(resource.map(IndexedDataplane::decode));
                self.put_dataplane(name, new, touched);
                result
            }
            kind if is::<kinds::MeshGateway>(kind) => {
                let (new, result) =
                    versions((resource, stand_in), Gateway::decode, Gateway::set_stand_in);
                self.put_gateway(name, new.map(Arc::new), touched);
                result
            }
            kind if is::<kinds::MeshGatewayRoute>(kind) => {
                let (new, result) = versions(
                    (resource, stand_in),
                    IndexedRoute::decode,
                    IndexedRoute::set_stand_in,
                );
                self.put_route(name, new.map(Arc::new), touched);
                result
            }
            kind if is::<kinds::ExternalService>(kind) => {
                let (new, result) = versions(
                    (resource, stand_in),
                    IndexedExternalService::decode,
                    IndexedExternalService::set_stand_in,
                );
                self.put_external(name, new.map(Arc::new), touched);
                result
            }
            kind if is::<kinds::Secret>(kind) => {
                let (new, result) = versions(
                    (resource, stand_in),
                    SecretData::decode,
                    SecretData::set_stand_in,
                );
                self.put_secret(name, new.map(Arc::new), touched);
                result
            }
            kind if is::<kinds::Mesh>(kind) => {
                let (new, result) = split(resource.map(MeshSettings::decode));
                self.put_settings(new.map(Arc::new), touched);
                result
            }
            _ if IndexedMeshService::is_multi_zone(key).is_some() => {
                self.tables.declared.put(key, resource);
                Ok(())
            }
            kind => return self.apply_policy(kind, name, resource, touched),
        })
    }

    fn put_dataplane(
        &mut self,
        name: &str,
        new: Option<IndexedDataplane>,
        touched: &mut AffectedProxies,
    ) {
        let name: Arc<str> = match &new {
            Some(new) => new.name.clone(),
            None => Arc::from(name),
        };
        let proxy = new.as_ref().and_then(|dataplane| dataplane.gateway.clone());
        let sidecar = new.as_ref().and_then(|dataplane| dataplane.sidecar.clone());
        let tables = &mut self.tables;
        let before = tables.dataplanes.put(&name, new);

        let inbounds = before.as_ref().map_or(&[][..], |before| &before.inbounds);
        let after = tables.dataplanes.inbounds(&name);
        let changes = tables.services.put(&name, inbounds, after);
        if changes.tags {
            self.name_changes.services(&changes.services);
        }
        for service in changes.services {
            if !self.tables.services.contains(&service) {
                // These were its last.
                let last = inbounds.iter().filter(|one| one.service == service);
                let spoke = Protocol::common(last.map(|one| one.protocol));
                self.departed(&service, spoke);
            }
            self.touch_users(&service, touched);
        }

        let id = self.id(&name);
        let known = before.as_ref().and_then(|before| before.sidecar.as_ref());
        if known != sidecar.as_ref() {
            for (one, there) in [(known, false), (sidecar.as_ref(), true)] {
                if let Some(client) = one.filter(|one| one.is_client) {
                    let client = client.unpack(id.clone());
                    self.audience.put(&name, &client, there);
                }
            }
        }
        match (known, sidecar) {
            (Some(_), None) => touched.removed(id),
            (known, Some(sidecar)) => {
                touched.gone.remove(&id);
                if known != Some(&sidecar) {
                    touched.sidecars.insert(id);
                }
            }
            (None, None) => {}
        }

        let was = before.and_then(|before| before.gateway);
        if was == proxy {
            return;
        }
        self.leave(&name, touched);
        match (proxy, was) {
            (Some(proxy), _) => self.join(&name, proxy, touched),
            (None, Some(was)) => touched.removed(was.id.clone()),
            (None, None) => {}
        }
    }

    fn put_gateway(
        &mut self,
        name: &str,
        new: Option<Arc<Gateway>>,
        touched: &mut AffectedProxies,
    ) {
        let before = self.tables.gateways.put(name, new.clone());
        if before == new {
            return;
        }
        self.overshadowed.take();
        let mut listeners = before
            .iter()
            .chain(&new)
            .flat_map(|gateway| &gateway.listeners);
        // Its names are there before its proxies.
        if listeners.any(|listener| listener.cross_mesh) {
            self.name_changes.add(NameChanges::all());
        }
        let mut candidates = BTreeSet::new();
        for gateway in before.iter().chain(&new) {
            self.by_proxy_tags
                .candidates(&gateway.selectors, &mut candidates);
        }
        for name in candidates {
            let Some(mut class) = self.classes.remove(&name) else {
                continue;
            };
            let selected = self.tables.gateways.select(class.tags()).cloned();
            if selected.as_ref() != class.gateway() {
                self.unlink(&name, &class);
                let was_open = class.crosses_meshes();
                class.bind(selected, &self.tables.routes, &self.tables.policies);
                self.link(&name, &class);
                self.open_changes += u64::from(was_open || class.crosses_meshes());
                touch(&mut class, touched);
            }
            self.classes.insert(name, class);
        }
    }

    fn put_route(
        &mut self,
        name: &str,
        new: Option<Arc<IndexedRoute>>,
        touched: &mut AffectedProxies,
    ) {
        let before = self.tables.routes.put(name, new.clone());
        if before == new {
            return;
        }
        let mut candidates = BTreeSet::new();
        for route in before.iter().chain(&new) {
            self.by_listener_tags
                .candidates(&route.selectors, &mut candidates);
        }
        let Some(route_name) = before.iter().chain(&new).map(|one| one.name.clone()).next() else {
            return;
        };
        for name in candidates {
            let Some(class) = self.classes.get_mut(&name) else {
                continue;
            };
            let change = class.put_route(&route_name, new.as_ref());
            if change.touched {
                touch(class, touched);
            }
            for service in change.services {
                let uses = class.uses(&service);
                set_user(&mut self.users, &service, &name, uses);
            }
        }
    }

    fn put_external(
        &mut self,
        name: &str,
        new: Option<Arc<IndexedExternalService>>,
        touched: &mut AffectedProxies,
    ) {
        let before = self.tables.externals.put(name, new.clone());
        if before == new {
            return;
        }
        self.name_changes.add(NameChanges::all());
        for external in before.iter().chain(&new) {
            let (service, tables) = (&external.service, &self.tables);
            // Its name stays as that of any service. What instances of the same name once spoke is not forgotten for that.
            if !tables.externals.has(service) && !tables.departed.all().contains_key(service) {
                self.departed(service, None);
            }
            self.touch_users(service, touched);
        }
    }

    fn put_secret(
        &mut self,
        name: &str,
        new: Option<Arc<SecretData>>,
        touched: &mut AffectedProxies,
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
        if settings.is_some_and(|settings| settings.signs_with(name)) {
            // Who waits for a certificate of his own can have one now.
            self.ca_changed(touched);
        }
        if self.tables.externals.use_secret(name) {
            self.touch_clients(touched);
        }
        let tables = &self.tables;
        touch_where(
            &mut self.classes,
            |class| class.uses_secret(name, tables),
            touched,
        );
    }

    fn put_settings(&mut self, new: Option<Arc<MeshSettings>>, touched: &mut AffectedProxies) {
        let before = std::mem::replace(&mut self.tables.settings, new);
        if before == self.tables.settings {
            return;
        }
        self.touch_sidecars(touched);
        touch_where(&mut self.classes, |_| true, touched);
    }
}

/// A resource with its last good version, if there is one.
fn versions<T>(
    (resource, stand_in): (Option<&Resource>, Option<&Resource>),
    decode: fn(&Resource) -> Result<T, prost::DecodeError>,
    set_stand_in: fn(&mut T, &Resource),
) -> (Option<T>, Decoded) {
    let (mut new, result) = split(resource.map(decode));
    if let (Some(new), Some(stand_in)) = (&mut new, stand_in) {
        set_stand_in(new, stand_in);
    }
    (new, result)
}
