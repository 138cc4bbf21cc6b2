//! The table of Dataplanes.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::{IndexedDataplane, IndexedInbound, PackedSidecar};

/// Dataplanes of one mesh by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Dataplanes {
    by_name: BTreeMap<Arc<str>, IndexedDataplane>,
}

impl Dataplanes {
    /// Adds, replaces or removes a Dataplane and returns the previous one.
    pub(super) fn put(
        &mut self,
        name: &str,
        dataplane: Option<IndexedDataplane>,
    ) -> Option<IndexedDataplane> {
        match dataplane {
            Some(dataplane) => self.by_name.insert(dataplane.name.clone(), dataplane),
            None => self.by_name.remove(name),
        }
    }

    /// Returns the proxy with this name, unless it is a builtin gateway.
    pub(super) fn sidecar(&self, name: &str) -> Option<&PackedSidecar> {
        self.by_name.get(name)?.sidecar.as_ref()
    }

    /// Returns all proxies except builtin gateways, sorted by name.
    pub(super) fn sidecars(&self) -> impl Iterator<Item = (&Arc<str>, &PackedSidecar)> {
        self.by_name
            .iter()
            .filter_map(|(name, dataplane)| Some((name, dataplane.sidecar.as_ref()?)))
    }

    pub(super) fn inbounds(&self, name: &str) -> &[IndexedInbound] {
        self.by_name
            .get(name)
            .map_or(&[], |dataplane| &dataplane.inbounds)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &IndexedDataplane> {
        self.by_name.values()
    }

    pub(super) fn get(&self, name: &str) -> Option<&IndexedDataplane> {
        self.by_name.get(name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}
