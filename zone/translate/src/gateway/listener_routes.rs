//! Indexes the routes of a listener by hostname, so that a change to one route does not parse the
//! hostnames of all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::IndexedRoute;

use crate::kuma::virtual_hosts::RoutesByHostname;
use crate::routing::difference;

/// The routes of one listener as of the previous translation.
#[derive(Clone, Debug, Default)]
pub(super) struct ListenerRoutes {
    /// Sorted by name.
    routes: Vec<Arc<IndexedRoute>>,
    pub(super) by_hostname: RoutesByHostname,
}

/// The version of a route before and after a change. `None` if the listener did not have it.
pub(super) type RouteVersions = (Option<Arc<IndexedRoute>>, Option<Arc<IndexedRoute>>);

impl ListenerRoutes {
    /// Replaces the routes, which must be sorted by name. Returns those that changed, by name.
    pub(super) fn update(
        &mut self,
        routes: &[Arc<IndexedRoute>],
    ) -> BTreeMap<Arc<str>, RouteVersions> {
        let before = self.routes.iter().map(|route| (&route.name, route));
        let changes = difference(before, routes.iter().map(|route| (&route.name, route)));
        let mut versions = BTreeMap::new();
        for (name, new) in changes {
            let old = match self.routes.binary_search_by(|route| route.name.cmp(&name)) {
                Ok(index) => Some(self.routes.remove(index)),
                Err(_) => None,
            };
            if let Some(old) = &old {
                self.by_hostname.remove(old);
            }
            if let Some(new) = new {
                let index = self.routes.partition_point(|route| route.name < name);
                self.routes.insert(index, new.clone());
                self.by_hostname.insert(new);
            }
            versions.insert(name, (old, new.cloned()));
        }
        versions
    }
}
