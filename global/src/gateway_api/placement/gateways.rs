//! Keeps the zones of the Gateways and meshes.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::gateway_api::{NamespacedName, SourceMeta};
use torii_resource::meta::label;
use torii_resource::{ResourceKey, ZoneSelection};
use torii_store::View;

use super::graph::{Ancestor, Node};
use super::{GatewayPlacement, GatewayZones, mesh_zones};

impl GatewayPlacement {
    pub(super) fn read_zones(&mut self) {
        let view = &self.view;
        self.gateways = view
            .list("Gateway")
            .filter_map(|gateway| read_gateway(view, &gateway.key))
            .collect();
        let mut distinct: Vec<GatewayZones> = Vec::new();
        for zones in self.gateways.values() {
            if !distinct.contains(zones) {
                distinct.push(zones.clone());
            }
        }
        self.distinct_zones = distinct.into();
        let meshes = view.list("Mesh").map(|mesh| {
            let zones = GatewayZones {
                selected: ZoneSelection::All,
                mesh: mesh_zones(view, &mesh.key.name),
            };
            (mesh.key.name.clone(), zones)
        });
        self.meshes = Arc::new(meshes.collect());
    }

    /// Adds the new Gateways among `changed`, and extends `moved` with what refers to them.
    ///
    /// Returns `false` if the placement must be rebuilt: a Gateway was moved or removed, or is the
    /// first with its zones, which may lack the objects that go with every Gateway.
    pub(super) fn add_gateways(
        &mut self,
        old_view: &View,
        changed: &BTreeSet<&ResourceKey>,
        moved: &mut Vec<Node>,
    ) -> bool {
        for &key in changed {
            if key.kind.as_str() != "Gateway" {
                continue;
            }
            let before = read_gateway(old_view, key);
            let after = read_gateway(&self.view, key);
            if before == after {
                continue;
            }
            let Some((name, zones)) = after else {
                return false;
            };
            if before.is_some()
                || self.gateways.contains_key(&name)
                || !self.distinct_zones.contains(&zones)
            {
                return false;
            }
            self.gateways.insert(name.clone(), zones);
            moved.push(Node::Target(key.clone()));
            let gateway = Node::Ancestor(Ancestor::Gateway(name));
            for node in self.graph.dependents(&gateway) {
                // `parent_links` no longer returns this link.
                if matches!(node, Node::Target(_)) {
                    self.graph.count(&(node.clone(), gateway.clone()), false);
                }
                moved.push(node);
            }
        }
        true
    }
}

fn read_gateway(view: &View, key: &ResourceKey) -> Option<(NamespacedName, GatewayZones)> {
    let gateway = view.get(key)?;
    let zones = GatewayZones {
        selected: ZoneSelection::from_labels(&gateway.labels),
        mesh: mesh_zones(view, gateway.label(label::MESH).unwrap_or("default")),
    };
    Some((SourceMeta::of(gateway).name, zones))
}
