//! Checks which xDS resources of a Gateway change with its input. Also builds the documents of the
//! other tests of Gateway API transports.

use serde_json::json;

use torii_index::{Index, ProxyId};
use torii_pipeline::{Renderer, render_gateway};
use torii_render::{TypeUrl, XdsSnapshot};

use crate::support::{changes, parse_resources};

/// Returns the Gateway `ns/edge` with these fields of its spec, its class, and its proxy `gw`.
pub(crate) fn gateway(spec: &str) -> String {
    format!(
        "type: GatewayClass
name: torii
spec: {{controllerName: torii.io/gateway-controller}}
---
type: Dataplane
name: gw
networking: {{address: $IP, gateway: {{type: BUILTIN, tags: {{kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}}}}}
---
type: Gateway
name: edge.ns
spec: {{gatewayClassName: torii, {spec}}}"
    )
}

/// Returns a route of one listener. A backend is a Service name, optionally followed by more fields.
pub(crate) fn route(
    kind: &str,
    name: &str,
    listener: &str,
    hosts: &str,
    backends: &[&str],
) -> String {
    let backends: Vec<_> = backends
        .iter()
        .map(|backend| format!("{{port: 80, name: {backend}}}"))
        .collect();
    let hostnames = match hosts {
        "" => String::new(),
        hosts => format!("hostnames: [{hosts}], "),
    };
    format!(
        "type: {kind}\nname: {name}.ns\nspec: {{parentRefs: [{{name: edge, sectionName: {listener}}}], {hostnames}rules: [{{backendRefs: [{}]}}]}}",
        backends.join(", ")
    )
}

/// Returns a Service with TCP and UDP port 80. An endpoint is a port, optionally followed by more
/// fields.
pub(crate) fn service(name: &str, endpoints: &[&str]) -> String {
    let endpoints: Vec<_> = endpoints
        .iter()
        .map(|port| format!("{{address: $IP, port: {port}}}"))
        .collect();
    let port = format!("port: 80, endpoints: [{}]", endpoints.join(", "));
    format!(
        "type: BackendService\nname: {name}.ns\nspec: {{ports: [{{name: tcp, {port}}}, {{name: udp, protocol: UDP, {port}}}]}}"
    )
}

pub(crate) fn secret(name: &str, certificate: &str, key: &str) -> String {
    let spec = json!({"certificate": certificate, "key": key});
    format!("type: TLSSecret\nname: {name}.ns\nspec: {spec}")
}

pub(crate) fn bundle(name: &str, certificates: &str) -> String {
    let spec = json!({"certificates": certificates});
    format!("type: CABundle\nname: {name}.ns\nspec: {spec}")
}

/// Returns the field that refers to a CABundle.
pub(crate) fn ca_refs(name: &str) -> String {
    format!("caCertificateRefs: [{{group: '', kind: ConfigMap, name: {name}}}]")
}

/// Returns a BackendTLSPolicy with these fields of its validation.
pub(crate) fn tls_policy(service: &str, validation: &str) -> String {
    format!(
        "type: BackendTLSPolicy\nname: {service}.ns\nspec: {{targetRefs: [{{group: '', kind: Service, name: {service}}}], validation: {{{validation}}}}}"
    )
}

const RSA: (&str, &str) = (
    include_str!("../tls/rsa-2048.crt"),
    include_str!("../tls/rsa-2048.key"),
);
const P256: (&str, &str) = (
    include_str!("../tls/prime256v1.crt"),
    include_str!("../tls/prime256v1.key"),
);

/// A zone whose Gateway is rendered after each change.
struct Zone {
    index: Index,
    renderer: Renderer,
    last: XdsSnapshot,
}

impl Zone {
    fn new() -> Self {
        let mut zone = Self {
            index: Index::new("").with_placeholders(),
            renderer: Renderer::default(),
            last: XdsSnapshot::new(),
        };
        let spec = format!(
            "tls: {{backend: {{clientCertificateRef: {{name: client}}}}, frontend: {{default: {{validation: {{{}}}}}}}}}, listeners: [\
             {{name: https, port: 443, protocol: HTTPS, hostname: web.test, tls: {{certificateRefs: [{{name: server}}]}}}}, \
             {{name: tls, port: 443, protocol: TLS, tls: {{mode: Passthrough}}}}, \
             {{name: tcp, port: 53, protocol: TCP}}, {{name: udp, port: 53, protocol: UDP}}]",
            ca_refs("clients")
        );
        let documents = [
            "type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}".to_owned(),
            gateway(&spec),
            secret("server", RSA.0, RSA.1),
            secret("client", RSA.0, RSA.1),
            bundle("clients", RSA.0),
            bundle("servers", RSA.0),
            service("plain", &["7000"]),
            service("secure", &["7001"]),
            service("dns", &["7002"]),
            tls_policy("secure", &format!("hostname: a.test, {}", ca_refs("servers"))),
            route("HTTPRoute", "web", "https", "", &["plain", "secure"]),
            route("TCPRoute", "tcp", "tcp", "", &["plain"]),
            route("UDPRoute", "udp", "udp", "", &["dns"]),
        ];
        zone.apply(&documents.join("\n---\n"));
        zone
    }

    /// Returns the types of the resources that were added, changed or removed.
    fn apply(&mut self, documents: &str) -> Vec<TypeUrl> {
        let (resources, _) = parse_resources(&documents.replace("$IP", "127.0.0.2"));
        self.index.apply(changes(&resources));
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = self.index.view(&id).unwrap();
        let rendered = self.renderer.render(&view);
        let fresh = render_gateway(&view);
        assert_eq!(
            (&rendered.errors, &rendered.notes),
            (&fresh.errors, &fresh.notes)
        );
        assert_eq!(differing_types(&rendered.resources, &fresh.resources), []);
        let before = std::mem::replace(&mut self.last, rendered.resources);
        differing_types(&before, &self.last)
    }
}

fn differing_types(a: &XdsSnapshot, b: &XdsSnapshot) -> Vec<TypeUrl> {
    TypeUrl::ALL
        .into_iter()
        .filter(|type_url| !a.of_type(*type_url).eq(b.of_type(*type_url)))
        .collect()
}

#[test]
fn endpoint_changes_are_only_eds_updates() {
    let mut zone = Zone::new();
    for name in ["plain", "secure", "dns"] {
        for endpoints in [&["7000", "7005"][..], &["7005, mesh: default"], &[]] {
            let changed = zone.apply(&service(name, endpoints));
            assert_eq!(changed, [TypeUrl::Endpoint], "{name} {endpoints:?}");
        }
    }
}

#[test]
fn rotation_is_only_sds_update_except_for_ca_of_backends() {
    let mut zone = Zone::new();
    for name in ["server", "client"] {
        let changed = zone.apply(&secret(name, P256.0, P256.1));
        assert_eq!(changed, [TypeUrl::Secret], "{name}");
    }
    assert_eq!(zone.apply(&bundle("clients", P256.0)), [TypeUrl::Secret]);
    let changed = zone.apply(&bundle("servers", P256.0));
    assert_eq!(changed, [TypeUrl::Cluster, TypeUrl::Secret]);
}

#[test]
fn udp_route_change_is_only_eds_update() {
    let mut zone = Zone::new();
    let route = route("UDPRoute", "udp", "udp", "", &["dns", "plain", "missing"]);
    assert_eq!(zone.apply(&route), [TypeUrl::Endpoint]);
}

#[test]
fn policy_changes_clusters_of_service() {
    let breaker = "type: CircuitBreaker
name: plain
sources: [{match: {kuma.io/service: edge_ns_gateway}}]
destinations: [{match: {kuma.io/service: plain_ns_svc_80}}]
conf: {thresholds: {maxConnections: 7}}";
    assert_eq!(Zone::new().apply(breaker), [TypeUrl::Cluster]);
}

#[test]
fn removed_listeners_leave_no_clusters_or_secrets() {
    let mut zone = Zone::new();
    zone.apply(&gateway(
        "listeners: [{name: other, port: 80, protocol: TCP}]",
    ));
    for type_url in [TypeUrl::Cluster, TypeUrl::Endpoint, TypeUrl::Secret] {
        assert_eq!(zone.last.of_type(type_url).count(), 0, "{type_url}");
    }
}

/// Returns a ListenerSet whose HTTPS listener uses the Secret of the same name.
fn domain(name: &str, hostname: &str) -> String {
    format!(
        "type: ListenerSet\nname: {name}.ns\nspec: {{parentRef: {{name: edge}}, listeners: [\
         {{name: https, port: 443, protocol: HTTPS, hostname: '{hostname}', tls: {{certificateRefs: [{{name: {name}}}]}}}}]}}"
    )
}

fn client_policy(fields: &str) -> String {
    format!(
        "type: ClientTrafficPolicy\nname: domains.ns\nspec: {{targetRefs: [{{kind: Gateway, name: edge}}], {fields}}}"
    )
}

/// Returns a zone that loads the certificate of `a.test` on demand, and has the Secret `b`.
fn on_demand_zone() -> Zone {
    let mut zone = Zone::new();
    let documents = [
        gateway("allowedListeners: {namespaces: {from: Same}}, listeners: [{name: other, port: 80, protocol: HTTP}]"),
        client_policy("tls: {certificateLoading: OnDemand}"),
        secret("a", RSA.0, RSA.1),
        secret("b", RSA.0, RSA.1),
        domain("a", "a.test"),
        "type: HTTPRoute\nname: a.ns\nspec: {parentRefs: [{kind: ListenerSet, name: a}], rules: [{backendRefs: [{name: plain, port: 80}]}]}".to_owned(),
    ];
    zone.apply(&documents.join("\n---\n"));
    zone
}

fn on_demand_names(zone: &Zone) -> Vec<&str> {
    let certificates = zone.last.of_type(TypeUrl::Certificate);
    certificates.map(|resource| &*resource.name).collect()
}

#[test]
fn on_demand_domains_change_no_listener() {
    let mut zone = on_demand_zone();
    for hostname in ["b.test", "renamed.test"] {
        let changed = zone.apply(&domain("b", hostname));
        assert_eq!(changed, [TypeUrl::Route, TypeUrl::Certificate]);
    }
    assert_eq!(on_demand_names(&zone), ["443/a.test", "443/renamed.test"]);
    assert_eq!(
        zone.apply(&secret("b", P256.0, P256.1)),
        [TypeUrl::Certificate]
    );
}

#[test]
fn on_demand_domains_follow_wildcards_and_policy() {
    let mut zone = on_demand_zone();
    let steps = [
        (domain("b", "*.test"), 0),
        (domain("b", "*.other"), 1),
        (domain("b", "b.test"), 2),
        (
            client_policy("tls: {certificateLoading: OnDemand}, headers: {forwarded: Set}"),
            2,
        ),
        (client_policy("tls: {certificateLoading: Eager}"), 0),
    ];
    for (document, count) in steps {
        zone.apply(&document);
        assert_eq!(on_demand_names(&zone).len(), count, "{document}");
    }
}
