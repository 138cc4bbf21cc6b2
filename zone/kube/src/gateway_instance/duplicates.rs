//! Detects instances that serve the same MeshGateway. This can be intentional, or a forgotten copy.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::NamespacedName;

/// Index of instances by the gateway in their status.
#[derive(Default)]
pub(super) struct InstancesByGateway {
    gateways: BTreeMap<NamespacedName, String>,
    instances: BTreeMap<String, BTreeSet<NamespacedName>>,
}

impl InstancesByGateway {
    /// Records which gateway an instance serves. Returns the instances whose `next_duplicate` may
    /// have changed.
    pub(super) fn update(
        &mut self,
        id: &NamespacedName,
        gateway: Option<&str>,
    ) -> BTreeSet<NamespacedName> {
        if self.gateways.get(id).map(String::as_str) == gateway {
            return BTreeSet::new();
        }
        let mut affected: BTreeSet<_> = self.previous_duplicate(id).cloned().into_iter().collect();
        if let Some(old) = self.gateways.remove(id)
            && let Some(instances) = self.instances.get_mut(&old)
            && instances.remove(id)
            && instances.is_empty()
        {
            self.instances.remove(&old);
        }
        if let Some(new) = gateway {
            self.gateways.insert(id.clone(), new.to_owned());
            let instances = self.instances.entry(new.to_owned()).or_default();
            instances.insert(id.clone());
            affected.insert(id.clone());
            affected.extend(self.previous_duplicate(id).cloned());
        }
        affected
    }

    /// Returns the next instance by name that serves the same gateway, wrapping around. Each
    /// instance is named in only one other status, so deleting it causes a single status update.
    pub(super) fn next_duplicate(&self, id: &NamespacedName) -> Option<&NamespacedName> {
        let instances = self.instances.get(self.gateways.get(id)?)?;
        let mut ring = instances.range(id..).chain(instances.range(..id));
        ring.find(|other| *other != id)
    }

    /// Returns the instance whose `next_duplicate` is `id`.
    fn previous_duplicate(&self, id: &NamespacedName) -> Option<&NamespacedName> {
        let instances = self.instances.get(self.gateways.get(id)?)?;
        let mut ring = instances.range(id..).chain(instances.range(..id));
        ring.rfind(|other| *other != id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_form_ring_and_updates_return_affected_instances() {
        let id = |name: &str| ("shop".to_owned(), name.to_owned());
        let names = |affected: BTreeSet<NamespacedName>| -> Vec<String> {
            affected.into_iter().map(|(_, name)| name).collect()
        };
        let mut index = InstancesByGateway::default();
        assert_eq!(names(index.update(&id("a"), Some("m/edge"))), ["a"]);
        assert_eq!(names(index.update(&id("b"), Some("m/other"))), ["b"]);
        assert_eq!(index.next_duplicate(&id("a")), None);
        assert_eq!(names(index.update(&id("b"), Some("m/edge"))), ["a", "b"]);
        assert_eq!(index.next_duplicate(&id("a")), Some(&id("b")));
        assert_eq!(index.next_duplicate(&id("b")), Some(&id("a")));
        assert_eq!(names(index.update(&id("c"), Some("m/edge"))), ["b", "c"]);
        assert_eq!(index.next_duplicate(&id("b")), Some(&id("c")));
        assert_eq!(index.next_duplicate(&id("c")), Some(&id("a")));
        assert_eq!(names(index.update(&id("a"), None)), ["c"]);
        assert_eq!(index.next_duplicate(&id("c")), Some(&id("b")));
        assert_eq!(index.next_duplicate(&id("a")), None);
    }

    /// Kubernetes deletes the objects of a namespace in name order.
    #[test]
    fn deleting_in_name_order_updates_one_status_each() {
        let ids = (0..100).map(|number| ("shop".to_owned(), format!("{number:03}")));
        let mut index = InstancesByGateway::default();
        for id in ids.clone() {
            assert!(index.update(&id, Some("m/edge")).len() <= 2);
        }
        let updates: usize = ids.map(|id| index.update(&id, None).len()).sum();
        assert_eq!(updates, 99);
    }
}
