//! The compiled roles and bindings, kept consistent with the store.
//!
//! As with token keys, each lookup first applies the pending changes, so a committed change takes
//! effect immediately.

use std::sync::{Arc, Mutex, PoisonError};

use torii_auth::{AccessPolicy, Identity, Permissions};
use torii_resource::kinds::{AccessRole, AccessRoleBinding, access_role};
use torii_resource::{JsonKind as _, Revision};
use torii_store::{Store, StoreEvent, View, Watch};

/// The kinds that an [`AccessPolicy`] is made of.
pub(crate) const KINDS: [&str; 2] = [
    AccessRole::DESCRIPTOR.name,
    AccessRoleBinding::DESCRIPTOR.name,
];

/// Compiles the policy once for each change of a role or binding.
pub(crate) struct AccessPolicyCache {
    store: Store,
    compiled: Mutex<Compiled>,
}

struct Compiled {
    policy: Arc<AccessPolicy>,
    /// The epoch and revision that `policy` was compiled from.
    epoch: u64,
    revision: Revision,
    /// The changes since then.
    watch: Watch,
}

impl AccessPolicyCache {
    pub(crate) fn new(store: &Store) -> Self {
        Self {
            store: store.clone(),
            compiled: Mutex::new(Compiled::new(store)),
        }
    }

    /// Returns the policy of exactly this view.
    pub(crate) fn at(&self, view: &View) -> Arc<AccessPolicy> {
        let mut compiled = self.compiled.lock().unwrap_or_else(PoisonError::into_inner);
        if compiled.is_outdated() {
            *compiled = Compiled::new(&self.store);
        }
        let unchanged = compiled.revision..=compiled.watch.last_revision();
        if compiled.epoch == view.epoch() && unchanged.contains(&view.revision()) {
            return Arc::clone(&compiled.policy);
        }
        drop(compiled);
        // A role or binding has changed since the caller took the view.
        Arc::new(compile(view))
    }

    /// Returns what a caller may do according to this node's latest state.
    pub(crate) fn permissions(&self, identity: &Identity) -> Permissions {
        self.at(&self.store.view()).permissions(identity)
    }
}

impl Compiled {
    fn new(store: &Store) -> Self {
        let view = store.view();
        Self {
            policy: Arc::new(compile(&view)),
            epoch: view.epoch(),
            revision: view.revision(),
            watch: store.watch(view.revision()),
        }
    }

    fn is_outdated(&mut self) -> bool {
        std::iter::from_fn(|| self.watch.try_next()).any(|event| match event {
            StoreEvent::Batch(batch) => {
                let mut changes = batch.changes.iter();
                batch.epoch != self.epoch
                    || changes.any(|change| access_role::is_kind(change.key.kind.as_str()))
            }
            StoreEvent::Snapshot(_) => true,
        })
    }
}

fn compile(view: &View) -> AccessPolicy {
    let stored = KINDS.into_iter().flat_map(|kind| view.list(kind));
    AccessPolicy::new(stored.map(|resource| (&resource.key, &*resource.spec)))
}
