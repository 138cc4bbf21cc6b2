//! Tests the configuration of both ends of a reverse tunnel, rendered from the same two resources.

use serde_json::json;

use torii_index::{Index, ProxyId};
use torii_ir::SecretString;
use torii_pipeline::render_ingress;
use torii_render::{ProxyIdentity, Rendered, TypeUrl};
use torii_testing::{Bootstrap, Envoy};

use crate::support::{
    bootstrap, changes, envoy, parse_resources, problem_lines, resources_as_json,
};

const ACCEPTOR: &str = "type: ZoneIngress
name: hub
zone: west
labels: {torii.io/tunnel-port: '9000', torii.io/tunnel-key: sha256.qC_WFuzY5bzXV_8BZhmXLDVh4ybkCx6HWmp_jLY3fWs}
networking: {address: 127.0.0.1, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}";
const INITIATOR: &str = "type: ZoneIngress
name: out
zone: hidden
labels: {torii.io/tunnel-target-zone: west, torii.io/tunnel-key: sha256.OKYdqFgdWmjWlfyYI9JgWtvQKSQ5EDupp_lrswgxH8g}
networking: {address: 127.0.0.1, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 9007}";
const SERVICE: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Dataplane
name: backend-1
networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: backend}}]}";

/// Renders the configuration of ingress `name` in `zone`, given these documents.
fn rendered(zone: &str, name: &str, documents: &[&str]) -> Rendered {
    let (resources, unknown) = parse_resources(&documents.join("\n---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new(zone);
    index.apply(changes(&resources));
    let identity = ProxyIdentity {
        chain: include_str!("../tls/rsa-2048.crt").to_owned(),
        key: SecretString::new(include_str!("../tls/rsa-2048.key")),
    };
    let view = index.ingress(&ProxyId::ingress(name)).unwrap();
    render_ingress(&view, Some(&identity))
}

fn names(rendered: &Rendered, type_url: TypeUrl) -> Vec<String> {
    let resources = rendered.resources.of_type(type_url);
    resources.map(|resource| resource.name.clone()).collect()
}

#[test]
fn initiator_binds_no_port_and_routes_tunnels_to_internal_listener() {
    let rendered = rendered("hidden", "out", &[ACCEPTOR, INITIATOR, SERVICE]);
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let [inbound, tunnel] =
        ["inbound:tunnels", "tunnel-192.0.2.1-9000"].map(|name| &listeners[name]);
    assert_eq!(listeners.len(), 2);
    assert!(inbound.get("address").is_none() && inbound["internalListener"].is_object());
    assert_eq!(
        inbound["filterChains"][0]["filterChainMatch"]["serverNames"],
        json!(["backend{mesh=default}"])
    );
    let address = tunnel["address"]["socketAddress"]["address"].as_str();
    assert!(address.unwrap().starts_with("rc://out-"), "{address:?}");
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let inside = &clusters["tunnel:inside"]["loadAssignment"]["endpoints"][0]["lbEndpoints"][0];
    assert_eq!(
        inside["endpoint"]["address"]["envoyInternalAddress"]["serverListenerName"],
        "inbound:tunnels"
    );
    let tls = &clusters["tunnel-192.0.2.1-9000"]["transportSocket"]["typedConfig"];
    assert_eq!(
        tls["commonTlsContext"]["validationContext"]["verifyCertificateSpki"],
        json!(["qC/WFuzY5bzXV/8BZhmXLDVh4ybkCx6HWmp/jLY3fWs="])
    );
    // Both ends must use the same id.
    let acceptor = self::rendered("west", "hub", &[ACCEPTOR, INITIATOR]);
    let acceptor_listeners = resources_as_json(&acceptor.resources, TypeUrl::Listener);
    let chain = &acceptor_listeners["tunnels:127.0.0.1:9000"]["filterChains"][0];
    assert_eq!(
        chain["filterChainMatch"]["serverNames"],
        json!([tls["sni"]])
    );
    assert_eq!(
        chain["filters"][0]["typedConfig"]["validation"]["clusterIdFormat"],
        tls["sni"]
    );
}

#[test]
fn acceptor_listens_for_tunnels_only_with_initiator() {
    let without_initiator = rendered("west", "hub", &[ACCEPTOR]);
    assert_eq!(
        names(&without_initiator, TypeUrl::Listener),
        ["inbound:127.0.0.1:10001"]
    );
    let rendered = rendered("west", "hub", &[ACCEPTOR, INITIATOR]);
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    assert_eq!(
        names(&rendered, TypeUrl::Listener),
        [
            "hidden:127.0.0.1:9007",
            "inbound:127.0.0.1:10001",
            "tunnels:127.0.0.1:9000"
        ]
    );
    assert_eq!(names(&rendered, TypeUrl::Secret), ["tunnel_cert"]);
}

#[test]
fn initiator_without_acceptor_reports_missing_label() {
    let rendered = rendered("hidden", "out", &[INITIATOR]);
    let errors = problem_lines(&rendered.errors);
    assert_eq!(errors.len(), 1);
    assert!(errors[0].contains("torii.io/tunnel-port"), "{errors:?}");
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_both_tunnel_ends() {
    let envoy = envoy();
    for (zone, name) in [("hidden", "out"), ("west", "hub")] {
        let rendered = rendered(zone, name, &[ACCEPTOR, INITIATOR, SERVICE]);
        let mut document = bootstrap(&rendered.resources);
        let sockets = "type.googleapis.com/envoy.extensions.bootstrap.reverse_tunnel";
        document["bootstrapExtensions"] = json!([
            {
                "name": "envoy.bootstrap.reverse_tunnel.downstream_socket_interface",
                "typedConfig": {"@type": format!("{sockets}.downstream_socket_interface.v3.DownstreamReverseConnectionSocketInterface")},
            },
            {
                "name": "envoy.bootstrap.reverse_tunnel.upstream_socket_interface",
                "typedConfig": {"@type": format!("{sockets}.upstream_socket_interface.v3.UpstreamReverseConnectionSocketInterface")},
            },
            {
                "name": "envoy.bootstrap.internal_listener",
                "typedConfig": {"@type": "type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener"},
            },
        ]);
        if let Err(log) = Envoy::validate(&envoy, Bootstrap::Json(&document)) {
            panic!("{name}: {log}");
        }
    }
}
