//! The table of MeshGateways, indexed by selector.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::gateway_api::GATEWAY_TAG;
use torii_resource::tags::Tags;

use crate::index::lookup::SelectorIndex;
use crate::model::Gateway;
use crate::select;

/// MeshGateways of one mesh by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Gateways {
    by_name: BTreeMap<Arc<str>, Arc<Gateway>>,
    by_selector: SelectorIndex,
}

impl Gateways {
    /// Adds, replaces or removes a MeshGateway and returns the previous one.
    pub(super) fn put(
        &mut self,
        name: &str,
        gateway: Option<Arc<Gateway>>,
    ) -> Option<Arc<Gateway>> {
        let before = self.by_name.remove(name);
        if let Some(before) = &before {
            self.by_selector.remove(name, &before.selectors);
        }
        if let Some(gateway) = gateway {
            let name: Arc<str> = Arc::from(name);
            self.by_selector.insert(&name, &gateway.selectors);
            self.by_name.insert(name, gateway);
        }
        before
    }

    /// Returns the MeshGateway that a proxy with these tags in `namespace` uses. There is none if
    /// the best match does not allow the namespace.
    pub(super) fn select(&self, tags: &Tags, namespace: Option<&str>) -> Option<&Arc<Gateway>> {
        if tags.contains_key(GATEWAY_TAG) {
            return None;
        }
        let candidates = self.by_selector.candidates(tags);
        let best = select::gateway(candidates.filter_map(|name| self.by_name.get(name)), tags)?;
        let mut lists = best.namespaces.iter();
        lists.all(|list| list.allows(namespace)).then_some(best)
    }

    /// Returns the MeshGateways that also select these tags but lose to `winner`, each with whether
    /// its selector is equally specific.
    pub(super) fn shadowed(&self, tags: &Tags, winner: &Gateway) -> Vec<(&Arc<Gateway>, bool)> {
        let candidates = self
            .by_selector
            .candidates(tags)
            .filter_map(|name| self.by_name.get(name));
        select::shadowed(candidates, tags, winner)
    }

    /// Returns all MeshGateways, sorted by name.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Gateway>> {
        self.by_name.values()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}
