//! Deduplicates xDS resources across proxies. For example, all clients of a service receive a
//! byte-identical cluster for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use torii_render::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

/// Minimum table size at which entries of dropped resources are purged.
const MIN_PURGE_SIZE: usize = 1_024;

/// Holds weak references to the xDS resources in use. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResourceInterner(Arc<Mutex<InternedResources>>);

#[derive(Debug, Default)]
struct InternedResources {
    resources: BTreeMap<(TypeUrl, XdsResourceVersion), Weak<XdsResource>>,
    /// Table size above which the next purge runs.
    purge_threshold: usize,
    /// Number of resources of each type that were ever passed in.
    counts: [usize; TypeUrl::ALL.len()],
}

impl ResourceInterner {
    /// Returns an equal resource that is already in use, or else registers and returns `resource`.
    pub(crate) fn intern(&self, type_url: TypeUrl, resource: Arc<XdsResource>) -> Arc<XdsResource> {
        // Poisoning can be ignored because the map is consistent after every statement.
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.counts[type_url as usize] += 1;
        let key = (type_url, resource.version.clone());
        let existing = table.resources.get(&key).and_then(Weak::upgrade);
        if let Some(existing) = existing.filter(|existing| **existing == *resource) {
            return existing;
        }
        table.resources.insert(key, Arc::downgrade(&resource));
        if table.resources.len() > table.purge_threshold.max(MIN_PURGE_SIZE) {
            table
                .resources
                .retain(|_, resource| resource.strong_count() > 0);
            table.purge_threshold = 2 * table.resources.len();
        }
        resource
    }

    pub(super) fn count(&self, type_url: TypeUrl) -> usize {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.counts[type_url as usize]
    }

    /// Returns a copy of the snapshot in which every resource is interned.
    pub(crate) fn intern_snapshot(&self, snapshot: &XdsSnapshot) -> XdsSnapshot {
        snapshot.map(|type_url, resource| self.intern(type_url, Arc::clone(resource)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn resource(name: &str, body: &'static [u8]) -> Arc<XdsResource> {
        Arc::new(XdsResource::from_body(name, Bytes::from_static(body)))
    }

    #[test]
    fn equal_resources_are_shared_and_purged_when_unused() {
        let interner = ResourceInterner::default();
        let first = interner.intern(TypeUrl::Cluster, resource("a", b"1"));
        let again = interner.intern(TypeUrl::Cluster, resource("a", b"1"));
        assert!(Arc::ptr_eq(&first, &again));
        // The same body with a different name or type is a different resource.
        for (type_url, name) in [(TypeUrl::Cluster, "b"), (TypeUrl::Route, "a")] {
            let other = interner.intern(type_url, resource(name, b"1"));
            assert_eq!(other.name, name);
            assert!(!Arc::ptr_eq(&first, &other));
        }
        for number in 0..3 * MIN_PURGE_SIZE {
            let name = number.to_string();
            let body = Bytes::from(name.clone());
            drop(interner.intern(
                TypeUrl::Cluster,
                Arc::new(XdsResource::from_body(name, body)),
            ));
        }
        let remaining = interner.0.lock().unwrap().resources.len();
        assert!(
            remaining <= MIN_PURGE_SIZE + 1,
            "{remaining} entries remain for dropped resources"
        );
    }
}
