//! Records what each result was computed from, so that a change recomputes only those results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;

use crate::MeshBackend;
use crate::multimap::MultiMap;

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
    /// Which ports of a Service the failover ports of other zones lead to.
    Offers(NamespacedName),
    /// The resolved edge policy with this key.
    Policy(ResourceKey),
    /// The edge policies that target the Gateway or ListenerSet with this key.
    Policies(ResourceKey),
    /// The ACMECertificates that write a Secret.
    Orders(NamespacedName),
    /// What a backend in a mesh resolves to.
    Mesh(Arc<str>, MeshBackend),
}

/// The inputs of results of one type, and the results that must be recomputed.
#[derive(Clone, Debug)]
pub(crate) struct InputIndex<K> {
    inputs: BTreeMap<Arc<K>, Box<[Arc<ResolverInput>]>>,
    /// All readers of an input share one copy of it.
    readers: MultiMap<Arc<ResolverInput>, Arc<K>>,
    pub(crate) dirty: BTreeSet<K>,
}

impl<K> Default for InputIndex<K> {
    fn default() -> Self {
        Self {
            inputs: BTreeMap::new(),
            readers: MultiMap::default(),
            dirty: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> InputIndex<K> {
    /// Replaces the inputs of a result.
    pub(crate) fn set(&mut self, key: &K, inputs: BTreeSet<ResolverInput>) {
        self.set_shared(&Arc::new(key.clone()), inputs);
    }

    /// Like [`Self::set`], without copying the key.
    pub(crate) fn set_shared(&mut self, key: &Arc<K>, inputs: BTreeSet<ResolverInput>) {
        for input in self.inputs.remove(key).into_iter().flatten() {
            self.readers.remove(input, key.clone());
        }
        let mut shared = Vec::with_capacity(inputs.len());
        for input in inputs.into_iter().map(Arc::new) {
            let next = self.readers.iter_from(input.clone()).next();
            let known = next.map(|(own, _)| own).filter(|own| **own == input);
            let input = known.cloned().unwrap_or(input);
            self.readers.insert(input.clone(), key.clone());
            shared.push(input);
        }
        if !shared.is_empty() {
            self.inputs.insert(key.clone(), shared.into());
        }
    }

    /// Marks the results that read `input`.
    pub(crate) fn invalidate(&mut self, input: &ResolverInput) {
        let readers = self.readers.get(&Arc::new(input.clone()));
        self.dirty.extend(readers.map(|key| K::clone(key)));
    }

    pub(crate) fn is_read(&self, input: &ResolverInput) -> bool {
        self.readers.get(&Arc::new(input.clone())).next().is_some()
    }
}
