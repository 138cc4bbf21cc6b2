//! Tests the zone ingress configuration: which SNI is routed to which instances.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_index::{Index, ProxyId};
use torii_pipeline::render_ingress;
use torii_render::{Rendered, TypeUrl};

use crate::envoy::assert_accepted;
use crate::support::{changes, envoy, parse_resources, problem_lines, resources_as_json};

const INGRESS: &str = "type: ZoneIngress
name: in
networking: {address: 10.0.0.9, port: 10001, advertisedAddress: 192.0.2.9, advertisedPort: 443}
";
const RESOURCES: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Mesh
name: plain
---
type: Dataplane
name: backend-1
networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: backend, version: v1}}]}
---
type: Dataplane
name: backend-2
networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: backend, version: v2}}]}
---
type: Dataplane
name: away
networking: {address: 10.0.0.3, inbound: [{port: 80, health: {ready: false}, tags: {kuma.io/service: away}}]}
---
type: Dataplane
mesh: plain
name: unused
networking: {address: 10.0.0.4, inbound: [{port: 80, tags: {kuma.io/service: unused}}]}
---
type: MeshGatewayRoute
name: r
selectors: [{match: {kuma.io/service: edge}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: backend, version: v1}}, {destination: {kuma.io/service: backend, version: v9}}]}]}}
---
type: MeshGateway
name: shop
selectors: [{match: {kuma.io/service: shop}}]
conf: {listeners: [{port: 9080, protocol: HTTP, crossMesh: true, hostname: shop.mesh, tags: {access: internal}}]}
---
type: Dataplane
name: shop-1
networking: {address: 10.0.0.5, gateway: {type: BUILTIN, tags: {kuma.io/service: shop}}}
";

fn ingress(documents: &[&str]) -> (Rendered, Index) {
    let (resources, unknown) = parse_resources(&documents.join("---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("east");
    index.apply(changes(&resources));
    let view = index.ingress(&ProxyId::ingress("in")).unwrap();
    (render_ingress(&view, None), index)
}

/// Returns the endpoint addresses by SNI of an ingress or egress. Skips filter chains that
/// terminate TLS.
pub(crate) fn passthrough_routes(rendered: &Rendered) -> BTreeMap<String, Vec<String>> {
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let endpoints = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    let chains = listeners["inbound:10.0.0.9:10001"]["filterChains"]
        .as_array()
        .unwrap();
    // Chains that terminate TLS do more than pass traffic through.
    let passthrough = chains.iter().filter(|chain| {
        chain["filterChainMatch"].is_object() && chain["transportSocket"].is_null()
    });
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let routes = passthrough.map(|chain| {
        let cluster = text(&chain["filters"][0]["typedConfig"]["cluster"]);
        let all = endpoints[&cluster]["endpoints"][0]["lbEndpoints"].as_array();
        let addresses = all.into_iter().flatten().map(|entry| {
            let address = &entry["endpoint"]["address"]["socketAddress"];
            format!("{}:{}", text(&address["address"]), address["portValue"])
        });
        (
            text(&chain["filterChainMatch"]["serverNames"][0]),
            addresses.collect(),
        )
    });
    routes.collect()
}

#[test]
fn each_sni_routes_to_matching_instances() {
    let (rendered, index) = ingress(&[INGRESS, RESOURCES]);
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    let routes = passthrough_routes(&rendered);
    let routes: Vec<(&str, Vec<&str>)> = routes
        .iter()
        .map(|(name, addresses)| {
            (
                name.as_str(),
                addresses.iter().map(String::as_str).collect(),
            )
        })
        .collect();
    let backends = ["10.0.0.1:80", "10.0.0.2:80"];
    let expected: [(&str, &[&str]); 5] = [
        ("away{mesh=default}", &[]),
        ("backend{mesh=default,version=v1}", &backends[..1]),
        ("backend{mesh=default}", &backends),
        ("shop{access=internal,mesh=default}", &["10.0.0.5:9080"]),
        ("shop{mesh=default}", &["10.0.0.5:9080"]),
    ];
    assert_eq!(
        routes,
        expected.map(|(name, addresses)| (name, addresses.to_vec()))
    );

    let available = index.available_services().into_iter().map(|entry| {
        let tags: Vec<_> = entry
            .tags
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        format!("{} {} {}", entry.mesh, entry.instances, tags.join(","))
    });
    assert_eq!(
        available.collect::<Vec<_>>(),
        [
            "default 1 kuma.io/service=backend,version=v1",
            "default 1 kuma.io/service=backend,version=v2",
            "default 1 access=internal,kuma.io/mesh=default,kuma.io/service=shop",
            "plain 1 kuma.io/service=unused",
        ]
    );
}

/// Clients in newer Kuma zones use these SNIs (names §8.1).
#[test]
fn mesh_service_ports_get_additional_snis() {
    let services = "type: MeshService
name: api
labels: {team: a}
spec: {selector: {dataplaneTags: {kuma.io/service: backend, version: v1}}, ports: [{port: 8080, targetPort: 80, name: http}]}
---
type: MeshMultiZoneService
name: everywhere
spec: {selector: {meshService: {matchLabels: {team: a}}}, ports: [{port: 8080}]}
";
    let (rendered, _) = ingress(&[INGRESS, RESOURCES, services]);
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let chains = listeners["inbound:10.0.0.9:10001"]["filterChains"]
        .as_array()
        .unwrap();
    let endpoints = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    for (name, cluster) in [
        ("sni.msvc.default.east.api.http", "default_api___msvc_8080"),
        (
            "sni.mzsvc.default.everywhere.8080",
            "default_everywhere___mzsvc_8080",
        ),
    ] {
        let has_sni = |chain: &&Value| chain["filterChainMatch"]["serverNames"][1] == name;
        let chain = chains.iter().find(has_sni).unwrap();
        assert_eq!(chain["filters"][0]["typedConfig"]["cluster"], cluster);
        let instances = endpoints[cluster]["endpoints"][0]["lbEndpoints"].as_array();
        assert_eq!(instances.unwrap().len(), 1, "{cluster}");
    }
}

#[test]
fn sni_conflicts_and_loops_are_reported_and_rest_is_served() {
    let conflicting = "type: Dataplane
name: twin
networking: {address: 10.0.0.6, inbound: [{port: 80, tags: {kuma.io/service: Backend}}]}
---
type: Dataplane
name: thief
networking: {address: 127.0.0.1, inbound: [{port: 9901, tags: {kuma.io/service: thief}}]}
";
    let (rendered, _) = ingress(&[INGRESS, RESOURCES, conflicting]);
    let errors = problem_lines(&rendered.errors);
    assert_eq!(errors.len(), 2, "{errors:#?}");
    assert!(
        errors[0].contains("refers to the connecting proxy's own host"),
        "{errors:#?}"
    );
    assert!(errors[1].contains("case-insensitive"), "{errors:#?}");
    let routes = passthrough_routes(&rendered);
    assert_eq!(routes["backend{mesh=default}"].len(), 1);
    assert!(routes["thief{mesh=default}"].is_empty());
}

#[test]
fn ingress_without_services_is_valid_and_invalid_addresses_are_reported() {
    let (rendered, _) = ingress(&[INGRESS]);
    assert!(rendered.errors.is_empty() && passthrough_routes(&rendered).is_empty());
    assert!(rendered.notes.is_empty());
    let unadvertised = INGRESS.replace(", advertisedAddress: 192.0.2.9, advertisedPort: 443", "");
    let (rendered, _) = ingress(&[&unadvertised]);
    assert!(problem_lines(&rendered.notes)[0].contains("unreachable from other zones"));
    let with_hostname = INGRESS.replace("10.0.0.9", "ingress.example.com");
    let (rendered, _) = ingress(&[&with_hostname]);
    assert!(rendered.resources.is_empty());
    assert!(problem_lines(&rendered.errors)[0].contains("cannot listen on"));
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_ingress_config() {
    let envoy = envoy();
    for (label, documents) in [
        ("services", &[INGRESS, RESOURCES][..]),
        ("nothing", &[INGRESS]),
    ] {
        assert_accepted(&envoy, label, &ingress(documents).0.resources);
    }
}

#[test]
fn subsets_of_mesh_http_and_tcp_routes_have_server_names() {
    let subset = "backendRefs: [{kind: MeshServiceSubset, name: backend, tags: {version: v2}}]";
    let server_name = "backend{mesh=default,version=v2}";
    let is_served = |documents: &[&str]| {
        let listeners = resources_as_json(&ingress(documents).0.resources, TypeUrl::Listener);
        Value::Object(listeners).to_string().contains(server_name)
    };
    assert!(!is_served(&[INGRESS, RESOURCES]));
    for (kind, matches) in [("MeshHTTPRoute", "matches: [{}], "), ("MeshTCPRoute", "")] {
        let route = format!(
            "type: {kind}\nname: r\nspec: {{targetRef: {{kind: MeshGateway, name: elsewhere}}, to: [{{targetRef: {{kind: Mesh}}, \
             rules: [{{{matches}default: {{{subset}}}}}]}}]}}\n"
        );
        assert!(is_served(&[INGRESS, RESOURCES, &route]), "{kind}");
    }
}
