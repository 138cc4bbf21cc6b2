//! Tests the zone egress configuration. Cross-zone traffic is passed through, and traffic to
//! ExternalServices is subject to policies.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_index::{Index, ProxyId};
use torii_pipeline::{render_egress, render_ingress};
use torii_render::{DEFAULT_SYSTEM_CA, Rendered, TypeUrl};

use crate::envoy::assert_accepted;
use crate::ingress::passthrough_routes;
use crate::support::{changes, envoy, parse_resources, problem_lines, resources_as_json};

const RESOURCES: &str = "type: ZoneEgress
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
    let (resources, unknown) = parse_resources(RESOURCES);
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("east").with_placeholders();
    index.apply(changes(&resources));
    index
}

fn egress() -> Rendered {
    let view = index().egress(&ProxyId::egress("out")).unwrap();
    let rendered = render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA));
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    rendered
}

#[test]
fn remote_services_are_forwarded_to_their_ingresses() {
    let routes = passthrough_routes(&egress());
    let routes: Vec<(&str, usize)> = routes
        .iter()
        .map(|(name, endpoints)| (name.as_str(), endpoints.len()))
        .collect();
    let expected = [
        // An ExternalService that is reachable only from another zone.
        ("archive{mesh=default}", 1),
        ("backend{mesh=default}", 1),
    ];
    assert_eq!(routes, expected);
}

/// Client connections are long-lived, and middleboxes between zones drop idle ones.
#[test]
fn cross_zone_connections_use_tcp_keepalive() {
    let clusters = resources_as_json(&egress().resources, TypeUrl::Cluster);
    for name in ["default:backend", "default:weather"] {
        let options = &clusters[name]["upstreamConnectionOptions"];
        assert_eq!(options["tcpKeepalive"]["keepaliveTime"], 60, "{name}");
    }
}

#[test]
fn external_services_enforce_traffic_permissions() {
    let rendered = egress();
    let listener =
        resources_as_json(&rendered.resources, TypeUrl::Listener)["inbound:10.0.0.9:10001"].take();
    let chains = listener["filterChains"].as_array().unwrap();
    let chain_for = |service: &str| {
        let mut chains = chains.iter();
        let name = format!("{service}{{mesh=default}}");
        let chain = chains.find(|chain| chain["filterChainMatch"]["serverNames"][0] == *name);
        chain.unwrap().clone()
    };
    assert!(chain_for("backend").get("transportSocket").is_none());
    for (service, allowed) in [("weather", true), ("mail", false)] {
        let chain = chain_for(service);
        assert!(chain["transportSocket"].is_object());
        let rules: &Value = &chain["filters"][0]["typedConfig"]["rules"];
        assert_eq!(
            rules["policies"]["some"].is_object(),
            allowed,
            "{service}: {rules}"
        );
    }
    let manager = chain_for("weather")["filters"][1]["typedConfig"].take();
    let routes = manager["routeConfig"]["virtualHosts"][0]["routes"]
        .as_array()
        .unwrap();
    assert_eq!(
        routes.len(),
        2,
        "one route should be rate limited: {routes:?}"
    );
    for route in routes {
        assert_eq!(route["route"]["autoHostRewrite"], true, "{route}");
    }
    // The client's identity is not disclosed to external servers.
    assert!(manager.get("forwardClientCertDetails").is_none());
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    assert!(clusters["default:weather"]["transportSocketMatches"].is_array());
    let secrets: Vec<_> = resources_as_json(&rendered.resources, TypeUrl::Secret)
        .keys()
        .cloned()
        .collect();
    assert_eq!(
        secrets,
        ["identity_cert:secret:default", "mesh_ca:secret:default"]
    );
}

/// A client that requests only the service name may be sent to any of its ExternalServices.
#[test]
fn permission_for_one_external_service_does_not_grant_another() {
    let documents = "type: ExternalService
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
    index.apply(changes(&parse_resources(documents).0));
    let view = index.egress(&ProxyId::egress("out")).unwrap();
    let snapshot = render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA)).resources;
    let listener = resources_as_json(&snapshot, TypeUrl::Listener)["inbound:10.0.0.9:10001"].take();
    let mut chains = listener["filterChains"].as_array().unwrap().iter();
    let pay = |chain: &&Value| chain["filterChainMatch"]["serverNames"][0] == "pay{mesh=default}";
    let filters = chains.find(pay).unwrap()["filters"].as_array().unwrap();
    let rules = filters
        .iter()
        .map(|filter| &filter["typedConfig"]["rules"]["policies"]["tests"]);
    let allows: Vec<bool> = rules.map(Value::is_object).collect();
    assert_eq!(allows, [false, true, false], "{filters:?}");
}

/// An ExternalService that is reachable only from this zone is exported to other zones through the
/// ingress and egress.
#[test]
fn zone_pinned_external_service_is_exported() {
    let ingress = "type: ZoneIngress\nname: in\nnetworking: {address: 10.0.0.8, port: 10001}\n";
    let mut index = index();
    index.apply(changes(&parse_resources(ingress).0));
    let view = index.ingress(&ProxyId::ingress("in")).unwrap();
    let snapshot = render_ingress(&view, None).resources;
    let endpoints = resources_as_json(&snapshot, TypeUrl::Endpoint);
    let to = &endpoints["default:mail"]["endpoints"][0]["lbEndpoints"][0]["endpoint"];
    assert_eq!(to["address"]["socketAddress"]["address"], "10.0.0.9");
    let available = index.available_services();
    assert_eq!(available.len(), 1, "{available:?}");
    assert!(available[0].external_service);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_egress_config() {
    let envoy = envoy();
    assert_accepted(&envoy, "egress", &egress().resources);
}

/// A mesh's CA key is sent only to zones that run its proxies (decision 007).
#[test]
fn missing_certificate_is_reported_only_where_egress_is_needed() {
    let id = ProxyId::egress("out");
    let errors = |index: &Index| {
        let rendered = render_egress(
            &index.egress(&id).unwrap(),
            &BTreeMap::new(),
            Some(DEFAULT_SYSTEM_CA),
        );
        problem_lines(&rendered.errors).concat()
    };
    let index_for = |zone: &str| {
        let mut index = Index::new(zone);
        index.apply(changes(&parse_resources(RESOURCES).0));
        index
    };
    let mut north = index_for("north");
    assert_eq!(errors(&north), "");
    let web = "type: Dataplane\nname: web\nnetworking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}";
    let web = parse_resources(web).0;
    assert!(north.apply(changes(&web)).sidecars.contains(&id));
    assert!(errors(&north).contains("no certificate for this mesh yet"));
    let removals = web.iter().map(|resource| (resource.key.clone(), None));
    assert!(north.apply(removals).sidecars.contains(&id));
    assert_eq!(errors(&north), "");
    // Other zones reach this ExternalService through zone east.
    let east_errors = errors(&index_for("east"));
    assert!(
        east_errors.contains("ExternalService default/mail"),
        "{east_errors}"
    );
    assert!(east_errors.contains("torii.io/zones"), "{east_errors}");
}

#[test]
fn mesh_traffic_permission_replaces_permissions_of_all_external_services() {
    let permission = "type: MeshTrafficPermission
name: mail
spec:
  targetRef: {kind: MeshService, name: mail}
  from: [{targetRef: {kind: MeshService, name: batch}, default: {action: Allow}}]";
    let mut index = index();
    index.apply(changes(&parse_resources(permission).0));
    let view = index.egress(&ProxyId::egress("out")).unwrap();
    let rendered = render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA));
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let first_filter = |service: &str| {
        let chains = listeners["inbound:10.0.0.9:10001"]["filterChains"].as_array();
        let name = format!("{service}{{mesh=default}}");
        let chain = chains
            .unwrap()
            .iter()
            .find(|chain| chain["filterChainMatch"]["serverNames"][0] == *name);
        &chain.unwrap()["filters"][0]["typedConfig"]
    };
    let policy = &first_filter("mail")["rules"]["policies"]["MeshTrafficPermission"];
    let principal = &policy["principals"][0]["authenticated"]["principalName"];
    assert_eq!(principal["exact"], "spiffe://default/batch");
    let weather = &first_filter("weather")["routeConfig"]["typedPerFilterConfig"];
    let rules = &weather["envoy.filters.http.rbac"]["rbac"]["rules"];
    assert_eq!(*rules, serde_json::json!({}), "all requests get 403");
}
