//! Tests the outbounds for the addresses of Kubernetes Services, pods and ExternalServices.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use serde_json::Value;

use torii_index::{HostAddresses, Index, ProxyId};
use torii_pipeline::{SidecarRenderer, XdsInterner, render_sidecar};
use torii_render::ecds::split_listener;
use torii_render::{DataplaneFeatures, DnsMode, Rendered, TypeUrl, split_sidecar_listeners};

use crate::support::{self, changes, parse_resources, resources_as_json};

const MESH: &str =
    "type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}";
const SHOP: &str = "shop_sales_svc_80";
const REMOTE_SHOP: &str = "type: ZoneIngress\nname: west\nzone: west\n\
    networking: {address: 10.5.0.1, port: 10001, advertisedAddress: west.example, advertisedPort: 10001}\n\
    availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: shop_sales_svc_80}}]";

/// Returns the Dataplane of the pod at 10.1.0.`number`, as `torii-kube` writes it.
fn pod(service: &str, number: u8, ready: bool) -> String {
    format!(
        "type: Dataplane\nname: pod-{number}\nnetworking:\n  address: 10.1.0.{number}\n  \
         transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: DualStack}}\n  inbound:\n  \
         - {{port: 8080, health: {{ready: {ready}}}, tags: {{kuma.io/service: {service}_sales_svc_80, kuma.io/protocol: http, \
         k8s.kuma.io/service-name: {service}}}}}"
    )
}

/// Returns the KubernetesService at 10.96.0.`number`. `pods` describes the pods that it selects.
fn service(name: &str, number: u8, pods: &str) -> String {
    format!(
        "type: KubernetesService\nname: {name}.sales\nspec: {{clusterIPs: [10.96.0.{number}, 'fd00::{number}'], \
         externalIPs: [192.0.2.{number}], ports: [{{port: 80, service: {name}_sales_svc_80}}], {pods}}}"
    )
}

fn external(name: &str, networking: &str) -> String {
    format!(
        "type: ExternalService\nname: {name}\ntags: {{kuma.io/service: {name}}}\nnetworking: {{{networking}}}"
    )
}

fn route(conf: &str) -> String {
    format!(
        "type: TrafficRoute\nname: r\nsources: [{{match: {{kuma.io/service: '*'}}}}]\n\
         destinations: [{{match: {{kuma.io/service: {SHOP}}}}}]\nconf: {conf}"
    )
}

fn id(number: u8) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: format!("pod-{number}"),
    }
}

/// Returns an index with the mesh, the client pod 1 and `documents`.
fn index_with(documents: &[String]) -> Index {
    let all = [&[MESH.to_owned(), pod("web", 1, true)], documents].concat();
    let mut index = Index::new("east").with_placeholders();
    index.set_host_addresses(HostAddresses::from_iter([
        ("west.example", [203, 0, 113, 1].into()),
        ("west.example", [203, 0, 113, 2].into()),
    ]));
    index.apply(changes(&parse_resources(&all.join("\n---\n")).0));
    index
}

fn render(documents: &[String]) -> Rendered {
    let view = index_with(documents).sidecar(&id(1)).unwrap();
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert_eq!(rendered.errors, []);
    rendered
}

/// Returns the type and service of each cluster of the outbound listener at `address`.
fn targets(rendered: &Rendered, address: &str) -> Vec<String> {
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let listener = rendered
        .resources
        .get(TypeUrl::Listener, &format!("outbound:{address}"));
    let names = listener.into_iter().flat_map(|listener| &listener.clusters);
    let describe = |name: &Arc<str>| {
        let kind = clusters[&**name]["type"].as_str().unwrap_or("STATIC");
        format!("{kind} {}", torii_ir::name::service_of_cluster(name))
    };
    names.map(describe).collect()
}

#[test]
fn every_address_of_service_leads_to_its_cluster() {
    let rendered = render(&[
        pod("shop", 2, true),
        service("shop", 2, "meshes: [default]"),
    ]);
    for address in ["10.96.0.2:80", "[fd00::2]:80", "192.0.2.2:80"] {
        assert_eq!(targets(&rendered, address), [format!("EDS {SHOP}")]);
    }
    assert!(targets(&rendered, "10.96.0.2:8080").is_empty());
}

#[test]
fn pods_share_a_route_configuration_unless_their_routes_can_differ() {
    let patch = "type: MeshProxyPatch\nname: p\nspec: {targetRef: {kind: Mesh}, default: {appendModifications: \
        [{listener: {operation: Patch, match: {name: 'outbound:10.1.0.5:8080'}, value: 'perConnectionBufferLimitBytes: 1'}}]}}";
    let rendered = render(&[
        pod("shop", 2, true),
        pod("shop", 3, false),
        pod("shop", 4, true).replace("protocol: http", "protocol: http2"),
        pod("shop", 5, true),
        pod("cart", 6, true),
        patch.to_owned(),
    ]);
    let split = split_sidecar_listeners(&rendered.resources);
    let routes = [2, 3, 4, 5, 6].map(|number| {
        let name = format!("outbound:10.1.0.{number}:8080");
        let inline = rendered.resources.get(TypeUrl::Listener, &name).unwrap();
        let alone = split_listener(inline).unwrap();
        for (type_url, resource) in &alone {
            assert_eq!(split.get(*type_url, &resource.name), Some(resource));
        }
        alone[0].1.routes.concat()
    });
    assert_eq!(
        routes,
        [
            "outbound:pods:routed:http:shop_sales_svc_80",
            "outbound:pods:routed:http:shop_sales_svc_80",
            "outbound:pods:routed:http2:shop_sales_svc_80",
            "outbound:10.1.0.5:8080:*",
            "outbound:pods:routed:http:cart_sales_svc_80",
        ]
    );
}

#[test]
fn service_passes_through_unless_mesh_can_serve_it() {
    let excluded = pod("shop", 2, true).replace("http,", "http, torii.io/inbound-role: excluded,");
    for (pods, instances, expected) in [
        ("meshes: [default]", pod("shop", 2, false), true),
        (
            "meshes: [default], otherPods: 1",
            pod("shop", 2, false),
            false,
        ),
        (
            "meshes: [default], otherPods: 1",
            pod("shop", 2, true),
            true,
        ),
        ("meshes: [default]", excluded, false),
        ("meshes: []", REMOTE_SHOP.to_owned(), true),
        ("meshes: [other]", REMOTE_SHOP.to_owned(), false),
        ("meshes: []", pod("cart", 2, true), false),
    ] {
        let rendered = render(&[service("shop", 2, pods), instances.clone()]);
        let is_routed = !targets(&rendered, "10.96.0.2:80").is_empty();
        assert_eq!(is_routed, expected, "{pods}\n{instances}");
    }
}

#[test]
fn pod_address_leads_to_that_pod_over_mtls_even_if_unready() {
    let rendered = render(&[pod("shop", 2, true), pod("shop", 3, false)]);
    for address in ["10.1.0.2:8080", "10.1.0.3:8080"] {
        assert_eq!(
            targets(&rendered, address),
            [format!("ORIGINAL_DST {SHOP}")]
        );
    }
    let listener = rendered
        .resources
        .get(TypeUrl::Listener, "outbound:10.1.0.3:8080");
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let socket = clusters[&*listener.unwrap().clusters[0]]["transportSocket"].to_string();
    assert!(
        socket.contains(&format!("spiffe://default/{SHOP}")),
        "{socket}"
    );
    // The inbound listener has this address.
    assert!(targets(&rendered, "10.1.0.1:8080").is_empty());
}

#[test]
fn traffic_route_moves_pod_traffic_only_to_other_services() {
    let split = route(
        "{split: [{weight: 1, destination: {kuma.io/service: '*', v: a}}, {weight: 1, destination: {kuma.io/service: '*', v: b}}, \
         {weight: 1, destination: {kuma.io/service: web_sales_svc_80}}]}",
    );
    let metrics = format!(
        "\n  - {{port: 9102, tags: {{kuma.io/service: {SHOP}, torii.io/inbound-role: container-port}}}}"
    );
    let rendered = render(&[pod("shop", 2, true) + &metrics, split]);
    let pinned = format!("ORIGINAL_DST {SHOP}");
    assert_eq!(
        targets(&rendered, "10.1.0.2:8080"),
        [&pinned, "EDS web_sales_svc_80"]
    );
    assert_eq!(targets(&rendered, "10.1.0.2:9102"), [pinned]);
}

#[test]
fn container_port_is_not_endpoint_of_service() {
    let metrics = format!(
        "\n  - {{port: 9102, tags: {{kuma.io/service: {SHOP}, torii.io/inbound-role: container-port}}}}"
    );
    let rendered = render(&[pod("shop", 2, true) + &metrics]);
    assert_eq!(endpoints(&rendered), ["10.1.0.2:8080 x1"]);
}

#[test]
fn reachable_services_limit_addresses() {
    let client = pod("web", 1, true).replace(
        "DualStack",
        &format!("DualStack, reachableServices: [{SHOP}]"),
    );
    let shop = service("shop", 2, "");
    let cart = service("cart", 3, "");
    let rendered = render(&[
        client,
        pod("shop", 2, true),
        pod("cart", 3, true),
        shop,
        cart,
    ]);
    let counts = [
        "10.96.0.2:80",
        "10.1.0.2:8080",
        "10.96.0.3:80",
        "10.1.0.3:8080",
    ]
    .map(|address| targets(&rendered, address).len());
    assert_eq!(counts, [1, 1, 0, 0]);
}

#[test]
fn external_service_with_ip_address_is_routed_at_that_address() {
    let rendered = render(&[
        external("legacy", "address: '10.9.0.80:8001'"),
        external("duplicate", "address: '10.9.0.80:8001'"),
        external("six", "address: '[fd09::80]:443'"),
        external(
            "hidden",
            "address: '10.9.0.81:8001', disableHostDNSEntry: true",
        ),
        external("impostor", "address: '10.1.0.2:8080'"),
        pod("shop", 2, true),
    ]);
    assert_eq!(targets(&rendered, "10.9.0.80:8001"), ["STATIC legacy"]);
    assert_eq!(targets(&rendered, "[fd09::80]:443"), ["STATIC six"]);
    assert!(targets(&rendered, "10.9.0.81:8001").is_empty());
    assert_eq!(
        targets(&rendered, "10.1.0.2:8080"),
        [format!("ORIGINAL_DST {SHOP}")]
    );
}

/// Returns the address and weight of each endpoint of the service `shop`.
fn endpoints(rendered: &Rendered) -> Vec<String> {
    let assignments = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    let all = assignments[SHOP]["endpoints"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|locality| locality["lbEndpoints"].as_array().unwrap());
    let describe = |endpoint: &Value| {
        let socket = &endpoint["endpoint"]["address"]["socketAddress"];
        let ip = socket["address"].as_str().unwrap();
        let weight = &endpoint["loadBalancingWeight"];
        format!("{ip}:{} x{weight}", socket["portValue"])
    };
    all.map(describe).collect()
}

#[test]
fn every_address_of_ingress_hostname_is_endpoint_and_shares_its_weight() {
    let rendered = render(&[pod("shop", 2, true), REMOTE_SHOP.to_owned()]);
    let expected = [
        "10.1.0.2:8080 x2",
        "203.0.113.1:10001 x1",
        "203.0.113.2:10001 x1",
    ];
    assert_eq!(endpoints(&rendered), expected);
}

#[test]
fn invalid_kubernetes_service_is_reported() {
    let index = index_with(&[service("shop", 2, "").replace("10.96.0.2", "none")]);
    let names: Vec<_> = index.problems().map(|problem| problem.key.name).collect();
    assert_eq!(names, ["shop.sales"]);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_pod_outbound_with_all_cluster_policies() {
    let policy = |kind: &str, conf: &str| {
        let all = "[{match: {kuma.io/service: '*'}}]";
        format!("type: {kind}\nname: p\nsources: {all}\ndestinations: {all}\nconf: {conf}")
    };
    let rendered = render(&[
        pod("shop", 2, true),
        service("shop", 2, ""),
        route("{loadBalancer: {maglev: {}}, destination: {kuma.io/service: '*'}}"),
        policy(
            "CircuitBreaker",
            "{detectors: {totalErrors: {consecutive: 3}}}",
        ),
        policy(
            "HealthCheck",
            "{interval: 1s, timeout: 1s, unhealthyThreshold: 1, healthyThreshold: 1}",
        ),
    ]);
    let bootstrap = support::bootstrap(&rendered.resources);
    assert_eq!(
        support::validation_error(&support::envoy(), bootstrap),
        None
    );
}

/// Returns a document that a test applies or deletes.
fn document() -> impl Strategy<Value = String> {
    let name = || prop::sample::select(vec!["shop", "cart", "web"]);
    let pods = prop::sample::select(vec!["", "otherPods: 1", "meshes: [other]"]);
    prop_oneof![
        6 => (name(), 3..9_u8, any::<bool>()).prop_map(|(name, number, ready)| pod(name, number, ready)),
        3 => (name(), 2..4_u8, pods).prop_map(|(name, number, pods)| service(name, number, pods)),
        1 => (3..5).prop_map(|number| external("legacy", &format!("address: '10.1.0.{number}:8080'"))),
        1 => Just(route("{destination: {kuma.io/service: cart_sales_svc_80}}")),
        1 => Just(REMOTE_SHOP.to_owned()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Also checks that a proxy that is not reported as affected needs no update.
    #[test]
    fn replicas_that_share_outbounds_match_full_render(
        steps in prop::collection::vec(prop::collection::vec((document(), 0..4), 1..3), 1..16),
    ) {
        // Many outbounds, because an update of more than half of them causes a full render.
        let others = (20..28).map(|number| pod(&format!("s{number}"), number, true));
        let mut index = index_with(&others.chain([pod("web", 2, true)]).collect::<Vec<_>>());
        let interner = XdsInterner::default();
        let mut proxies = BTreeMap::new();
        for step in steps {
            let affected = index.apply(step.iter().map(|(document, choice)| {
                let resource = parse_resources(document).0.remove(0);
                (resource.key.clone(), (*choice > 0).then_some(resource))
            }));
            for number in [1, 2] {
                let view = index.sidecar(&id(number)).unwrap();
                let features = DataplaneFeatures {
                    dns: Some(DnsMode::Socket(format!("/{number}.sock").into())),
                    ..DataplaneFeatures::default()
                };
                let mut expected = render_sidecar(&view, None, &features);
                expected.resources = split_sidecar_listeners(&expected.resources);
                let (renderer, last): &mut (SidecarRenderer, Option<Rendered>) = proxies.entry(number).or_default();
                if last.is_none() || affected.sidecars.contains(&id(number)) {
                    *last = Some(renderer.with_interner(&interner).render(view, None, features));
                }
                prop_assert_eq!(last.as_ref(), Some(&expected));
            }
        }
    }
}
