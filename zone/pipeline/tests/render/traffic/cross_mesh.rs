//! TrafficPermissions for cross-mesh listeners.

use super::app::App;
use super::network::Network;
use super::{MTLS, client, gateway, route, to_service};

#[test]
#[ignore = "needs Envoy"]
fn permission_that_names_meshes_restricts_its_listener() {
    let permission = |listener: &str, sources: &str| {
        format!(
            "type: TrafficPermission\nname: {listener}\nsources: [{sources}]
destinations: [{{match: {{kuma.io/service: gw, listener: {listener}}}}}]"
        )
    };
    let listeners = ["open", "mesh", "service", "own"].map(|name| {
        format!(
            "{{port: 8080, protocol: HTTP, crossMesh: true, hostname: {name}.mesh, tags: {{listener: {name}}}}}"
        )
    });
    let clients = [
        ("a", "web", 8081),
        ("ab", "kong", 8082),
        ("default", "web", 8083),
    ];
    let mut documents = vec![
        gateway(&listeners.join(", ")),
        route(&to_service("app")),
        "type: ExternalService\nname: app\ntags: {kuma.io/service: app, kuma.io/protocol: http}\nnetworking: {address: '$IP:7000'}".to_owned(),
        permission("open", "{match: {kuma.io/service: kong}}"),
        permission("mesh", "{match: {kuma.io/mesh: a, kuma.io/service: '*'}}"),
        permission("service", "{match: {kuma.io/mesh: '*', kuma.io/service: kong}}"),
        permission("own", "{match: {kuma.io/service: web}}, {match: {kuma.io/mesh: a, kuma.io/service: kong}}"),
    ];
    for (mesh, name, port) in clients {
        documents.push(format!("type: Mesh\nname: {mesh}\n{MTLS}"));
        let outbound = "kuma.io/service: gw, kuma.io/mesh: default, listener: open";
        documents.push(client(mesh, name, port, outbound));
    }
    let mut network = Network::new();
    let app = App::start(network.address(7000));
    let zone = network.zone("", &[&documents.join("\n---\n")]);
    network.start(&zone, "gw", "gw");
    for (mesh, name, _) in clients {
        network.run(network.dataplane(&zone, mesh, name, name));
    }
    for (host, expected) in [
        ("open", [200, 200, 200]),
        ("mesh", [200, 403, 403]),
        ("service", [403, 200, 403]),
        ("own", [403, 403, 200]),
    ] {
        let headers = [&*format!("host: {host}.mesh"), "x-request-id: from-client"];
        let statuses = clients.map(|(_, _, port)| network.status(port, "GET /", &headers));
        assert_eq!(statuses, expected, "{host}");
    }
    assert_eq!(app.count("x-request-id: from-client"), 6);
}
