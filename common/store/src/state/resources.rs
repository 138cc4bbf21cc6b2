//! PURE: the resources of a state, in order of their keys, and the sum of their fingerprints.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::RangeFrom;
use std::sync::Arc;

use imbl::OrdSet;
use torii_resource::{Resource, ResourceKey};

use crate::state::digest::{Digest, Fingerprint, Sum};

/// A clone shares structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ResourceSet {
    held: OrdSet<Held>,
    sum: Sum,
}

/// A resource in its place, by which alone it is compared: what is in it counts in the sum.
#[derive(Clone, Debug)]
struct Held {
    resource: Arc<Resource>,
    fingerprint: Fingerprint,
}

impl ResourceSet {
    /// Adds or replaces a resource. Returns the fingerprint of what a user wrote of it.
    pub(crate) fn put(&mut self, resource: Arc<Resource>) -> Digest {
        let content = Digest::of_content(&resource);
        let fingerprint = Fingerprint::new(&resource, &content);
        self.sum.add(fingerprint);
        let held = Held {
            resource,
            fingerprint,
        };
        if let Some(before) = self.held.insert(held) {
            self.sum.subtract(before.fingerprint);
        }
        content
    }

    /// Removes a resource.
    pub(crate) fn remove(&mut self, key: &ResourceKey) {
        if let Some(before) = self.held.remove(key) {
            self.sum.subtract(before.fingerprint);
        }
    }

    /// The resource with this key.
    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&Arc<Resource>> {
        self.held.get(key).map(|held| &held.resource)
    }

    /// Iterates over the resources from a key on, in order.
    pub(crate) fn range(
        &self,
        keys: RangeFrom<ResourceKey>,
    ) -> impl Iterator<Item = &Arc<Resource>> {
        self.held.range(keys).map(|held| &held.resource)
    }

    /// All, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.held.iter().map(|held| &held.resource)
    }

    /// Number of resources.
    pub(crate) fn len(&self) -> usize {
        self.held.len()
    }

    /// The same for the same resources, whatever came and went before.
    pub(crate) fn sum(&self) -> Sum {
        self.sum
    }
}

impl Borrow<ResourceKey> for Held {
    fn borrow(&self) -> &ResourceKey {
        &self.resource.key
    }
}

impl PartialEq for Held {
    fn eq(&self, other: &Self) -> bool {
        self.resource.key == other.resource.key
    }
}

impl Eq for Held {}

impl PartialOrd for Held {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Held {
    fn cmp(&self, other: &Self) -> Ordering {
        self.resource.key.cmp(&other.resource.key)
    }
}

#[cfg(test)]
mod tests {

    use torii_resource::Stamp;

    use super::*;

    fn resource(name: &str, spec: &str) -> Arc<Resource> {
        Arc::new(Resource {
            key: ResourceKey::new("Mesh", "", name),
            labels: [].into(),
            spec: spec.to_owned().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    }

    #[test]
    fn a_sum_depends_on_what_is_there_and_not_on_how_it_came() {
        let (a, b) = (resource("a", "1"), resource("b", "1"));
        let (mut one, mut other) = (ResourceSet::default(), ResourceSet::default());
        one.put(Arc::clone(&a));
        one.put(Arc::clone(&b));
        other.put(b);
        assert_ne!(one.sum(), other.sum());
        other.put(resource("a", "2"));
        assert_eq!(one.len(), other.len());
        assert_ne!(one, other, "only a spec differs");
        other.put(a);
        assert_eq!(one, other);
        one.remove(&ResourceKey::new("Mesh", "", "b"));
        one.remove(&ResourceKey::new("Mesh", "", "a"));
        assert_eq!(one.sum(), Sum::default());
    }

    #[test]
    fn everything_of_a_resource_counts() {
        let sum = |resource: Resource| {
            let mut resources = ResourceSet::default();
            resources.put(Arc::new(resource));
            resources.sum()
        };
        let plain = (*resource("a", "1")).clone();
        let mut others = vec![plain.clone(); 5];
        others[0].key.mesh = "default".into();
        others[1].labels.insert("a", "b");
        others[2].spec = "2".into();
        others[3].created.revision.0 = 1;
        others[4].modified.time += jiff::SignedDuration::from_nanos(1);
        for other in others {
            assert_ne!(sum(plain.clone()), sum(other.clone()), "{other:?}");
        }
    }
}
