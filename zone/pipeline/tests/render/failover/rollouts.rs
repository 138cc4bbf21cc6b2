//! What a failover port offers while a rollout runs.

use torii_pipeline::render_gateway;

use super::{Zone, changes, parse_resources, policy, route, view};
use crate::gateway_api_updates::service;

fn version(backend: &str) -> Zone {
    let mut zone = Zone::new();
    zone.put(&service("next", &["7001"]));
    zone.put(&route("app", backend, ""));
    zone
}

/// Returns the published Services, after checking that the proxy's port has as many.
fn published(zone: &mut Zone) -> Vec<String> {
    let proxy = view(&zone.index);
    assert!(zone.renderer.render(&proxy) == render_gateway(&proxy));
    let gateway = zone.index.api_gateways().values().next().unwrap();
    let services = gateway.failover_port().unwrap_or_default().services;
    assert_eq!(services.len(), zone.offered().len());
    services.into_iter().map(|offer| offer.name).collect()
}

#[test]
fn port_offers_both_versions_until_rollout_ends() {
    let versions = ["app", "next"].map(|backend| version(backend).index.api_gateways().clone());
    for backend in ["app", "next"] {
        let mut zone = version(backend);
        assert!(!zone.index.offer_versions(&versions, &[]).is_empty());
        assert_eq!(published(&mut zone), ["ns/app", "ns/next"]);
        assert!(zone.index.offer_versions(&versions, &[]).is_empty());
        zone.index.offer_versions(&[], &[]);
        assert_eq!(published(&mut zone), [format!("ns/{backend}")]);
    }
}

#[test]
fn candidate_does_not_open_port_of_stable_replica() {
    let mut zone = version("app");
    zone.put(&policy("Gateway", "edge", "zones: [{from: [a], to: [b]}]"));
    let candidate = version("next").index.api_gateways().clone();
    assert!(zone.index.offer_versions(&[candidate], &[]).is_empty());
    assert!(published(&mut zone).is_empty());
}

#[test]
fn retired_service_is_offered_but_not_published() {
    let before = version("app").index.api_gateways().clone();
    let (name, gateway) = before.get_min().unwrap();
    let retired = [(gateway.services.get_min().unwrap().0.clone(), name.clone())];
    let mut zone = version("next");
    assert!(!zone.index.offer_versions(&[], &retired).is_empty());
    assert_eq!(zone.offered().len(), 2);
    let port = zone
        .index
        .api_gateway(name)
        .unwrap()
        .failover_port()
        .unwrap();
    assert_eq!(port.services.len(), 1);
    // The port follows the endpoints.
    assert!(zone.index.offer_versions(&[], &retired).is_empty());
    let (moved, _) = parse_resources(&service("app", &["7009"]).replace("$IP", "10.1.0.1"));
    zone.index.apply(changes(&moved));
    assert!(!zone.index.offer_versions(&[], &retired).is_empty());
}
