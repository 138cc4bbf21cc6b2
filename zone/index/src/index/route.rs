//! The table of MeshGatewayRoutes, indexed by selector.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::tags::Tags;

use crate::index::lookup::SelectorIndex;
use crate::model::IndexedRoute;

/// MeshGatewayRoutes of one mesh by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Routes {
    by_name: BTreeMap<Arc<str>, Arc<IndexedRoute>>,
    by_selector: SelectorIndex,
}

impl Routes {
    /// Adds, replaces or removes a route and returns the previous one.
    pub(super) fn put(
        &mut self,
        name: &str,
        route: Option<Arc<IndexedRoute>>,
    ) -> Option<Arc<IndexedRoute>> {
        let before = self.by_name.remove(name);
        if let Some(before) = &before {
            self.by_selector.remove(name, &before.selectors);
        }
        if let Some(route) = route {
            self.by_selector.insert(&route.name, &route.selectors);
            self.by_name.insert(route.name.clone(), route);
        }
        before
    }

    /// Returns the routes that may attach to a listener with these tags, possibly with duplicates.
    pub(super) fn candidates(&self, tags: &Tags) -> impl Iterator<Item = &Arc<IndexedRoute>> {
        let names = self.by_selector.candidates(tags);
        names.filter_map(|name| self.by_name.get(name))
    }

    /// Returns all routes, sorted by name.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<IndexedRoute>> {
        self.by_name.values()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}
