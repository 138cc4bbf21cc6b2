//! Records what each result was computed from, so that a change recomputes only those results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::gateway_api::NamespacedName;

use crate::backend::MeshBackend;

/// An input of the resolver, whether or not it exists.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ResolverInput {
    /// The objects of a kind with this name. For a Service, all but its endpoints.
    Object(&'static str, NamespacedName),
    /// The ReferenceGrants in a namespace.
    Grants(Arc<str>),
    /// The ListenerSets that refer to a Gateway.
    ListenerSets(NamespacedName),
    /// The resolved listeners of a Gateway or ListenerSet.
    Parent(&'static str, NamespacedName),
    /// The resolved BackendTLSPolicies of a Service.
    BackendTls(NamespacedName),
    /// What a backend in a mesh resolves to.
    Mesh(Arc<str>, MeshBackend),
}

/// The inputs of results of one type, and the results that must be recomputed.
#[derive(Debug)]
pub(crate) struct InputIndex<K> {
    inputs: BTreeMap<K, Vec<ResolverInput>>,
    readers: BTreeMap<ResolverInput, BTreeSet<K>>,
    pub(crate) dirty: BTreeSet<K>,
}

impl<K> Default for InputIndex<K> {
    fn default() -> Self {
        Self {
            inputs: BTreeMap::new(),
            readers: BTreeMap::new(),
            dirty: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> InputIndex<K> {
    /// Replaces the inputs of a result.
    pub(crate) fn set(&mut self, key: &K, inputs: BTreeSet<ResolverInput>) {
        for input in self.inputs.remove(key).into_iter().flatten() {
            remove_member(&mut self.readers, &input, key);
        }
        for input in &inputs {
            (self.readers.entry(input.clone()).or_default()).insert(key.clone());
        }
        if !inputs.is_empty() {
            self.inputs.insert(key.clone(), Vec::from_iter(inputs));
        }
    }

    /// Marks the results that read `input`.
    pub(crate) fn invalidate(&mut self, input: &ResolverInput) {
        let readers = self.readers.get(input).into_iter().flatten();
        self.dirty.extend(readers.cloned());
    }

    pub(crate) fn is_read(&self, input: &ResolverInput) -> bool {
        self.readers.contains_key(input)
    }
}

/// Removes a member from a set, and the set from the map if it is then empty.
pub(crate) fn remove_member<K: Ord, V: Ord>(
    map: &mut BTreeMap<K, BTreeSet<V>>,
    key: &K,
    member: &V,
) {
    if map
        .get_mut(key)
        .is_some_and(|set| set.remove(member) && set.is_empty())
    {
        map.remove(key);
    }
}
