//! Tests that proxies that have lost their control plane stay endpoints, behind the connected ones.

use super::*;

const LOST: &str = "torii.io/disconnected: lost";

/// Adds the label to a document that has labels.
fn lost(document: &str) -> String {
    document.replacen("labels: {", &format!("labels: {{{LOST}, "), 1)
}

fn web_by_tag() -> String {
    web("outbound: [{port: 5000, tags: {kuma.io/service: shop}}]")
}

/// Returns an ingress of zone west that advertises `shop` once for each set of further tags.
fn advertising(number: u8, tag_sets: &[&str]) -> String {
    let services = tag_sets.iter().map(|tags| {
        format!("{{mesh: default, instances: 1, tags: {{kuma.io/service: shop, kuma.io/zone: west, {tags}}}}}")
    }).collect::<Vec<_>>().join(", ");
    west_ingress(number) + &format!("\nlabels: {{}}\navailableServices: [{services}]")
}

#[test]
fn lost_sidecar_follows_connected_ones_for_clients_and_ingress() {
    let first = instance(1, "shop", "Ready");
    let second = instance(2, "shop", "Ready");
    let by_name = web_to("kind: MeshService, name: shop, port: 80");
    for (client, service) in [(web_by_tag(), "shop"), (by_name, SHOP)] {
        for (second, expected) in [
            (second.clone(), ["0 10.1.0.2:8080", "1 10.1.0.1:8080"]),
            (lost(&second), ["0 10.1.0.1:8080", "0 10.1.0.2:8080"]),
        ] {
            let mesh = mesh("");
            let shop = local_shop();
            let first = lost(&first);
            let index = zone(&[&mesh, INGRESS, &shop, &first, &second, &client]);
            assert_eq!(endpoints(&render_web(&index), service), expected);
            let ingress = render_ingress(&index.ingress(&ProxyId::ingress("in")).unwrap(), None);
            assert_eq!(endpoints(&ingress, SHOP), expected);
        }
    }
}

#[test]
fn lost_endpoints_follow_connected_ones_of_all_zones() {
    let mesh = mesh("routing: {localityAwareLoadBalancing: true}");
    let rendered = render(&[
        &mesh,
        &web_by_tag(),
        &lost(&instance(1, "shop", "Ready")),
        &lost(&advertising(1, &[""])),
        &advertising(2, &[LOST]),
        &advertising(3, &[LOST, "version: v2"]),
    ]);
    let expected = [
        "1 192.0.2.3:443",
        "2 10.1.0.1:8080",
        "3 192.0.2.1:443",
        "3 192.0.2.2:443",
    ];
    assert_eq!(endpoints(&rendered, "shop"), expected);
}

#[test]
fn multi_zone_service_uses_lost_ingress_or_service_last() {
    let client = web_to("kind: MeshMultiZoneService, name: shop, port: 80");
    let ingress = advertising(1, &[]);
    let remote = west_shop("Available");
    let (mesh, shop, local) = (mesh(""), local_shop(), lost(&instance(1, "shop", "Ready")));
    for (ingress, remote, expected) in [
        (&ingress, &remote, ["1 192.0.2.1:443", "2 10.1.0.1:8080"]),
        (
            &lost(&ingress),
            &remote,
            ["0 10.1.0.1:8080", "1 192.0.2.1:443"],
        ),
        (
            &ingress,
            &lost(&remote),
            ["0 10.1.0.1:8080", "1 192.0.2.1:443"],
        ),
    ] {
        let rendered = render(&[&mesh, MULTI_ZONE, ingress, remote, &shop, &local, &client]);
        assert_eq!(endpoints(&rendered, "default_shop___mzsvc_80"), expected);
    }
}
