//! Records what each result was computed from, so that a change recomputes only those results.

use std::collections::BTreeSet;
use std::sync::Arc;

use by_address::ByAddress;
use imbl::{OrdMap, OrdSet};

use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;

use crate::MeshBackend;

/// An input of the resolver, whether or not it exists.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ResolverInput {
    /// The objects of a kind with this name. For a Service, all but its endpoints.
    Object(&'static str, NamespacedName),
    /// The ReferenceGrants in a namespace.
    Grants(Arc<str>),
    /// The resolved listeners of a Gateway or ListenerSet.
    Parent(&'static str, NamespacedName),
    /// The resolved BackendTLSPolicies of a Service.
    BackendTls(NamespacedName),
    /// A Service with its endpoints.
    Endpoints(NamespacedName),
    /// Which ports of a Service the failover ports of other zones lead to.
    Offers(NamespacedName),
    /// The resolved edge policy with this key, or whether such an ACMECertificate fits its budget.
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
pub(crate) struct InputIndex<K: Ord> {
    inputs: OrdMap<Arc<K>, Box<[Arc<ResolverInput>]>>,
    /// All readers of an input share one copy of it. An input can have many readers, so each is
    /// identified by the address of its key in `inputs`. No set is empty.
    readers: OrdMap<Arc<ResolverInput>, OrdSet<ByAddress<Arc<K>>>>,
    pub(crate) dirty: BTreeSet<K>,
}

impl<K: Ord> Default for InputIndex<K> {
    fn default() -> Self {
        Self {
            inputs: OrdMap::new(),
            readers: OrdMap::new(),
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
        if let Some((reader, inputs)) = self.inputs.remove_with_key(key) {
            let reader = ByAddress(reader);
            for input in inputs {
                let Some(readers) = self.readers.get_mut(&input) else {
                    continue;
                };
                readers.remove(&reader);
                if readers.is_empty() {
                    self.readers.remove(&input);
                }
            }
        }
        let mut shared = Vec::with_capacity(inputs.len());
        for input in inputs {
            let input = match self.readers.get_key_value(&input) {
                Some((known, _)) => Arc::clone(known),
                None => Arc::new(input),
            };
            let readers = self.readers.entry(Arc::clone(&input)).or_default();
            readers.insert(ByAddress(Arc::clone(key)));
            shared.push(input);
        }
        if !shared.is_empty() {
            self.inputs.insert(key.clone(), shared.into());
        }
    }

    /// Marks the results that read `input`.
    pub(crate) fn invalidate(&mut self, input: &ResolverInput) {
        let readers = self.readers.get(input).into_iter().flatten();
        self.dirty.extend(readers.map(|key| K::clone(key)));
    }

    pub(crate) fn is_read(&self, input: &ResolverInput) -> bool {
        self.readers.contains_key(input)
    }
}
