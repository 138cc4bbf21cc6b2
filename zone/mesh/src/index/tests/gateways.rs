//! MeshGateways that take proxies from each other.

use super::around::resource;
use super::{delete, id, mesh_gateway, only, proxy, put, two_gateways, view};
use crate::ProxyId;
use crate::index::Index;

#[test]
fn a_newer_mesh_gateway_takes_over_and_gives_back() {
    let mut index = two_gateways();
    let newer = mesh_gateway("newer", "a", 2);
    assert_eq!(put(&mut index, newer.clone()), only(&["a"]));
    assert_eq!(
        view(&index, "a").shape.gateway.as_ref().unwrap().key.name,
        "newer"
    );
    assert!(put(&mut index, mesh_gateway("older", "a", 0)).is_empty());
    assert_eq!(delete(&mut index, &newer), only(&["a"]));
    assert_eq!(
        view(&index, "a").shape.gateway.as_ref().unwrap().key.name,
        "mg-a"
    );
}

#[test]
fn a_mesh_gateway_that_another_one_takes_the_proxies_from_is_known() {
    let overshadowed = |index: &Index| -> Vec<_> {
        let words = index.overshadowed().map(|one| {
            let how = if one.by_chance { "chance" } else { "rank" };
            format!("{} by {}, {how}", one.gateway.name, one.by.name)
        });
        words.collect()
    };
    let mut index = two_gateways();
    assert!(overshadowed(&index).is_empty());
    let newer = mesh_gateway("newer", "a", 2);
    put(&mut index, newer.clone());
    assert_eq!(overshadowed(&index), ["mg-a by newer, chance"]);
    delete(&mut index, &newer);
    assert!(overshadowed(&index).is_empty());

    // One that selects everything loses to more specific ones, as it is meant to, as long as anybody uses it.
    let general = mesh_gateway("general", "*", 3);
    put(&mut index, general.clone());
    assert_eq!(overshadowed(&index), ["general by mg-a, rank"]);
    put(&mut index, proxy("c", "c"));
    assert!(overshadowed(&index).is_empty());
    // The loser goes, which changes nothing for any proxy.
    delete(&mut index, &proxy("c", "c"));
    assert_eq!(overshadowed(&index), ["general by mg-a, rank"]);
    assert!(delete(&mut index, &general).is_empty());
    assert!(overshadowed(&index).is_empty());
}

#[test]
fn gateways_of_two_sorts_with_one_port_of_an_address_are_known() {
    let mut index = two_gateways();
    let contested = |index: &Index, away: &str| -> Vec<_> {
        let found = index.contested(|id| id.name != away);
        let words = found.iter().map(|one| {
            let sides = one.sides.each_ref();
            let [one_side, other] =
                sides.map(|(proxy, gateway)| format!("{} {}", proxy.name, gateway.name));
            format!("{}:{}: {one_side}, {other}", one.address, one.port)
        });
        words.collect()
    };
    let port = view(&index, "a").shape.listeners[0].spec.port;
    let both = format!("127.0.0.1:{port}: a mg-a, b mg-b");
    assert_eq!(contested(&index, ""), [both.as_str()]);
    assert!(contested(&index, "b").is_empty(), "it is not there");
    // One more of the same sort shares the visitors out, and serves them all.
    put(&mut index, proxy("a2", "a"));
    assert_eq!(contested(&index, ""), [both.as_str()]);
    delete(&mut index, &proxy("a", "a"));
    let left = both.replace("a mg-a", "a2 mg-a");
    assert_eq!(contested(&index, ""), [left.as_str()]);
    delete(&mut index, &proxy("b", "b"));
    assert!(contested(&index, "").is_empty());
}

#[test]
fn a_mesh_gateway_that_is_made_anew_touches_its_proxies() {
    let mut index = two_gateways();
    assert_eq!(
        delete(&mut index, &mesh_gateway("mg-a", "a", 1)),
        only(&["a"])
    );
    assert!(view(&index, "a").shape.listeners.is_empty());
    assert_eq!(put(&mut index, mesh_gateway("mg-a", "a", 5)), only(&["a"]));
    assert_eq!(view(&index, "a").shape.listeners[0].routes.len(), 1);
}

/// Applications get nothing either: their inbounds are out of use then.
#[test]
fn a_gateway_that_is_open_to_all_meshes_gets_nothing_while_it_is_lost() {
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
    let (one, ingress) = (id("one"), ProxyId::ingress("in"));
    let gone = ProxyId {
        mesh: "beta".to_owned(),
        name: "g-1".to_owned(),
    };
    for (is_lost, left) in [(true, 1), (false, 2)] {
        let touched = index.lose([(gone.clone(), is_lost), (one.clone(), is_lost)]);
        assert_eq!(touched, [one.clone(), ingress.clone()].into());
        assert_eq!(index.lost().len(), if is_lost { 2 } else { 0 });
        let across = index.sidecar(&one).unwrap().client.unwrap().across;
        assert_eq!(across["beta"].reach.services["g"].endpoints.len(), left);
        assert_eq!(index.available()[0].instances as usize, left);
        assert!(index.lose([(gone.clone(), is_lost)]).is_empty());
    }
}
