//! Ordered set of resources with an incrementally maintained hash.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::RangeFrom;
use std::sync::Arc;

use imbl::OrdSet;
use torii_core::{Resource, ResourceKey};

use crate::state::digest::{Digest, ResourceHash, ResourceHashSum};

/// Resources ordered by key. Cloning is cheap because clones share structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ResourceSet {
    entries: OrdSet<HashedResource>,
    sum: ResourceHashSum,
}

/// A resource and its hash. Compared by key only; the contents are covered by the hash sum.
#[derive(Clone, Debug)]
struct HashedResource {
    resource: Arc<Resource>,
    hash: ResourceHash,
}

impl ResourceSet {
    /// Inserts or replaces a resource. Returns the hash of its labels and spec.
    pub(crate) fn put(&mut self, resource: Arc<Resource>) -> Digest {
        let content = Digest::from_content(&resource);
        let hash = ResourceHash::new(&resource, &content);
        self.sum.add(hash);
        let entry = HashedResource { resource, hash };
        if let Some(previous) = self.entries.insert(entry) {
            self.sum.subtract(previous.hash);
        }
        content
    }

    pub(crate) fn remove(&mut self, key: &ResourceKey) {
        if let Some(previous) = self.entries.remove(key) {
            self.sum.subtract(previous.hash);
        }
    }

    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&Arc<Resource>> {
        self.entries.get(key).map(|entry| &entry.resource)
    }

    /// Iterates in key order, starting at the given key.
    pub(crate) fn range(
        &self,
        keys: RangeFrom<ResourceKey>,
    ) -> impl Iterator<Item = &Arc<Resource>> {
        self.entries.range(keys).map(|entry| &entry.resource)
    }

    /// Iterates in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.entries.iter().map(|entry| &entry.resource)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the combined hash, which depends only on the current resources and not on their
    /// history.
    pub(crate) fn sum(&self) -> ResourceHashSum {
        self.sum
    }
}

impl Borrow<ResourceKey> for HashedResource {
    fn borrow(&self) -> &ResourceKey {
        &self.resource.key
    }
}

impl PartialEq for HashedResource {
    fn eq(&self, other: &Self) -> bool {
        self.resource.key == other.resource.key
    }
}

impl Eq for HashedResource {}

impl PartialOrd for HashedResource {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for HashedResource {
    fn cmp(&self, other: &Self) -> Ordering {
        self.resource.key.cmp(&other.resource.key)
    }
}

#[cfg(test)]
mod tests {

    use torii_core::Stamp;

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
    fn sum_is_independent_of_update_order() {
        let a = resource("a", "1");
        let b = resource("b", "1");
        let mut first = ResourceSet::default();
        let mut second = ResourceSet::default();
        first.put(Arc::clone(&a));
        first.put(Arc::clone(&b));
        second.put(b);
        assert_ne!(first.sum(), second.sum());
        second.put(resource("a", "2"));
        assert_eq!(first.len(), second.len());
        assert_ne!(first, second, "only a spec differs");
        second.put(a);
        assert_eq!(first, second);
        first.remove(&ResourceKey::new("Mesh", "", "b"));
        first.remove(&ResourceKey::new("Mesh", "", "a"));
        assert_eq!(first.sum(), ResourceHashSum::default());
    }

    #[test]
    fn sum_covers_every_resource_field() {
        let sum = |resource: Resource| {
            let mut resources = ResourceSet::default();
            resources.put(Arc::new(resource));
            resources.sum()
        };
        let plain = (*resource("a", "1")).clone();
        let mut variants = vec![plain.clone(); 5];
        variants[0].key.mesh = "default".into();
        variants[1].labels.insert("a", "b");
        variants[2].spec = "2".into();
        variants[3].created.revision.0 = 1;
        variants[4].modified.time += jiff::SignedDuration::from_nanos(1);
        for variant in variants {
            assert_ne!(sum(plain.clone()), sum(variant.clone()), "{variant:?}");
        }
    }
}
