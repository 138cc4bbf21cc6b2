//! The encoded routes of a virtual host, with what the splits by host and by path read from them. A new
//! version decodes only the routes that have changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;

use crate::filters::{self, is_configured_by_routes};
use crate::route_summary::RouteSummary;
use crate::route_tree::leaves::TreeRoute;
use crate::slot::SlotFilters;
use crate::wire::view::Node;

/// If this many consecutive routes are changed or removed, all later ones are decoded again.
const MAX_SKIPPED_ROUTES: usize = 32;

/// One version of the routes of a virtual host.
#[derive(Clone, Debug, Default)]
pub(super) struct HostRoutes {
    /// In Envoy's order.
    pub(super) list: Vec<HostRoute>,
    next_id: u64,
}

/// An encoded route, and what was read from it.
#[derive(Clone, Debug)]
pub(super) struct HostRoute {
    /// In all versions of a host, routes with the same ID have the same bytes.
    pub(super) id: u64,
    pub(super) encoded: Bytes,
    /// `None` if a path cannot select the route.
    pub(super) place: Option<TreeRoute>,
    pub(super) clusters: Box<[Arc<str>]>,
    /// The filters that run only if a route configures them, as this one does.
    pub(super) filters: Box<[String]>,
    pub(super) slot_filters: SlotFilters,
    /// Whether the route works the same if only a second lookup finds it.
    ///
    /// Envoy decides which filters and upgrades are enabled from the first lookup. A route may therefore
    /// enable or disable no upgrades, and only the filters that can run for every request. An internal
    /// redirect looks up a route after the scope key has been removed.
    pub(super) can_split: bool,
}

impl HostRoutes {
    /// Replaces the routes, and decodes those that are new.
    pub(super) fn update(&mut self, routes: Vec<Bytes>) {
        let mut known = std::mem::take(&mut self.list).into_iter();
        let read = |encoded: Bytes| {
            let mut next = known.as_slice().iter().take(MAX_SKIPPED_ROUTES);
            let position = next.position(|old| old.encoded == encoded);
            if let Some(old) = position.and_then(|position| known.nth(position)) {
                // The old bytes would keep the whole previous body in memory.
                return HostRoute { encoded, ..old };
            }
            self.next_id += 1;
            HostRoute::new(self.next_id, encoded)
        };
        self.list = routes.into_iter().map(read).collect();
    }

    /// Returns the clusters of all backends and mirrors.
    pub(super) fn clusters(&self) -> BTreeSet<&Arc<str>> {
        self.list.iter().flat_map(|route| &route.clusters).collect()
    }
}

impl HostRoute {
    fn new(id: u64, encoded: Bytes) -> Self {
        let route = RouteSummary::decode(&*encoded).unwrap_or_default();
        let path = route
            .matcher
            .as_ref()
            .map(|matcher| &matcher.path_specifier);
        // A CONNECT request has no path.
        let is_connect = matches!(path, Some(Some(PathSpecifier::ConnectMatcher(_))));
        let mut configs = route.filter_configs.iter();
        Self {
            id,
            slot_filters: SlotFilters::configured_by(Node::Route, &encoded),
            encoded,
            place: if is_connect { None } else { route.tree_route() },
            clusters: route.clusters().map(Arc::from).collect(),
            filters: filters::enabled_by(&route.filter_configs).collect(),
            can_split: configs.all(|(name, config)| is_configured_by_routes(name, config))
                && !route.has_upgrades_or_redirects(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_routes_keep_their_ids_and_no_id_is_reused() {
        let mut routes = HostRoutes::default();
        let mut update = |names: &[&'static str]| {
            routes.update(names.iter().copied().map(Bytes::from).collect());
            routes.list.iter().map(|route| route.id).collect::<Vec<_>>()
        };
        assert_eq!(update(&["a", "b", "c"]), [1, 2, 3]);
        assert_eq!(update(&["d", "a", "c"]), [4, 1, 3]);
        assert_eq!(update(&["a"]), [1]);
        assert_eq!(update(&["a", "e"]), [1, 5]);
    }
}
