//! Tests MeshServices, MeshExternalServices and MeshMultiZoneServices as destinations.

mod disconnected;
mod several_matches;

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::{
    SidecarRenderer, XdsInterner, render_egress, render_gateway, render_ingress, render_sidecar,
};
use torii_render::{
    DEFAULT_SYSTEM_CA, DataplaneFeatures, Rendered, TypeUrl, split_sidecar_listeners,
};

use crate::ingress::passthrough_routes;
use crate::support::{changes, parse_resources, problem_lines, resources_as_json};

const SHOP: &str = "default_shop___msvc_80";
const PARTNER: &str = "default_partner___extsvc_80";
const EGRESS: &str = "type: ZoneEgress\nname: out\nnetworking: {address: 10.0.0.9, port: 10002}";
const INGRESS: &str = "type: ZoneIngress\nname: in\nnetworking: {address: 10.0.0.9, port: 10001, advertisedAddress: 192.0.2.8, advertisedPort: 443}";
const MULTI_ZONE: &str = "type: MeshMultiZoneService\nname: shop\nspec: {selector: {meshService: {matchLabels: {kuma.io/display-name: shop}}}, ports: [{port: 80, appProtocol: http}]}";

fn mesh(fields: &str) -> String {
    format!(
        "type: Mesh\nname: default\nmtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin}}]}}\n{fields}"
    )
}

/// Returns a Dataplane at 10.1.0.`number` with the inbounds `api` on 8080 and `admin` on 9090.
fn instance(number: u8, service: &str, state: &str) -> String {
    format!(
        "type: Dataplane\nname: pod-{number}\nlabels: {{app: {service}}}\nnetworking: {{address: 10.1.0.{number}, inbound: [\
         {{port: 8080, name: api, state: {state}, tags: {{kuma.io/service: {service}}}}}, \
         {{port: 9090, name: admin, tags: {{kuma.io/service: {service}-admin}}}}]}}"
    )
}

fn shop(selector: &str, target: &str) -> String {
    format!(
        "type: MeshService\nname: shop\nspec: {{selector: {{{selector}}}, identities: [{{type: ServiceTag, value: shop}}], \
         ports: [{{port: 80, targetPort: {target}, appProtocol: http}}]}}"
    )
}

fn local_shop() -> String {
    shop("dataplaneTags: {kuma.io/service: shop}", "8080")
}

/// Returns the MeshService `shop` of the zone `west`, as the global control plane sends it.
fn west_shop(state: &str) -> String {
    format!(
        "type: MeshService\nname: shop-hash\nlabels: {{kuma.io/display-name: shop, kuma.io/origin: global, kuma.io/zone: west, k8s.kuma.io/namespace: sales}}\n\
         spec: {{state: {state}, selector: {{dataplaneTags: {{kuma.io/service: shop}}}}, ports: [{{port: 80, targetPort: 8080}}], \
         identities: [{{type: ServiceTag, value: shop_sales_svc_80}}]}}"
    )
}

fn west_ingress(number: u8) -> String {
    format!(
        "type: ZoneIngress\nname: west-{number}\nzone: west\n\
         networking: {{address: 10.5.0.1, port: 10001, advertisedAddress: 192.0.2.{number}, advertisedPort: 443}}"
    )
}

fn partner(labels: &str, fields: &str) -> String {
    format!(
        "type: MeshExternalService\nname: partner\nlabels: {{{labels}}}\nspec: {{match: {{port: 80, protocol: http}}, \
         endpoints: [{{address: api.example.com, port: 443}}, {{address: 198.51.100.1, port: 443, priority: 7}}], {fields}}}"
    )
}

/// Returns the sidecar `web` with these fields in `networking`.
fn web(fields: &str) -> String {
    format!(
        "type: Dataplane\nname: web\nnetworking: {{address: 10.1.0.100, inbound: [{{port: 80, tags: {{kuma.io/service: web}}}}], {fields}}}"
    )
}

fn web_to(reference: &str) -> String {
    web(&format!(
        "outbound: [{{port: 5000, backendRef: {{{reference}}}}}]"
    ))
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn zone(documents: &[&str]) -> Index {
    let mut index = Index::new("east").with_placeholders();
    index.apply(changes(&parse_resources(&documents.join("\n---\n")).0));
    index
}

fn render_web(index: &Index) -> Rendered {
    let features = DataplaneFeatures {
        system_ca: Some(DEFAULT_SYSTEM_CA.into()),
        ..DataplaneFeatures::default()
    };
    render_sidecar(&index.sidecar(&id("web")).unwrap(), None, &features)
}

fn render(documents: &[&str]) -> Rendered {
    let rendered = render_web(&zone(documents));
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    rendered
}

fn cluster(rendered: &Rendered, service: &str) -> Value {
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let mut matching = clusters.iter().filter(|(name, _)| name.contains(service));
    matching.next().unwrap().1.clone()
}

/// Returns the endpoints of a service's cluster as `PRIORITY ADDRESS:PORT`.
fn endpoints(rendered: &Rendered, service: &str) -> Vec<String> {
    let cluster = cluster(rendered, service);
    let assignments = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    let assignment = assignments.get(cluster["name"].as_str().unwrap());
    let groups = assignment.unwrap_or_else(|| &cluster["loadAssignment"])["endpoints"].as_array();
    let lines = groups.into_iter().flatten().flat_map(|group| {
        let priority = group["priority"].as_u64().unwrap_or_default();
        group["lbEndpoints"]
            .as_array()
            .unwrap()
            .iter()
            .map(move |entry| {
                let address = &entry["endpoint"]["address"]["socketAddress"];
                format!(
                    "{priority} {}:{}",
                    address["address"].as_str().unwrap(),
                    address["portValue"]
                )
            })
    });
    lines.collect()
}

/// Returns the SNI and the SAN matchers of a cluster in the mesh.
fn mesh_tls(rendered: &Rendered, service: &str) -> (String, Vec<Value>) {
    let tls = &cluster(rendered, service)["transportSocket"]["typedConfig"];
    let validation =
        &tls["commonTlsContext"]["combinedValidationContext"]["defaultValidationContext"];
    let matchers = validation["matchTypedSubjectAltNames"].as_array().unwrap();
    let matchers = matchers.iter().map(|entry| entry["matcher"].clone());
    (tls["sni"].as_str().unwrap().to_owned(), matchers.collect())
}

fn assert_noted(rendered: &Rendered, text: &str) {
    let notes = problem_lines(&rendered.notes);
    assert!(
        notes.iter().any(|note| note.contains(text)),
        "{text}: {notes:#?}"
    );
}

#[test]
fn selector_and_target_port_choose_ready_inbounds() {
    let by_tags = "dataplaneTags: {kuma.io/service: shop}";
    for (selector, target, expected) in [
        (by_tags, "8080", &["0 10.1.0.1:8080"][..]),
        (by_tags, "api", &["0 10.1.0.1:8080"]),
        // The tags select the Dataplane, and then any of its inbounds can serve the port.
        (by_tags, "admin", &["0 10.1.0.1:9090", "0 10.1.0.2:9090"]),
        (by_tags, "80", &[]),
        ("dataplaneTags: {kuma.io/service: '*'}", "8080", &[]),
        ("dataplaneTags: {}", "8080", &[]),
        ("", "8080", &[]),
        ("dataplaneRef: {name: pod-3}", "8080", &["0 10.1.0.3:8080"]),
        (
            "dataplaneLabels: {matchLabels: {app: cart}}",
            "8080",
            &["0 10.1.0.3:8080"],
        ),
        (
            "dataplaneLabels: {}",
            "8080",
            &["0 10.1.0.1:8080", "0 10.1.0.3:8080"],
        ),
    ] {
        let rendered = render(&[
            &instance(1, "shop", "Ready"),
            &instance(2, "shop", "NotReady"),
            &instance(3, "cart", "Ready"),
            &shop(selector, target),
            &web_to("kind: MeshService, name: shop, port: 80"),
        ]);
        assert_eq!(endpoints(&rendered, SHOP), expected, "{selector} {target}");
        if expected.is_empty() {
            assert_noted(&rendered, "no Dataplane matches the MeshService's selector");
        }
    }
}

#[test]
fn outbound_has_no_listener_until_its_reference_resolves() {
    let rendered = render(&[
        &local_shop(),
        &web_to("kind: MeshService, name: shop, port: 81"),
    ]);
    assert!(
        rendered
            .resources
            .get(TypeUrl::Listener, "outbound:127.0.0.1:5000")
            .is_none()
    );
    assert_noted(
        &rendered,
        "networking.outbound[0].backendRef: no MeshService matches",
    );
}

#[test]
fn service_of_another_zone_is_reached_through_all_its_ingresses() {
    let service = "default_shop_sales_west_msvc_80";
    let client = web_to("kind: MeshService, labels: {kuma.io/zone: west}, port: 80");
    for routing in ["", "routing: {zoneEgress: true}"] {
        let first = west_ingress(1);
        let second = west_ingress(2);
        let local = instance(1, "shop", "Ready");
        let rendered = render(&[
            &mesh(routing),
            EGRESS,
            &first,
            &second,
            &west_shop("Unavailable"),
            &local,
            &client,
        ]);
        assert_eq!(
            endpoints(&rendered, service),
            ["0 192.0.2.1:443", "0 192.0.2.2:443"]
        );
        let (sni, peers) = mesh_tls(&rendered, service);
        assert!(sni.ends_with(".shop.sales.80.default.ms"), "{sni}");
        assert_eq!(
            peers,
            [json!({"exact": "spiffe://default/shop_sales_svc_80"})]
        );
    }
    let rendered = render(&[&west_ingress(1), &west_shop("Available"), &client]);
    assert_noted(&rendered, "cross-zone traffic requires mTLS");
    let lost = west_ingress(1) + "\nlabels: {torii.io/disconnected: 'true'}";
    let rendered = render(&[&mesh(""), &lost, &west_shop("Available"), &client]);
    assert_noted(&rendered, "has no connected ZoneIngress");
}

#[test]
fn multi_zone_service_prefers_local_zone_and_skips_unavailable_zones() {
    let service = "default_shop___mzsvc_80";
    for (state, expected) in [
        ("Available", &["0 10.1.0.1:8080", "1 192.0.2.1:443"][..]),
        ("Unavailable", &["0 10.1.0.1:8080"]),
    ] {
        let index = zone(&[
            &mesh(""),
            MULTI_ZONE,
            INGRESS,
            &west_ingress(1),
            &west_shop(state),
            &local_shop(),
            &instance(1, "shop", "Ready"),
            &web_to("kind: MeshMultiZoneService, name: shop, port: 80"),
        ]);
        let rendered = render_web(&index);
        assert_eq!(endpoints(&rendered, service), expected);
        let (sni, peers) = mesh_tls(&rendered, service);
        assert_eq!(peers.len(), 2, "{peers:?}");
        // The ingress must not forward to further zones.
        let ingress = render_ingress(&index.ingress(&ProxyId::ingress("in")).unwrap(), None);
        assert_eq!(passthrough_routes(&ingress)[&sni].len(), 1);
    }
}

#[test]
fn external_service_goes_through_egress_if_there_is_one() {
    let direct = &["0 api.example.com:443", "1 198.51.100.1:443"][..];
    let egress = &["0 10.0.0.9:10002"][..];
    let gateway = format!(
        "type: Dataplane\nname: gw\nnetworking: {{address: 10.1.0.101, gateway: {{type: BUILTIN, tags: {{kuma.io/service: gw}}}}}}\n---\n\
         type: MeshGateway\nname: gw\nselectors: [{{match: {{kuma.io/service: gw}}}}]\nconf: {{listeners: [{{port: 80, protocol: TCP}}]}}\n---\n\
         type: MeshGatewayRoute\nname: r\nselectors: [{{match: {{kuma.io/service: gw}}}}]\n\
         conf: {{tcp: {{rules: [{{backends: [{{destination: {{kuma.io/service: {PARTNER}}}}}]}}]}}}}"
    );
    for (routing, zone_proxy, from_sidecar, from_gateway) in [
        ("zoneEgress: true", EGRESS, egress, egress),
        ("zoneEgress: true", INGRESS, &[][..], &[][..]),
        ("", EGRESS, egress, direct),
        ("", INGRESS, direct, direct),
        (
            "defaultForbidMeshExternalServiceAccess: true",
            INGRESS,
            &[],
            &[],
        ),
    ] {
        let index = zone(&[
            &mesh(&format!("routing: {{{routing}}}")),
            zone_proxy,
            &gateway,
            &partner("", ""),
            &web_to("kind: MeshExternalService, name: partner"),
        ]);
        let rendered = render_web(&index);
        assert_eq!(endpoints(&rendered, PARTNER), from_sidecar, "{routing}");
        let gateway = render_gateway(&index.view(&id("gw")).unwrap());
        assert_eq!(endpoints(&gateway, PARTNER), from_gateway, "{routing}");
        if from_sidecar == egress {
            let (sni, peers) = mesh_tls(&rendered, PARTNER);
            assert_eq!(peers, [json!({"exact": "spiffe://default/zone-egress"})]);
            let view = index.egress(&ProxyId::egress("out")).unwrap();
            let rendered = render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA));
            assert_eq!(endpoints(&rendered, PARTNER), direct);
            let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
            let chain = &listeners["inbound:10.0.0.9:10002"]["filterChains"][0];
            assert_eq!(chain["filterChainMatch"]["serverNames"], json!([sni]));
        }
    }
}

#[test]
fn external_service_of_another_zone_is_unreachable() {
    let client = web_to("kind: MeshExternalService, labels: {kuma.io/display-name: partner}");
    let rendered = render(&[&partner("kuma.io/zone: west", ""), &client]);
    assert_eq!(endpoints(&rendered, "partner"), [""; 0]);
    assert_noted(
        &rendered,
        "reachable only from the zone in its kuma.io/zone label",
    );
}

#[test]
fn verification_mode_decides_server_name_and_checks() {
    // Each name is compared with DNS names and with IP addresses.
    for (mode, sni, names, has_client_certificate) in [
        ("Secured", "pay.example.com", Some(4), true),
        ("SkipSAN", "api.example.com", Some(0), true),
        ("SkipCA", "pay.example.com", None, true),
        ("SkipAll", "api.example.com", None, false),
    ] {
        let tls = format!(
            "tls: {{enabled: true, version: {{min: TLS13}}, verification: {{mode: {mode}, serverName: pay.example.com, \
             subjectAltNames: [{{type: Prefix, value: eu-}}], caCert: {{secret: ca}}, clientCert: {{secret: c}}, clientKey: {{secret: k}}}}}}"
        );
        let client = web_to("kind: MeshExternalService, name: partner");
        let cluster = cluster(&render(&[&partner("", &tls), &client]), PARTNER);
        let sockets = cluster["transportSocketMatches"].as_array().unwrap();
        assert_eq!(sockets.len(), 2);
        for socket in sockets {
            let tls = &socket["transportSocket"]["typedConfig"];
            let common = &tls["commonTlsContext"];
            let matchers = |validation: &Value| {
                validation["matchTypedSubjectAltNames"]
                    .as_array()
                    .map_or(0, Vec::len)
            };
            assert_eq!(tls["sni"], sni, "{mode}");
            assert_eq!(
                common.get("validationContext").map(matchers),
                names,
                "{mode}"
            );
            assert_eq!(
                common.get("tlsCertificates").is_some(),
                has_client_certificate,
                "{mode}"
            );
            assert_eq!(common["tlsParams"]["tlsMinimumProtocolVersion"], "TLSv1_3");
        }
    }
}

#[test]
fn invalid_certificate_is_reported_with_its_field() {
    let tls = "tls: {enabled: true, verification: {caCert: {inlineString: nonsense}}}";
    let client = web_to("kind: MeshExternalService, name: partner");
    let rendered = render_web(&zone(&[&partner("", tls), &client]));
    assert_eq!(rendered.errors[0].field, "spec.tls.verification.caCert");
    assert!(rendered.resources.get(TypeUrl::Cluster, PARTNER).is_none());
}

#[test]
fn mode_and_reachable_backends_decide_target_of_cluster_ip() {
    let tag = "shop_sales_svc_80";
    let generated = "default_shop_sales__msvc_80";
    let kubernetes = format!(
        "type: KubernetesService\nname: shop.sales\nspec: {{clusterIPs: [10.96.0.2], ports: [{{port: 80, service: {tag}}}], meshes: [default]}}\n---\n\
         type: MeshService\nname: shop.sales\nlabels: {{kuma.io/display-name: shop, k8s.kuma.io/namespace: sales}}\n\
         spec: {{selector: {{dataplaneRef: {{name: pod-1}}}}, ports: [{{port: 80, targetPort: api}}]}}"
    );
    let by_name = "reachableBackends: {refs: [{kind: MeshService, name: shop, namespace: sales}]}";
    let by_labels = "reachableBackends: {refs: [{kind: MeshService, labels: {k8s.kuma.io/namespace: sales}, port: 80}]}";
    let none = "reachableBackends: {}";
    let by_tag = "reachableServices: [shop_sales_svc_80]";
    for (mode, reachable, expected) in [
        ("Disabled", "", Some(tag)),
        ("Everywhere", "", Some(generated)),
        ("Everywhere", none, Some(tag)),
        ("Everywhere", by_tag, Some(tag)),
        ("ReachableBackends", "", Some(tag)),
        ("ReachableBackends", by_name, Some(generated)),
        ("Exclusive", "", Some(generated)),
        ("Exclusive", by_labels, Some(generated)),
        ("Exclusive", none, None),
    ] {
        let rendered = render(&[
            &mesh(&format!("meshServices: {{mode: {mode}}}")),
            &kubernetes,
            &instance(1, tag, "Ready")
                .replace("labels: {", "labels: {k8s.kuma.io/namespace: sales, "),
            &web(&format!(
                "transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001, {reachable}}}"
            )),
        ]);
        let listener = rendered
            .resources
            .get(TypeUrl::Listener, "outbound:10.96.0.2:80");
        let target = listener.map(|listener| &*listener.clusters[0]);
        assert_eq!(target, expected, "{mode} {reachable}");
    }
}

#[test]
fn exclusive_mode_neither_advertises_nor_resolves_service_tags() {
    let client =
        web("transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}");
    for (mode, expected) in [("Everywhere", true), ("Exclusive", false)] {
        let mesh = mesh(&format!("meshServices: {{mode: {mode}}}"));
        let index = zone(&[&mesh, INGRESS, &instance(1, "shop", "Ready"), &client]);
        assert_eq!(!index.available_services().is_empty(), expected);
        let outbound = index.sidecar(&id("web")).unwrap().outbound.unwrap();
        assert_eq!(outbound.hostnames.contains_key("shop.mesh"), expected);
    }
}

#[test]
fn endpoint_change_affects_only_clients_of_its_service() {
    let transparent = |name: &str| {
        let reachable =
            format!("reachableBackends: {{refs: [{{kind: MeshService, name: {name}}}]}}");
        web(&format!(
            "transparentProxying: {{redirectPortOutbound: 15001, {reachable}}}"
        ))
    };
    for (client, expected) in [
        (web_to("kind: MeshService, name: shop, port: 80"), true),
        (
            web_to("kind: MeshMultiZoneService, name: shop, port: 80"),
            true,
        ),
        (web_to("kind: MeshService, name: cart, port: 80"), false),
        (transparent("shop"), true),
        (transparent("cart"), false),
    ] {
        let mesh = mesh("meshServices: {mode: Exclusive}");
        let mut index = zone(&[&mesh, MULTI_ZONE, &local_shop(), &client]);
        let affected = index.apply(changes(&parse_resources(&instance(1, "shop", "Ready")).0));
        assert_eq!(affected.sidecars.contains(&id("web")), expected, "{client}");
    }
}

#[test]
fn endpoint_address_maps_back_to_its_resource() {
    let index = zone(&[
        MULTI_ZONE,
        &west_ingress(1),
        &west_shop("Available"),
        &local_shop(),
        &instance(1, "shop", "Ready"),
        &partner("", ""),
    ]);
    for (service, address, resource, count) in [
        (SHOP, "10.1.0.1:8080", "pod-1", 1),
        ("default_shop___mzsvc_80", "192.0.2.1:443", "west-1", 2),
        (PARTNER, "198.51.100.1:443", "partner", 2),
    ] {
        let instance = index
            .instance("default", service, address.parse().unwrap())
            .unwrap();
        assert_eq!(
            (&*instance.resource.name, instance.endpoint_count),
            (resource, count)
        );
    }
}

/// Returns versions of the resources that the outbounds of `web` depend on.
fn versions() -> Vec<String> {
    vec![
        mesh(""),
        mesh("routing: {zoneEgress: true}"),
        mesh("meshServices: {mode: Exclusive}"),
        MULTI_ZONE.to_owned(),
        MULTI_ZONE.replace("kuma.io/display-name: shop", "kuma.io/zone: west"),
        EGRESS.to_owned(),
        west_ingress(1),
        west_ingress(2),
        west_shop("Available"),
        west_shop("Unavailable"),
        local_shop(),
        local_shop().replace("value: shop", "value: other"),
        shop("dataplaneLabels: {matchLabels: {app: cart}}", "admin"),
        shop("dataplaneRef: {name: pod-2}", "api"),
        instance(1, "shop", "Ready"),
        instance(1, "shop", "NotReady"),
        instance(1, "cart", "Ready"),
        instance(2, "shop", "Ready"),
        partner("", ""),
        partner(
            "",
            "tls: {enabled: true, verification: {caCert: {secret: ca}}}",
        ),
        "type: Secret\nname: ca\ndata: bm9uc2Vuc2U=".to_owned(),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn incremental_result_equals_fresh_result(
        steps in prop::collection::vec((0..versions().len(), prop::bool::weighted(0.8)), 1..40),
    ) {
        let client = web(
            "outbound: [{port: 5000, backendRef: {kind: MeshService, name: shop, port: 80}}, \
             {port: 5001, backendRef: {kind: MeshMultiZoneService, name: shop, port: 80}}, \
             {port: 5002, backendRef: {kind: MeshExternalService, name: partner}}]",
        );
        let mut index = zone(&[&client]);
        let mut stored = BTreeMap::from_iter(changes(&parse_resources(&client).0));
        let (features, interner) = (DataplaneFeatures::default(), XdsInterner::default());
        let mut renderer = SidecarRenderer::default();
        let mut render = |index: &Index| {
            renderer.with_interner(&interner).render(index.sidecar(&id("web")).unwrap(), None, features.clone())
        };
        let mut served = render(&index);
        for (version, present) in steps {
            let resource = parse_resources(&versions()[version]).0.remove(0);
            let change = (resource.key.clone(), present.then_some(resource));
            stored.extend([change.clone()]);
            if index.apply([change]).sidecars.contains(&id("web")) {
                served = render(&index);
            }
            let mut fresh = Index::new("east").with_placeholders();
            fresh.apply(stored.clone());
            let expected = render_sidecar(&fresh.sidecar(&id("web")).unwrap(), None, &features);
            prop_assert_eq!(&served.resources, &split_sidecar_listeners(&expected.resources));
        }
    }
}
