//! What the health endpoint counts when a service also runs in other zones, and what a drain changes.

use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_ir::{self as ir, HealthAnswer};
use torii_resource::ResourceKey;
use torii_resource::kinds::ZoneDrain;
use torii_translate::Translator;

use crate::support::{changes, parse_resources};

const RESOURCES: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Dataplane
name: gw
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw, kuma.io/zone: east}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: app
selectors: [{match: {kuma.io/service: gw}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: app}}]}]}}
---
type: GlobalTrafficPolicy
name: gw.ns
spec: {targetRefs: [{kind: MeshGateway, name: gw}], health: {minHealthyPercent: 60}}
---
type: Dataplane
name: a
networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: app, kuma.io/zone: east}}]}
---
type: Dataplane
name: b
networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: app, kuma.io/zone: east}}]}
---
type: ZoneIngress
name: west
zone: west
networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 10.1.0.1, advertisedPort: 10001}
availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: app, kuma.io/zone: west}}]
---
type: ZoneIngress
name: east
networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 10.0.0.9, advertisedPort: 10001}";

struct Zone {
    index: Index,
    translator: Translator,
}

impl Zone {
    fn new() -> Self {
        let mut index = Index::new("east").with_placeholders();
        index.apply(changes(&parse_resources(RESOURCES).0));
        let translator = Translator::default();
        Self { index, translator }
    }

    fn gateway(&mut self) -> ir::Gateway {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = self.index.view(&id).unwrap();
        self.translator.translate(&view.group).gateway
    }

    /// Returns the answer while the endpoint at the address `failing` fails.
    fn answer(&mut self, failing: &str) -> HealthAnswer {
        let gateway = self.gateway();
        let table = gateway.route_tables.values().next().unwrap();
        let endpoint = table.hosts[0].health.as_ref().unwrap();
        let condition = endpoint.condition("shop.example").unwrap();
        endpoint.answer(condition, &gateway, |_, endpoint| endpoint.host == failing)
    }

    fn probed(&mut self) -> Vec<String> {
        let endpoints = self.gateway().endpoints;
        let mut clusters = endpoints.iter();
        let probe = clusters.find(|(name, _)| name.starts_with(ir::name::PROBE_PREFIX));
        probe
            .unwrap()
            .1
            .endpoints
            .iter()
            .map(|endpoint| endpoint.host.clone())
            .collect()
    }

    fn remove_instances(&mut self) {
        let keys = ["a", "b"].map(|name| ResourceKey::new("Dataplane", "default", name));
        self.index.apply(keys.map(|key| (key, None)));
    }

    fn set_drained(&mut self, zone: &str, is_drained: bool) {
        let order = ZoneDrain {
            reason: String::new(),
            close_connections_after: 60,
        };
        let copy = Arc::new(order.to_config(zone));
        self.index
            .apply([(copy.key.clone(), is_drained.then_some(copy))]);
    }
}

fn failover_zones(answer: HealthAnswer) -> Vec<String> {
    match answer {
        HealthAnswer::Unhealthy { failover_zones, .. } => failover_zones,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_local_endpoints_count() {
    let mut zone = Zone::new();
    assert_eq!(zone.probed(), ["10.0.0.2", "10.0.0.3"]);
    assert_eq!(zone.answer("10.1.0.1"), HealthAnswer::Healthy);
    assert_eq!(failover_zones(zone.answer("10.0.0.2")), [""; 0]);
    zone.remove_instances();
    assert_eq!(zone.probed(), [""; 0]);
    assert_eq!(failover_zones(zone.answer("")), ["west"]);
}

#[test]
fn drained_zone_gets_no_traffic_through_its_ingress() {
    let mut zone = Zone::new();
    zone.remove_instances();
    zone.set_drained("west", true);
    assert_eq!(failover_zones(zone.answer("")), [""; 0]);
    zone.set_drained("west", false);
    assert_eq!(failover_zones(zone.answer("")), ["west"]);
}

#[test]
fn drain_changes_no_listener_or_cluster_and_withdraws_services() {
    let mut zone = Zone::new();
    let before = zone.gateway();
    assert!(!zone.index.available_services().is_empty());
    zone.set_drained("east", true);
    let drained = zone.gateway();
    assert_eq!(zone.answer(""), HealthAnswer::Drained);
    assert!(zone.index.available_services().is_empty());
    assert_eq!(drained.listeners, before.listeners);
    assert_eq!(drained.clusters, before.clusters);
    zone.set_drained("east", false);
    assert_eq!(zone.gateway(), before);
}
