//! Records which object goes to the zones of which other, in both directions.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;

/// A Gateway, or the MeshGateways of a mesh.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ancestor {
    Gateway(NamespacedName),
    Mesh(String),
}

/// Something that has zones. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Node {
    Ancestor(Ancestor),
    /// A gateway, ListenerSet or route. Its own spec gives its ancestors.
    Target(ResourceKey),
    /// A TLSSecret as listeners use it. It goes only with Gateways, so the graph has no cycle.
    Secret(ResourceKey),
    /// The edge policies of one kind in one namespace, as a ReferenceGrant names them.
    Policies {
        kind: String,
        namespace: String,
    },
    /// Any other object, which has the ancestors of its sources.
    Object(ResourceKey),
}

/// A node, and a source whose zones it goes to.
pub(super) type Link = (Node, Node);
/// No stored second node is `None`, which only starts a range.
type Pair = (Arc<Node>, Option<Arc<Node>>);

/// The links of all resources. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub(super) struct Graph {
    /// With the number of resources that have each link.
    sources: OrdMap<Pair, usize>,
    dependents: OrdSet<Pair>,
}

impl Graph {
    /// Counts one resource more or less for a link. Returns whether that creates or removes it.
    pub(super) fn count(&mut self, link: &Link, is_added: bool) -> bool {
        let node = Arc::new(link.0.clone());
        let source = Arc::new(link.1.clone());
        let forward = (Arc::clone(&node), Some(Arc::clone(&source)));
        let backward = (source, Some(node));
        let before = self.sources.get(&forward).copied().unwrap_or_default();
        let after = if is_added {
            before + 1
        } else {
            before.saturating_sub(1)
        };
        if after == 0 {
            self.sources.remove(&forward);
            self.dependents.remove(&backward);
        } else {
            self.sources.insert(forward, after);
            self.dependents.insert(backward);
        }
        before == 0 || after == 0
    }

    pub(super) fn sources(&self, node: &Node) -> Vec<&Node> {
        let first: Pair = (Arc::new(node.clone()), None);
        let pairs = self
            .sources
            .range(first..)
            .take_while(|(pair, _)| *pair.0 == *node);
        pairs.filter_map(|(pair, _)| pair.1.as_deref()).collect()
    }

    pub(super) fn dependents(&self, node: &Node) -> Vec<Node> {
        let first: Pair = (Arc::new(node.clone()), None);
        let pairs = self
            .dependents
            .range(first..)
            .take_while(|pair| *pair.0 == *node);
        pairs
            .filter_map(|pair| pair.1.as_deref().cloned())
            .collect()
    }

    /// Returns the keys of some nodes, and of all that go with them.
    pub(super) fn with_dependents(&self, mut pending: Vec<Node>) -> BTreeSet<ResourceKey> {
        let mut found = BTreeSet::new();
        while let Some(node) = pending.pop() {
            if !found.contains(&node) {
                pending.extend(self.dependents(&node));
                found.insert(node);
            }
        }
        let keys = found.into_iter().filter_map(|node| match node {
            Node::Ancestor(_) | Node::Policies { .. } => None,
            Node::Target(key) | Node::Secret(key) | Node::Object(key) => Some(key),
        });
        keys.collect()
    }
}
