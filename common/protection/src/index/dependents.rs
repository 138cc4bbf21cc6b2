//! Finds what a change to some listeners can affect. For ListenerSets, that takes no scan.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::original_name;

use super::{HostKey, ProtectionIndex};
use crate::budget::paired_with;
use crate::listener::{Listener, PARENT_KINDS};
use crate::route::Route;

fn is_set(key: &ResourceKey) -> bool {
    key.kind.as_str() == "ListenerSet"
}

impl ProtectionIndex {
    pub(super) fn link_route(
        &mut self,
        key: &ResourceKey,
        old: Option<&Route>,
        new: Option<&Route>,
    ) {
        for parent in old.iter().flat_map(|route| &route.parents) {
            if is_set(parent) {
                self.routes_by_set
                    .remove(&(parent.clone(), Some(key.clone())));
            }
        }
        for parent in new.iter().flat_map(|route| &route.parents) {
            if is_set(parent) {
                self.routes_by_set
                    .insert((parent.clone(), Some(key.clone())));
            }
        }
    }

    /// Returns the routes that may attach to one of `parents`, or that are in one of `namespaces`.
    pub(super) fn routes_of(
        &self,
        parents: &BTreeSet<ResourceKey>,
        namespaces: &BTreeSet<&str>,
    ) -> Vec<Arc<Route>> {
        let mut written = BTreeSet::new();
        for key in parents {
            let kind = key.kind.as_str();
            written.insert(ResourceKey::new(
                kind,
                &key.mesh,
                original_name(kind, &key.name),
            ));
        }
        if namespaces.is_empty() && parents.iter().all(is_set) {
            let keys: BTreeSet<_> = written
                .iter()
                .flat_map(|set| paired_with(&self.routes_by_set, set))
                .collect();
            return keys
                .iter()
                .filter_map(|key| self.routes.get(key))
                .cloned()
                .collect();
        }
        let meshes: BTreeSet<_> = parents.iter().map(|parent| &parent.mesh).collect();
        let mut found = Vec::new();
        for (key, route) in &self.routes {
            let namespace = route
                .rules
                .first()
                .and_then(|rule| rule.namespace.as_deref());
            if namespace.is_some_and(|name| namespaces.contains(name))
                || route.parents.iter().any(|parent| written.contains(parent))
                || !key.mesh.is_empty() && meshes.contains(&key.mesh)
            {
                found.push(Arc::clone(route));
            }
        }
        found
    }

    /// Returns the routes on the listeners of the gateways and ListenerSets among `targets`.
    pub(super) fn routes_on(&self, targets: &BTreeSet<ResourceKey>) -> Vec<ResourceKey> {
        let mut parents = targets.clone();
        parents.retain(|target| PARENT_KINDS.contains(&target.kind.as_str()));
        let mut routes = if parents.iter().all(is_set) {
            self.routes_of(&parents, &BTreeSet::new())
        } else {
            self.routes.values().cloned().collect()
        };
        routes.retain(|route| {
            let mut listeners = route.matches.iter().map(|entry| &entry.listener);
            listeners.any(|listener| {
                parents.contains(&listener.owner) || parents.contains(&listener.gateway)
            })
        });
        routes
            .iter()
            .map(|route| route.resource.key.clone())
            .collect()
    }

    /// Returns at least one listener of each port of each gateway.
    pub(crate) fn port_listeners(&self) -> Vec<&Listener> {
        let mut found = Vec::new();
        let mut next = self.listeners.iter().next();
        while let Some(((port, _), listeners)) = next {
            found.extend(listeners.first().map(Arc::as_ref));
            let end: HostKey = (Arc::clone(port), char::MAX.to_string());
            next = self.listeners.range(end..).next();
        }
        // MeshGateways with the same selectors share their ports.
        for (_, parent) in self
            .parents
            .range(ResourceKey::new("MeshGateway", "", "")..)
        {
            found.extend(parent.listeners.iter().map(Arc::as_ref));
        }
        found
    }
}
