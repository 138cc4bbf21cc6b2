//! Lets ingresses and egresses accept a subset of a service for a while after its last route is gone.
//!
//! A client names the subset in its SNI. One change moves the clients of all zones to another subset
//! and removes the old one from these proxies, in no fixed order. Only the name is kept: endpoints and
//! permissions are always the current ones, and a deleted service ends at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use torii_index::{EgressView, IngressView};
use torii_resource::tags::Tags;

/// How far a client's configuration may lag behind that of an ingress or egress.
pub(super) const RETENTION: Duration = Duration::from_secs(60);

/// A mesh and a service in it.
type ServiceId = (Arc<str>, Arc<str>);

/// The subsets that one type of zone proxy has been configured with.
#[derive(Debug, Default)]
pub(super) struct RecentSubsets {
    current: BTreeSet<(ServiceId, Tags)>,
    /// The removed subsets, each with its expiry.
    removed: BTreeMap<(ServiceId, Tags), Instant>,
}

impl RecentSubsets {
    /// Records the subsets of `view`, and adds the recently removed ones to it.
    pub(super) fn extend_ingress(&mut self, view: &mut IngressView, now: Instant) {
        let mut current = BTreeSet::new();
        for mesh in &view.meshes {
            for service in &mesh.services {
                insert(&mut current, &mesh.name, &service.name, &service.subsets);
            }
        }
        self.update(current, now);
        for ((mesh, service), tags) in self.removed.keys() {
            if let Some(mesh) = view.meshes.iter_mut().find(|entry| entry.name == *mesh)
                && let Ok(at) = mesh
                    .services
                    .binary_search_by(|entry| entry.name.cmp(service))
            {
                Arc::make_mut(mesh).services[at]
                    .subsets
                    .insert(tags.clone());
            }
        }
    }

    /// Records the subsets of `view`, and adds the recently removed ones to it.
    pub(super) fn extend_egress(&mut self, view: &mut EgressView, now: Instant) {
        let mut current = BTreeSet::new();
        for mesh in &view.meshes {
            let mesh_name = &mesh.sidecar.mesh.name;
            for service in &mesh.services {
                insert(&mut current, mesh_name, &service.name, &service.subsets);
            }
        }
        self.update(current, now);
        for ((mesh, service), tags) in self.removed.keys() {
            let mut meshes = view.meshes.iter_mut();
            if let Some(mesh) = meshes.find(|entry| entry.sidecar.mesh.name == *mesh)
                && let Ok(at) = mesh
                    .services
                    .binary_search_by(|entry| entry.name.cmp(service))
            {
                mesh.services[at].subsets.insert(tags.clone());
            }
        }
    }

    /// Returns when the next removed subset expires.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.removed.values().min().copied()
    }

    /// Forgets the removed subsets that have expired.
    pub(super) fn expire(&mut self, now: Instant) {
        self.removed.retain(|_, expiry| *expiry > now);
    }

    fn update(&mut self, current: BTreeSet<(ServiceId, Tags)>, now: Instant) {
        self.removed.retain(|subset, _| !current.contains(subset));
        for subset in self.current.difference(&current) {
            self.removed.insert(subset.clone(), now + RETENTION);
        }
        self.current = current;
    }
}

/// Adds the subsets of a service, except the empty one, which exists as long as the service does.
fn insert(
    all: &mut BTreeSet<(ServiceId, Tags)>,
    mesh: &Arc<str>,
    service: &Arc<str>,
    subsets: &BTreeSet<Tags>,
) {
    for tags in subsets.iter().filter(|tags| !tags.is_empty()) {
        all.insert(((mesh.clone(), service.clone()), tags.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(name: &str) -> BTreeSet<(ServiceId, Tags)> {
        let mut tags = Tags::new();
        tags.insert("version".to_owned(), name.to_owned());
        BTreeSet::from([(("default".into(), "store".into()), tags)])
    }

    #[test]
    fn removed_subset_expires_despite_later_updates() {
        let start = Instant::now();
        let mut recent = RecentSubsets::default();
        recent.update(version("blue"), start);
        assert_eq!(recent.next_expiry(), None);

        recent.update(version("green"), start);
        recent.update(version("green"), start + RETENTION / 2);
        recent.expire(start + RETENTION / 2);
        assert!(recent.removed.keys().eq(&version("blue")));
        assert_eq!(recent.next_expiry(), Some(start + RETENTION));

        recent.expire(start + RETENTION);
        assert_eq!(recent.next_expiry(), None);
    }

    #[test]
    fn subset_that_returns_does_not_expire() {
        let mut recent = RecentSubsets::default();
        for name in ["blue", "green", "blue"] {
            recent.update(version(name), Instant::now());
        }
        assert!(recent.removed.keys().eq(&version("green")));
    }
}
