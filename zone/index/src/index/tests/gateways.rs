//! Tests MeshGateway selection, shadowing and port conflicts.

use super::dependencies::resource;
use super::{delete, id, mesh_gateway, only, proxy, put, two_gateways, view};
use crate::ProxyId;
use crate::index::Index;

#[test]
fn newer_mesh_gateway_wins_until_deleted() {
    let mut index = two_gateways();
    let newer = mesh_gateway("newer", "a", 2);
    assert_eq!(put(&mut index, newer.clone()), only(&["a"]));
    assert_eq!(
        view(&index, "a").group.gateway.as_ref().unwrap().key.name,
        "newer"
    );
    assert!(put(&mut index, mesh_gateway("older", "a", 0)).is_empty());
    assert_eq!(delete(&mut index, &newer), only(&["a"]));
    assert_eq!(
        view(&index, "a").group.gateway.as_ref().unwrap().key.name,
        "mg-a"
    );
}

#[test]
fn shadowed_mesh_gateway_is_reported() {
    let shadowed = |index: &Index| -> Vec<_> {
        let lines = index.shadowed_gateways().map(|entry| {
            let how = if entry.is_tie { "tie" } else { "rank" };
            format!(
                "{} by {}, {how}",
                entry.gateway.name, entry.shadowed_by.name
            )
        });
        lines.collect()
    };
    let mut index = two_gateways();
    assert!(shadowed(&index).is_empty());
    let newer = mesh_gateway("newer", "a", 2);
    put(&mut index, newer.clone());
    assert_eq!(shadowed(&index), ["mg-a by newer, tie"]);
    delete(&mut index, &newer);
    assert!(shadowed(&index).is_empty());

    // A wildcard gateway is expected to lose to more specific ones, so it is reported only while no
    // proxy uses it.
    let general = mesh_gateway("general", "*", 3);
    put(&mut index, general.clone());
    assert_eq!(shadowed(&index), ["general by mg-a, rank"]);
    put(&mut index, proxy("c", "c"));
    assert!(shadowed(&index).is_empty());
    // Deleting the shadowed gateway affects no proxy.
    delete(&mut index, &proxy("c", "c"));
    assert_eq!(shadowed(&index), ["general by mg-a, rank"]);
    assert!(delete(&mut index, &general).is_empty());
    assert!(shadowed(&index).is_empty());
}

#[test]
fn port_conflict_between_mesh_gateways_is_reported() {
    let mut index = two_gateways();
    let conflicts = |index: &Index, disconnected: &str| -> Vec<_> {
        let found = index.port_conflicts(|id| id.name != disconnected);
        let lines = found.iter().map(|entry| {
            let sides = entry.proxies.each_ref();
            let [first, other] =
                sides.map(|(proxy, gateway)| format!("{} {}", proxy.name, gateway.name));
            format!("{}:{}: {first}, {other}", entry.address, entry.port)
        });
        lines.collect()
    };
    let port = view(&index, "a").group.listeners[0].spec.port;
    let both = format!("127.0.0.1:{port}: a mg-a, b mg-b");
    assert_eq!(conflicts(&index, ""), [both.as_str()]);
    assert!(
        conflicts(&index, "b").is_empty(),
        "a disconnected proxy does not conflict"
    );
    // Another proxy of the same MeshGateway shares the port and serves the same routes, so it adds
    // no conflict.
    put(&mut index, proxy("a2", "a"));
    assert_eq!(conflicts(&index, ""), [both.as_str()]);
    delete(&mut index, &proxy("a", "a"));
    let remaining = both.replace("a mg-a", "a2 mg-a");
    assert_eq!(conflicts(&index, ""), [remaining.as_str()]);
    delete(&mut index, &proxy("b", "b"));
    assert!(conflicts(&index, "").is_empty());
}

#[test]
fn recreated_mesh_gateway_affects_its_proxies() {
    let mut index = two_gateways();
    assert_eq!(
        delete(&mut index, &mesh_gateway("mg-a", "a", 1)),
        only(&["a"])
    );
    assert!(view(&index, "a").group.listeners.is_empty());
    assert_eq!(put(&mut index, mesh_gateway("mg-a", "a", 5)), only(&["a"]));
    assert_eq!(view(&index, "a").group.listeners[0].routes.len(), 1);
}

/// Applications whose access was revoked get no traffic either, because their inbounds are marked as not ready.
#[test]
fn disconnected_cross_mesh_gateway_is_removed_from_endpoints() {
    let mut index = Index::new("east");
    for document in [
        "{type: MeshGateway, mesh: beta, name: g, selectors: [{match: {kuma.io/service: g}}], conf: {listeners: [{port: 9080, protocol: \
         HTTP, crossMesh: true}]}}",
        "{type: Dataplane, mesh: beta, name: g-1, networking: {address: 127.0.0.8, gateway: {type: BUILTIN, tags: {kuma.io/service: g}}}}",
        "{type: Dataplane, mesh: beta, name: g-2, networking: {address: 127.0.0.9, gateway: {type: BUILTIN, tags: {kuma.io/service: g}}}}",
        "{type: Dataplane, name: one, networking: {address: 127.0.1.1, gateway: {tags: {kuma.io/service: one}}, outbound: [{port: 1, \
         tags: {kuma.io/service: g, kuma.io/mesh: beta}}]}}",
        "{type: ZoneIngress, name: in, networking: {address: 127.0.0.7, port: 1, advertisedAddress: 192.0.2.1, advertisedPort: 1}}",
    ] {
        put(&mut index, resource(document));
    }
    let client = id("one");
    let ingress = ProxyId::ingress("in");
    let gateway = ProxyId {
        mesh: "beta".to_owned(),
        name: "g-1".to_owned(),
    };
    for (disconnected, remaining) in [(true, 1), (false, 2)] {
        let affected = index.set_disconnected([
            (gateway.clone(), disconnected),
            (client.clone(), disconnected),
        ]);
        assert_eq!(affected, [client.clone(), ingress.clone()].into());
        assert_eq!(index.disconnected().len(), if disconnected { 2 } else { 0 });
        let cross_mesh = index.sidecar(&client).unwrap().outbound.unwrap().cross_mesh;
        assert_eq!(
            cross_mesh["beta"].upstreams.services["g"].endpoints.len(),
            remaining
        );
        assert_eq!(index.available_services()[0].instances as usize, remaining);
        assert!(
            index
                .set_disconnected([(gateway.clone(), disconnected)])
                .is_empty()
        );
    }
}
