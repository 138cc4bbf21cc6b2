//! Application of one changed resource: it takes its place in the index, and whoever it concerns is touched.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::{Kind, Resource, ResourceKey, kinds};

use crate::model::{Egress, IndexedEgress, Ingress, SecretData};

use super::hostnames::NameChanges;
use super::ingress::{self, IngressRoutes, Ingresses, has_open_gateways, have_other_tags};
use super::mesh::MeshIndex;
use super::{AffectedProxies, Index, opaque};

impl Index {
    pub(super) fn apply_one(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) {
        if opaque::is_policy(key) {
            touched.problems |= self.carried.put(key, resource);
            return;
        }
        if self.names.apply(key, resource) {
            return;
        }
        let kind = key.kind.as_str();
        let read = if kind == kinds::ZoneEgress::DESCRIPTOR.name {
            Some(self.put_egress(key, resource, touched))
        } else if kind == kinds::ZoneIngress::DESCRIPTOR.name {
            Some(self.put_ingress(key, resource, touched))
        } else {
            self.apply_to_mesh(key, resource, touched)
        };
        match read {
            None => {}
            Some(Ok(())) => {
                touched.problems |= self.problems.remove(key).is_some();
            }
            Some(Err(error)) => {
                let reason = format!("not readable, treated as absent: {error}; write it again");
                let before = self.problems.insert(key.clone(), reason);
                touched.problems |= before.as_ref() != self.problems.get(key);
            }
        }
    }

    fn apply_to_mesh(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) -> Option<Result<(), prost::DecodeError>> {
        let is_mesh = key.kind.as_str() == kinds::Mesh::DESCRIPTOR.name;
        let name = if is_mesh { &key.name } else { &key.mesh };
        if name.is_empty() || resource.is_none() && !self.meshes.contains_key(name) {
            return Some(Ok(()));
        }
        let mesh = self
            .meshes
            .entry(name.clone())
            .or_insert_with(|| MeshIndex::new(name));
        let (open_changes, had_proxies) = (mesh.open_changes(), mesh.has_proxies());
        let stand_in = resource
            .zip(self.stand_ins.get(key))
            .map(|(now, spec)| Resource {
                spec: spec.clone(),
                ..now.clone()
            });
        let read = mesh.apply(key, resource, stand_in.as_ref(), touched);
        let opened = mesh.open_changes() != open_changes;
        let first_or_last = mesh.has_proxies() != had_proxies && mesh.tables().settings().egress();
        let mut named = mesh.take_name_changes();
        let ca = mesh.ca();
        for moved in mesh.take_moves() {
            self.places.put(name, moved);
        }
        if mesh.is_empty() {
            self.meshes.remove(name);
            // With it goes what it remembered of services that have gone.
            named.add(NameChanges::all());
        }
        let is_secret = key.kind.as_str() == kinds::Secret::DESCRIPTOR.name;
        if is_mesh || is_secret {
            self.put_ca(name, ca, touched);
        }
        if !is_secret {
            self.offers.stale(name);
        }
        if !named.is_empty() {
            self.names.stale(named);
            let given = |mesh: &MeshIndex| {
                let mut outbounds = mesh.tables().policies.of::<kinds::VirtualOutbound>();
                outbounds.next().is_some()
            };
            if self.meshes.get(name).is_some_and(given) {
                // Clients ask them for what is elsewhere by the tags that names are made of, whoever has those.
                self.touch_egresses(touched);
            }
        }
        if first_or_last {
            self.touch_egresses(touched);
        }
        if opened {
            for index in self.meshes.values() {
                index.touch_clients_of(name, touched);
            }
        }
        read
    }

    fn put_ca(&mut self, mesh: &str, ca: Option<Arc<SecretData>>, touched: &mut AffectedProxies) {
        let before = self.around.cas.remove(mesh);
        if let Some(ca) = &ca {
            self.around.cas.insert(mesh.to_owned(), ca.clone());
        }
        if before == ca {
            return;
        }
        if let Some(own) = self.meshes.get_mut(mesh) {
            own.ca_changed(touched);
        }
        for index in self.meshes.values_mut() {
            index.surroundings_changed(false, touched);
        }
    }

    fn put_egress(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) -> Result<(), prost::DecodeError> {
        let (new, result) = split(resource.map(IndexedEgress::decode));
        let before = self.egresses.remove(&key.name);
        // One of another zone is of no use here, and one without a port is not there yet.
        let zone = &*self.around.zone;
        if let Some(egress) = new
            && (egress.zone.is_empty() || zone.is_empty() || egress.zone == zone)
            && egress.place.port > 0
        {
            touched.gone.remove(&egress.proxy.id);
            self.egresses.insert(key.name.clone(), egress);
        } else if let Some(before) = before {
            touched.removed(before.proxy.id.clone());
        }
        let places = self.egresses.values().map(|egress| egress.place.clone());
        let egresses: BTreeSet<Egress> = places.collect();
        if !egresses.iter().eq(self.around.egresses.iter()) {
            self.around.egresses = egresses.into_iter().collect();
            for index in self.meshes.values_mut() {
                index.surroundings_changed(true, touched);
            }
            self.touch_ingresses(touched);
        }
        result
    }

    fn put_ingress(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) -> Result<(), prost::DecodeError> {
        let (new, result) = split(resource.map(Ingress::decode));
        let zone = self.around.zone.clone();
        let own = |ingresses: &Ingresses| {
            let proxy = ingresses.own(&key.name, &zone)?.clone();
            Some((proxy, ingresses.is_advertised(&key.name)))
        };
        let before = own(&self.ingresses);
        if !self.ingresses.put(&key.name, new) {
            return result;
        }
        match (before, own(&self.ingresses)) {
            (before, Some(now)) if before.as_ref() != Some(&now) => {
                touched.gone.remove(&now.0.id);
                touched.sidecars.insert(now.0.id.clone());
            }
            (Some((before, _)), None) => touched.removed(before.id.clone()),
            _ => {}
        }
        touched
            .sidecars
            .extend(self.ingresses.settle_tunnels(&zone));
        let around = &mut self.around;
        let ways = self.ingresses.ways(&around.zone, &around.ways);
        let before = std::mem::replace(&mut around.ways, ways);
        let now = &around.ways;
        if before.addresses != now.addresses {
            // The weight of the own zone's instances is another one.
            for index in self.meshes.values_mut() {
                index.ways_changed(touched);
            }
        }
        let differs = before != *now;
        for (mesh, service) in ingress::difference(&before.remotes, &now.remotes) {
            let of = |ways: &'_ IngressRoutes| ways.remotes.get(mesh)?.get(service).cloned();
            let (last, next) = (of(&before), of(now));
            if have_other_tags(last.as_deref(), next.as_deref()) {
                self.names.stale(NameChanges::of_service(service));
                // Clients ask the own ingresses, too, by the tags that these names are made of.
                self.offers.stale(mesh);
            }
            if last.iter().chain(&next).any(|one| has_open_gateways(one)) {
                // Their clients are in other meshes, too.
                for index in self.meshes.values() {
                    index.touch_clients_of(mesh, touched);
                }
            }
            if let Some(index) = self.meshes.get_mut(mesh) {
                if let (Some(last), None) = (last, next) {
                    index.departed(&Arc::from(service), last.protocol());
                    self.names.stale(index.take_name_changes());
                }
                index.touch_users(service, touched);
            }
        }
        if differs {
            self.touch_egresses(touched);
        }
        result
    }
}

/// A decoded value if there is one, and the error if there is one.
pub(super) fn split<T, E>(decoded: Option<Result<T, E>>) -> (Option<T>, Result<(), E>) {
    match decoded {
        None => (None, Ok(())),
        Some(Ok(value)) => (Some(value), Ok(())),
        Some(Err(error)) => (None, Err(error)),
    }
}
