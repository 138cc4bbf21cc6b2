//! Chooses the path prefixes of a matcher tree, and the routes to list under each.
//!
//! Envoy selects the longest prefix of the path and never leaves its list, even if no route in it
//! matches (`findings/envoy-route-list-ends-matcher-search.sh`). A list must therefore repeat the
//! routes with shorter keys that can match its paths. A prefix gets a list only if it has at least
//! as many routes of its own as it must repeat, so all lists together hold at most twice as many
//! routes as the virtual host.

use std::collections::BTreeMap;

use crate::route_tree::path_key::PathKey;

/// Minimum number of routes that a prefix of a tree needs for a list of its own. Envoy checks a few
/// more routes faster than it loads another list.
pub(super) const MIN_OWN_ROUTES: usize = 4;

/// The properties of a route that determine its place in the tree.
#[derive(Clone, Debug)]
pub(crate) struct TreeRoute {
    pub(crate) key: PathKey,
    /// Whether the route may be in more than one list.
    pub(crate) can_copy: bool,
    /// How many plain routes a copy of it is worth. At least 1.
    pub(crate) weight: usize,
}

/// Ascending indexes of routes, by path prefix. The empty prefix is for all remaining requests.
pub(crate) type Leaves<'a> = BTreeMap<&'a str, Vec<usize>>;

/// Distributes routes over prefixes. The list of the longest prefix of any path contains every
/// route whose key allows that path. No list is empty. A prefix needs `min_own` routes that no
/// longer one has taken, which must be at least 1.
pub(crate) fn partition<'a>(
    routes: impl IntoIterator<Item = &'a TreeRoute>,
    min_own: usize,
) -> Leaves<'a> {
    let routes: Vec<_> = routes.into_iter().collect();
    let mut sorted: Vec<usize> = (0..routes.len()).collect();
    sorted.sort_by_key(|index| &routes[*index].key.text);
    let mut builder = Builder {
        routes: &routes,
        min_own,
        inherited: Vec::new(),
        inherited_weight: 0,
        leaves: Leaves::new(),
    };
    let mut rest = builder.place(&sorted, 0);
    if !rest.is_empty() {
        rest.sort_unstable();
        builder.leaves.insert("", rest);
    }
    builder.leaves
}

struct Builder<'a, 'b> {
    routes: &'b [&'a TreeRoute],
    min_own: usize,
    /// The routes with shorter keys that can match paths with the current prefix.
    inherited: Vec<usize>,
    inherited_weight: usize,
    leaves: Leaves<'a>,
}

impl Builder<'_, '_> {
    /// Creates the lists for `group`, which is sorted by key and shares a prefix of `depth` bytes.
    /// Returns the routes that are left for the list of a shorter prefix.
    fn place(&mut self, group: &[usize], depth: usize) -> Vec<usize> {
        let routes = self.routes;
        if group.len() < self.min_own.max(self.inherited_weight) {
            return group.to_vec();
        }
        let text = |index: usize| routes[index].key.text.as_str();
        let next_byte = |index: usize| text(index).as_bytes()[depth];
        let (ending, mut longer) =
            group.split_at(group.partition_point(|i| text(*i).len() == depth));
        let mut indexes = ending.to_vec();
        while let Some(byte) = longer.first().copied().map(next_byte) {
            let child;
            (child, longer) = longer.split_at(longer.partition_point(|i| next_byte(*i) == byte));
            let shared = ending.iter().filter(|i| routes[**i].key.allows_next(byte));
            if shared.clone().any(|index| !routes[*index].can_copy) {
                indexes.extend(child);
                continue;
            }
            let count = self.inherited.len();
            let weight: usize = shared.clone().map(|index| routes[*index].weight).sum();
            self.inherited.extend(shared);
            self.inherited_weight += weight;
            indexes.extend(self.place(child, depth + 1));
            self.inherited.truncate(count);
            self.inherited_weight -= weight;
        }
        if depth > 0 && indexes.len() >= self.min_own.max(self.inherited_weight) {
            indexes.extend(&self.inherited);
            indexes.sort_unstable();
            let prefix = &text(group[0])[..depth];
            self.leaves.insert(prefix, std::mem::take(&mut indexes));
        }
        indexes
    }
}
