//! Finds what a change to some listeners can affect. For Gateways and ListenerSets, that takes no scan.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::edge::GatewayPort;
use torii_resource::gateway_api::{ListenerSet, SourceMeta, copy_name, original_name};
use torii_resource::{JsonKind as _, ResourceKey};

use super::{HostKey, Parent, ProtectionIndex};
use crate::budget::{paired_with, written_key};
use crate::listener::{Listener, PARENT_KINDS};
use crate::route::Route;

fn is_mesh_gateway(key: &ResourceKey) -> bool {
    key.kind.as_str() == "MeshGateway"
}

/// Returns the key of the parent that a ListenerSet names, or `None` for other kinds.
fn named_gateway(parent: &Parent) -> Option<ResourceKey> {
    if parent.resource.key.kind.as_str() != "ListenerSet" {
        return None;
    }
    let set = ListenerSet::decode(&parent.resource.spec).ok()?;
    let namespace = SourceMeta::of(&parent.resource).name.namespace;
    let (kind, name) = set.parent_ref.target(&namespace)?;
    Some(written_key(&ResourceKey::new(
        kind,
        "",
        &name.resource_name(),
    )))
}

impl ProtectionIndex {
    pub(super) fn link_route(
        &mut self,
        key: &ResourceKey,
        old: Option<&Route>,
        new: Option<&Route>,
    ) {
        for parent in old.iter().flat_map(|route| &route.parents) {
            self.routes_by_parent
                .remove(&(parent.clone(), Some(key.clone())));
        }
        for parent in new.iter().flat_map(|route| &route.parents) {
            self.routes_by_parent
                .insert((parent.clone(), Some(key.clone())));
        }
    }

    pub(super) fn link_set(
        &mut self,
        key: &ResourceKey,
        old: Option<&Parent>,
        new: Option<&Parent>,
    ) {
        if let Some(gateway) = old.and_then(named_gateway) {
            self.sets_by_gateway.remove(&(gateway, Some(key.clone())));
        }
        if let Some(gateway) = new.and_then(named_gateway) {
            self.sets_by_gateway.insert((gateway, Some(key.clone())));
        }
    }

    /// Returns the ListenerSets that may attach to one of `parents`.
    pub(super) fn sets_of<'a>(
        &self,
        parents: impl Iterator<Item = &'a ResourceKey>,
    ) -> Vec<ResourceKey> {
        parents
            .flat_map(|key| paired_with(&self.sets_by_gateway, &written_key(key)))
            .collect()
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
        if namespaces.is_empty() && !parents.iter().any(is_mesh_gateway) {
            let keys: BTreeSet<_> = written
                .iter()
                .flat_map(|parent| paired_with(&self.routes_by_parent, parent))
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
        let mut routes = if parents.iter().any(is_mesh_gateway) {
            self.routes.values().cloned().collect()
        } else {
            let mut owners = parents.clone();
            owners.extend(self.sets_of(parents.iter()));
            self.routes_of(&owners, &BTreeSet::new())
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

    /// Returns at least one listener of each port of the gateways that can have the proxies of `gateway`:
    /// the MeshGateways of its mesh, or the Gateway itself and the global one with its name.
    pub(crate) fn port_listeners<'a>(&'a self, gateway: &'a ResourceKey) -> Vec<&'a Listener> {
        let mut found = Vec::new();
        if is_mesh_gateway(gateway) {
            for parent in self.mesh_gateways(&gateway.mesh) {
                found.extend(parent.listeners.iter().map(Arc::as_ref));
            }
            return found;
        }
        let copy = ResourceKey::new("Gateway", "", &copy_name(&gateway.name));
        for key in [gateway, &copy] {
            let first = GatewayPort {
                gateway: key.clone(),
                number: 0,
                protocol: String::new(),
            };
            let start: HostKey = (Arc::new(first), String::new());
            let mut next = self.listeners.range(start..).next();
            while let Some(((port, _), listeners)) = next
                && port.gateway == *key
            {
                found.extend(listeners.first().map(Arc::as_ref));
                let end: HostKey = (Arc::clone(port), char::MAX.to_string());
                next = self.listeners.range(end..).next();
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use torii_resource::{Mode, Resource, Stamp};

    use super::*;

    fn write(kind: &str, name: &str, spec: &Value) -> (ResourceKey, Option<Arc<Resource>>) {
        let key = ResourceKey::new(kind, "", name);
        let resource = Resource {
            key: key.clone(),
            labels: [].into(),
            spec: spec.to_string().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        (key, Some(Arc::new(resource)))
    }

    #[test]
    fn routes_and_listener_sets_follow_gateway_that_comes_and_goes() {
        let allowed = json!({"namespaces": {"from": "All"}});
        let listeners = |port: u32| json!([{"name": "web", "protocol": "HTTP", "port": port, "allowedRoutes": allowed}]);
        let gateway = json!({"listeners": listeners(80), "allowedListeners": allowed});
        let set = json!({"parentRef": {"name": "edge"}, "listeners": listeners(81)});
        let direct = json!({"parentRefs": [{"name": "edge"}]});
        let indirect = json!({"parentRefs": [{"kind": "ListenerSet", "name": "set"}]});
        for name in ["edge.x".to_owned(), copy_name("edge.x")] {
            let mut index = ProtectionIndex::new(&Mode::Zone(String::new()));
            index.update(&[
                write("ListenerSet", "set.x", &set),
                write("HTTPRoute", "direct.x", &direct),
                write("HTTPRoute", "indirect.x", &indirect),
            ]);
            let key = ResourceKey::new("Gateway", "", &name);
            let targets = BTreeSet::from([key.clone()]);
            index.update(&[write("Gateway", &name, &gateway)]);
            assert_eq!(index.routes_on(&targets).len(), 2, "{name}");
            let written = written_key(&key);
            assert_eq!(index.port_listeners(&written).len(), 2, "{name}");

            index.update(&[(key, None)]);
            assert!(index.routes.values().all(|route| route.matches.is_empty()));
        }
    }
}
