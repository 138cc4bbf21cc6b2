//! Tests that no endpoint routes back to the proxy itself, regardless of how its address is written
//! or which resource defines it.

use torii_index::{HostAddresses, Index, ProxyId};
use torii_pipeline::render_gateway;
use torii_render::{Rendered, TypeUrl};

use crate::support::{changes, parse_resources, resources_as_json};

const GATEWAY: &str = "type: Dataplane
name: gw
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: r
selectors: [{match: {kuma.io/service: gw}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: app}}]}]}}
---
type: Dataplane
name: honest
networking: {address: 10.0.0.2, inbound: [{port: 8080, tags: {kuma.io/service: app}}]}
";

fn app(address: &str, port: u32) -> String {
    format!(
        "type: Dataplane\nname: app\nnetworking: {{address: '{address}', inbound: [{{port: {port}, tags: {{kuma.io/service: app}}}}]}}"
    )
}

fn gateway(index: &Index) -> Rendered {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    render_gateway(&index.view(&id).unwrap())
}

/// Returns the endpoints of the gateway's only service, and the reported errors.
fn endpoints_and_errors(rendered: &Rendered) -> (Vec<String>, String) {
    let assignments = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    let groups = assignments.values().next().unwrap()["endpoints"].as_array();
    let endpoints = groups.into_iter().flatten().flat_map(|group| {
        let endpoints = group["lbEndpoints"].as_array();
        endpoints.into_iter().flatten()
    });
    let addresses = endpoints.map(|endpoint| {
        let socket_address = &endpoint["endpoint"]["address"]["socketAddress"];
        let host = socket_address["address"].as_str().unwrap();
        format!("{host}:{}", socket_address["portValue"])
    });
    let errors = rendered.errors.iter().map(|error| {
        let name = &error.resource.name;
        let field = &error.field;
        let reason = &error.reason;
        format!("{name} {field} {reason}\n")
    });
    (addresses.collect(), errors.collect())
}

#[test]
fn local_dataplane_addresses_are_excluded_from_gateway() {
    for (address, port) in [
        ("127.0.0.1", 9901),
        ("127.0.0.9", 5000),
        ("::1", 5000),
        ("::ffff:127.0.0.1", 9901),
        ("localhost", 5000),
        ("inside.example.com", 5000),
        // Cloud metadata services, which serve the host's credentials.
        ("169.254.169.254", 80),
        ("fe80::a9fe:a9fe", 80),
        // The gateway's own listener, where a request would loop forever.
        ("10.0.0.1", 8080),
        ("::ffff:10.0.0.1", 8080),
        ("gw.example.com", 8080),
    ] {
        let resolved = [
            ("localhost", "127.0.0.1"),
            ("inside.example.com", "127.0.0.1"),
            ("gw.example.com", "10.0.0.1"),
        ]
        .map(|(name, address)| (name, address.parse().unwrap()));
        let first = parse_resources(GATEWAY).0;
        let second = parse_resources(&app(address, port)).0;
        let mut orders = Vec::new();
        for (earlier, later) in [(&first, &second), (&second, &first)] {
            let mut index = Index::new("");
            index.set_host_addresses(HostAddresses::from_iter(resolved));
            index.apply(changes(earlier));
            index.apply(changes(later));
            let (addresses, errors) = endpoints_and_errors(&gateway(&index));
            assert_eq!(addresses, ["10.0.0.2:8080"], "{address}:{port}");
            assert!(
                errors.contains("app networking.address endpoint skipped: '"),
                "{errors}"
            );
            orders.push(errors);
        }
        assert_eq!(orders[0], orders[1]);
    }
}

#[test]
fn other_service_on_gateway_host_is_reachable() {
    let mut index = Index::new("");
    index.apply(changes(&parse_resources(GATEWAY).0));
    index.apply(changes(&parse_resources(&app("10.0.0.1", 5000)).0));
    let (addresses, errors) = endpoints_and_errors(&gateway(&index));
    assert_eq!(addresses, ["10.0.0.1:5000", "10.0.0.2:8080"]);
    assert_eq!(errors, "");
}

#[test]
fn loopback_deployment_works_but_excludes_admin_port() {
    let mut index = Index::new("");
    let loopback = GATEWAY.replace("10.0.0.", "127.0.0.2");
    index.apply(changes(&parse_resources(&loopback).0));
    index.apply(changes(&parse_resources(&app("127.0.0.1", 5000)).0));
    let (addresses, errors) = endpoints_and_errors(&gateway(&index));
    assert_eq!(addresses, ["127.0.0.1:5000", "127.0.0.22:8080"], "{errors}");
    let admin = loopback.replace(
        "address: 127.0.0.21,",
        "address: 127.0.0.21, admin: {port: 19141},",
    );
    for (documents, port) in [(&loopback, 9901), (&admin, 19141)] {
        index.apply(changes(&parse_resources(documents).0));
        index.apply(changes(&parse_resources(&app("127.0.0.1", port)).0));
        let (addresses, errors) = endpoints_and_errors(&gateway(&index));
        assert_eq!(addresses, ["127.0.0.22:8080"], "{port}");
        assert!(errors.contains("proxy itself listens on"), "{errors}");
    }
}

#[test]
fn external_services_and_collectors_cannot_target_admin_port() {
    let external_service = |address: &str| {
        format!(
            "type: ExternalService\nname: out\ntags: {{kuma.io/service: app}}\nnetworking: {{address: '{address}'}}"
        )
    };
    let inside = "name: honest\nnetworking: {address: 10.0.0.2, inbound: [{port: 8080, tags: {kuma.io/service: other}}]}";
    let documents = format!(
        "{}{inside}\n",
        GATEWAY.split("name: honest").next().unwrap()
    );
    for address in [
        "localhost:9901",
        "127.1:9901",
        "[::1]:80",
        "10.0.0.1:8080",
        "trap.example.com:80",
    ] {
        let mut index = Index::new("");
        index.set_host_addresses(HostAddresses::from_iter([(
            "trap.example.com",
            [127, 0, 0, 1].into(),
        )]));
        index.apply(changes(&parse_resources(&documents).0));
        index.apply(changes(&parse_resources(&external_service(address)).0));
        let rendered = gateway(&index);
        let text: Vec<_> = rendered.errors.iter().map(|error| &error.reason).collect();
        assert!(
            text.iter().any(|reason| reason.contains(address)),
            "{address}: {text:?}"
        );
        assert!(
            resources_as_json(&rendered.resources, TypeUrl::Cluster).is_empty(),
            "{address}"
        );
    }
    for (port, rejected) in [(9901, true), (9411, false)] {
        let mut index = Index::new("");
        index.apply(changes(&parse_resources(GATEWAY).0));
        let mesh = format!(
            "type: Mesh\nname: default\ntracing: {{defaultBackend: z, backends: [{{name: z, type: zipkin, conf: {{url: \
             'http://127.0.0.1:{port}/quitquitquit'}}}}]}}\nlogging: {{defaultBackend: l, backends: [{{name: l, type: tcp, conf: \
             {{address: '127.0.0.1:{port}'}}}}]}}\n---\ntype: TrafficTrace\nname: t\nselectors: [{{match: {{kuma.io/service: \
             '*'}}}}]\n---\ntype: TrafficLog\nname: t\nsources: [{{match: {{kuma.io/service: '*'}}}}]\ndestinations: [{{match: \
             {{kuma.io/service: '*'}}}}]"
        );
        index.apply(changes(&parse_resources(&mesh).0));
        let rendered = gateway(&index);
        let loop_errors = rendered
            .errors
            .iter()
            .filter(|error| error.reason.contains("proxy itself listens on"));
        assert_eq!(
            loop_errors.count(),
            if rejected { 2 } else { 0 },
            "{:?}",
            rendered.errors
        );
        let listener = resources_as_json(&rendered.resources, TypeUrl::Listener);
        let listener = listener.values().next().unwrap().to_string();
        assert_eq!(listener.contains("envoy.tracers.zipkin"), !rejected);
    }
}
