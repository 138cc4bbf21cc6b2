//! The latest version of each resource. Used to detect changes for proxies that depend on almost
//! every resource.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::{Resource, ResourceKey};

/// A set of resources. They are shared with the store, so this costs little memory.
#[derive(Clone, Debug, Default)]
pub(super) struct ResourceSet(BTreeSet<ByKey>);

impl ResourceSet {
    /// Adds, replaces or removes a resource. Returns whether anything changed.
    pub(super) fn put(&mut self, key: &ResourceKey, resource: Option<&Arc<Resource>>) -> bool {
        let Some(resource) = resource else {
            return self.0.remove(key);
        };
        let before = self.0.replace(ByKey(Arc::clone(resource)));
        before.is_none_or(|ByKey(before)| {
            // The creation revision matters because age can decide between two policies.
            (&before.labels, &before.spec, before.created.revision)
                != (&resource.labels, &resource.spec, resource.created.revision)
        })
    }

    pub(super) fn get(&self, key: &ResourceKey) -> Option<&Arc<Resource>> {
        self.0.get(key).map(|ByKey(resource)| resource)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.0.iter().map(|ByKey(resource)| &resource.key)
    }
}

/// A resource that is compared and ordered by its key only.
#[derive(Clone, Debug)]
struct ByKey(Arc<Resource>);

impl Borrow<ResourceKey> for ByKey {
    fn borrow(&self) -> &ResourceKey {
        &self.0.key
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for ByKey {}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key.cmp(&other.0.key)
    }
}
