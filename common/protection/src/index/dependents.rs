//! Finds what a change to some listeners can affect. For Gateways and ListenerSets, that takes no scan.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::edge::GatewayPort;
use torii_resource::gateway_api::copy_name;

use super::{HostKey, ProtectionIndex};
use crate::listener::{Listener, PARENT_KINDS};
use crate::route::KUMA_ROUTE_KINDS;

fn is_mesh_gateway(key: &ResourceKey) -> bool {
    key.kind.as_str() == "MeshGateway"
}

impl ProtectionIndex {
    /// Returns the routes on the listeners of `parents`, and all routes in the mesh of a MeshGateway.
    pub(super) fn routes_of(&self, parents: &BTreeSet<ResourceKey>) -> BTreeSet<ResourceKey> {
        let mut found = BTreeSet::new();
        let mut meshes = BTreeSet::new();
        for parent in parents {
            if is_mesh_gateway(parent) {
                meshes.insert(&parent.mesh);
            } else {
                found.extend(self.resolver.routes_on(parent));
            }
        }
        for mesh in meshes {
            for kind in KUMA_ROUTE_KINDS {
                let later = self.routes.range(ResourceKey::new(kind, mesh, "")..);
                let keys = later.map(|(key, _)| key.clone());
                found.extend(keys.take_while(|key| key.kind.as_str() == kind && key.mesh == *mesh));
            }
        }
        found
    }

    /// Returns the routes on the listeners of the gateways and ListenerSets among `targets`.
    pub(super) fn routes_on(&self, targets: &BTreeSet<ResourceKey>) -> Vec<ResourceKey> {
        let mut parents = targets.clone();
        parents.retain(|target| PARENT_KINDS.contains(&target.kind.as_str()));
        let mut owners = parents.clone();
        for parent in &parents {
            owners.extend(self.resolver.sets_of(parent).into_iter().cloned());
        }
        let mut found = Vec::new();
        for key in self.routes_of(&owners) {
            let matches = self
                .routes
                .get(&key)
                .into_iter()
                .flat_map(|route| &route.matches);
            let mut listeners = matches.map(|entry| &entry.listener);
            if listeners.any(|listener| {
                parents.contains(&listener.owner) || parents.contains(&listener.gateway)
            }) {
                found.push(key);
            }
        }
        found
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
    use torii_resource::gateway_api::original_name;
    use torii_resource::{Mode, Resource, Stamp};

    use super::*;

    fn write(kind: &str, name: &str, spec: &Value) -> (ResourceKey, Option<Arc<Resource>>) {
        let key = ResourceKey::new(kind, "", name);
        let resource = Resource {
            key: key.clone(),
            labels: [("kuma.io/display-name", original_name(kind, name))]
                .into_iter()
                .collect(),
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
            let written = ResourceKey::new("Gateway", "", "edge.x");
            assert_eq!(index.port_listeners(&written).len(), 2, "{name}");

            index.update(&[(key, None)]);
            assert!(index.routes.values().all(|route| route.matches.is_empty()));
        }
    }
}
