//! Configuration of an egress: ways to other zones, which it only passes on, and ways out of the mesh, which it guards.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_mesh::{Index, ProxyId};
use torii_render::{Rendered, TypeUrl, render_egress, render_ingress};

use crate::envoy::assert_accepted;
use crate::ingress::ways;
use crate::support::{changes, envoy, lines, of_type, resources};

const SITE: &str = "type: ZoneEgress
name: out
networking: {address: 10.0.0.9, port: 10001}
---
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}
---
type: Mesh
name: direct
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: ZoneIngress
name: west
zone: west
networking: {address: 10.1.0.9, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}
availableServices:
- {mesh: default, instances: 2, tags: {kuma.io/service: backend, version: v1}}
- {mesh: default, instances: 1, externalService: true, tags: {kuma.io/service: archive, kuma.io/zone: west}}
- {mesh: direct, instances: 1, tags: {kuma.io/service: backend}}
---
type: ExternalService
name: archive
tags: {kuma.io/service: archive, kuma.io/zone: west}
networking: {address: '198.51.100.1:80'}
---
type: ExternalService
name: weather
tags: {kuma.io/service: weather, kuma.io/protocol: http}
networking: {address: '198.51.100.2:443', tls: {enabled: true}}
---
type: ExternalService
name: mail
tags: {kuma.io/service: mail, kuma.io/zone: east}
networking: {address: 'mail.example.com:25'}
---
type: TrafficPermission
name: some
sources: [{match: {kuma.io/service: web}}]
destinations: [{match: {kuma.io/service: weather}}]
---
type: RateLimit
name: slow
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: weather}}]
conf: {http: {requests: 5, interval: 10s}}
";

fn index() -> Index {
    let (resources, unknown) = resources(SITE);
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("east").with_placeholders();
    index.apply(changes(&resources));
    index
}

fn egress() -> Rendered {
    let view = index().egress(&ProxyId::egress("out")).unwrap();
    let rendered = render_egress(&view, &BTreeMap::new());
    assert_eq!(lines(&rendered.errors), [""; 0]);
    rendered
}

#[test]
fn services_of_other_zones_are_passed_on_to_their_ingresses() {
    let ways = ways(&egress());
    let ways: Vec<(&str, usize)> = ways
        .iter()
        .map(|(name, to)| (name.as_str(), to.len()))
        .collect();
    let expected = [
        // What only another zone may reach.
        ("archive{mesh=default}", 1),
        ("backend{mesh=default}", 1),
    ];
    assert_eq!(ways, expected);
}

/// Clients keep their connections for long, and what is between the sites forgets silent ones.
#[test]
fn connections_to_other_zones_are_kept_alive() {
    let clusters = of_type(&egress().parts, TypeUrl::Cluster);
    for name in ["default:backend", "default:weather"] {
        let options = &clusters[name]["upstreamConnectionOptions"];
        assert_eq!(options["tcpKeepalive"]["keepaliveTime"], 60, "{name}");
    }
}

#[test]
fn what_is_outside_is_for_those_who_may() {
    let rendered = egress();
    let listener = of_type(&rendered.parts, TypeUrl::Listener)["inbound:10.0.0.9:10001"].take();
    let chains = listener["filterChains"].as_array().unwrap();
    let of = |service: &str| {
        let mut chains = chains.iter();
        let name = format!("{service}{{mesh=default}}");
        let chain = chains.find(|chain| chain["filterChainMatch"]["serverNames"][0] == *name);
        chain.unwrap().clone()
    };
    assert!(of("backend").get("transportSocket").is_none());
    for (service, allowed) in [("weather", true), ("mail", false)] {
        let chain = of(service);
        assert!(chain["transportSocket"].is_object());
        let rules: &Value = &chain["filters"][0]["typedConfig"]["rules"];
        assert_eq!(
            rules["policies"]["some"].is_object(),
            allowed,
            "{service}: {rules}"
        );
    }
    let manager = of("weather")["filters"][1]["typedConfig"].take();
    let routes = manager["routeConfig"]["virtualHosts"][0]["routes"]
        .as_array()
        .unwrap();
    assert_eq!(routes.len(), 2, "one is limited: {routes:?}");
    for route in routes {
        assert_eq!(route["route"]["autoHostRewrite"], true, "{route}");
    }
    // Strangers need not know who the client is.
    assert!(manager.get("forwardClientCertDetails").is_none());
    let clusters = of_type(&rendered.parts, TypeUrl::Cluster);
    assert!(clusters["default:weather"]["transportSocketMatches"].is_array());
    let secrets: Vec<_> = of_type(&rendered.parts, TypeUrl::Secret)
        .keys()
        .cloned()
        .collect();
    assert_eq!(
        secrets,
        ["identity_cert:secret:default", "mesh_ca:secret:default"]
    );
}

/// Clients that ask by a name alone get any of those that have it.
#[test]
fn who_may_reach_one_of_two_is_not_led_to_the_other() {
    let two = "type: ExternalService
name: pay-live
tags: {kuma.io/service: pay, env: live}
networking: {address: '198.51.100.3:443'}
---
type: ExternalService
name: pay-test
tags: {kuma.io/service: pay, env: test}
networking: {address: '198.51.100.4:443'}
---
type: TrafficPermission
name: tests
sources: [{match: {kuma.io/service: web}}]
destinations: [{match: {kuma.io/service: pay, env: test}}]
";
    let mut index = index();
    index.apply(changes(&resources(two).0));
    let view = index.egress(&ProxyId::egress("out")).unwrap();
    let parts = render_egress(&view, &BTreeMap::new()).parts;
    let listener = of_type(&parts, TypeUrl::Listener)["inbound:10.0.0.9:10001"].take();
    let mut chains = listener["filterChains"].as_array().unwrap().iter();
    let pay = |chain: &&Value| chain["filterChainMatch"]["serverNames"][0] == "pay{mesh=default}";
    let filters = chains.find(pay).unwrap()["filters"].as_array().unwrap();
    let rules = filters
        .iter()
        .map(|filter| &filter["typedConfig"]["rules"]["policies"]["tests"]);
    let allows: Vec<bool> = rules.map(Value::is_object).collect();
    assert_eq!(allows, [false, true, false], "{filters:?}");
}

/// The other way round: an ExternalService that only this zone may reach is offered to the others, by its ingress and egress.
#[test]
fn what_only_this_zone_may_reach_is_offered_to_others() {
    let ingress = "type: ZoneIngress\nname: in\nnetworking: {address: 10.0.0.8, port: 10001}\n";
    let mut index = index();
    index.apply(changes(&resources(ingress).0));
    let view = index.ingress(&ProxyId::ingress("in")).unwrap();
    let parts = render_ingress(&view, None).parts;
    let endpoints = of_type(&parts, TypeUrl::Endpoint);
    let to = &endpoints["default:mail"]["endpoints"][0]["lbEndpoints"][0]["endpoint"];
    assert_eq!(to["address"]["socketAddress"]["address"], "10.0.0.9");
    let available = index.available();
    assert_eq!(available.len(), 1, "{available:?}");
    assert!(available[0].external_service);
}

#[test]
fn envoy_takes_what_an_egress_gets() {
    let Some(envoy) = envoy() else { return };
    assert_accepted(&envoy, "egress", &egress().parts);
}

/// The key of a mesh goes where its proxies are (decision 029).
#[test]
fn a_certificate_is_missed_only_where_somebody_needs_the_way_out() {
    let id = ProxyId::egress("out");
    let errors = |index: &Index| {
        let rendered = render_egress(&index.egress(&id).unwrap(), &BTreeMap::new());
        lines(&rendered.errors).concat()
    };
    let of_zone = |zone: &str| {
        let mut index = Index::new(zone);
        index.apply(changes(&resources(SITE).0));
        index
    };
    let mut north = of_zone("north");
    assert_eq!(errors(&north), "");
    let web = "type: Dataplane\nname: web\nnetworking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}";
    let web = resources(web).0;
    assert!(north.apply(changes(&web)).sidecars.contains(&id));
    assert!(errors(&north).contains("no certificate of the mesh yet"));
    let gone = web.iter().map(|one| (one.key.clone(), None));
    assert!(north.apply(gone).sidecars.contains(&id));
    assert_eq!(errors(&north), "");
    // Other zones come here for it.
    let told = errors(&of_zone("east"));
    assert!(told.contains("ExternalService default/mail"), "{told}");
    assert!(told.contains("torii.io/zones"), "{told}");
}
