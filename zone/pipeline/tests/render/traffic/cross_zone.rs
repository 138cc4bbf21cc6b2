//! Failover and load distribution between zones.

use torii_index::Index;
use torii_testing::eventually_blocking;

use super::app::App;
use super::network::Network;
use super::{MTLS, client, gateway_with_rule, instance, to_service};

const INGRESS: &str = "type: ZoneIngress
name: west
zone: west
networking: {address: $IP, port: 10001, advertisedAddress: $IP, advertisedPort: 10001}
availableServices:
- {mesh: default, instances: 2, tags: {kuma.io/service: orders, kuma.io/protocol: http, kuma.io/zone: west}}";

/// Starts two instances of `orders` behind the ingress of zone `west`. Returns them and the zone
/// `east`, which has a gateway, a client and `others`.
fn start_west(network: &mut Network, others: &[&str]) -> ([App; 2], Index) {
    let mesh =
        format!("type: Mesh\nname: default\n{MTLS}\nrouting: {{localityAwareLoadBalancing: true}}");
    let first = instance("west-1", "orders", 7010, "kuma.io/zone: west");
    let second = instance("west-2", "orders", 7020, "kuma.io/zone: west");
    let west = network.zone("west", &[&mesh, INGRESS, &first, &second]);
    network.start(&west, "west-1", "orders");
    network.start(&west, "west-2", "orders");
    network.start_ingress(&west, "west");
    let gateway = gateway_with_rule(&to_service("orders"));
    let client = client("default", "web", 8081, "kuma.io/service: orders");
    let east = [&[&*mesh, INGRESS, &*gateway, &*client], others].concat();
    let apps = [7011, 7021].map(|port| App::start(network.address(port)));
    (apps, network.zone("east", &east))
}

#[test]
#[ignore = "needs Envoy"]
fn requests_fail_over_when_local_application_is_down_behind_running_sidecar() {
    let mut network = Network::new();
    let local = instance("east-1", "orders", 7000, "kuma.io/zone: east");
    let (apps, east) = start_west(&mut network, &[&local]);
    network.start(&east, "east-1", "orders");
    network.start(&east, "gw", "gw");
    network.start(&east, "web", "web");
    for (port, methods) in [(8080, ["POST /", "GET /"]), (8081, ["GET /", "POST /"])] {
        for request in methods.repeat(5) {
            assert_eq!(network.status(port, request, &[]), 200, "{port} {request}");
        }
    }
    assert_eq!(apps[0].count("POST") + apps[1].count("POST"), 10);
    // The gateway is the fifth Envoy. Ejection spares later requests the failed attempt.
    let stats = network.send(19_004, "GET /stats?filter=ejections_enforced_total", &[]);
    assert!(stats.contains("ejections_enforced_total: "), "{stats}");
    assert!(!stats.contains("ejections_enforced_total: 0"), "{stats}");

    let recovered = App::start(network.address(7001));
    eventually_blocking("requests return to the local zone", || {
        assert_eq!(network.status(8080, "POST /", &[]), 200);
        recovered.count("POST") > 0
    });
}

#[test]
#[ignore = "needs Envoy"]
fn error_from_local_application_fails_over_only_for_safe_methods() {
    let mut network = Network::new();
    let local = instance("east-1", "orders", 7000, "kuma.io/zone: east");
    let (apps, east) = start_west(&mut network, &[&local]);
    let app = App::relaying_failures().listen(network.address(7001), |stream| stream);
    network.start(&east, "east-1", "orders");
    network.start(&east, "gw", "gw");
    for _ in 0..5 {
        let response = network.send(8080, "POST /503", &[]);
        assert!(response.contains(" 503 "), "{response}");
        assert!(!response.contains("x-torii-unsent"), "{response}");
    }
    assert_eq!(app.count("POST"), 5, "neither retried nor ejected");
    assert_eq!(network.status(8080, "GET /503", &[]), 503);
    let remote = |method| apps[0].count(method) + apps[1].count(method);
    assert_eq!((remote("POST"), remote("GET") > 0), (0, true));
}

#[test]
#[ignore = "needs Envoy"]
fn sequential_requests_reach_all_instances_behind_ingress() {
    let mut network = Network::new();
    let (apps, east) = start_west(&mut network, &[]);
    for (name, port) in [("gw", 8080), ("web", 8081)] {
        // Shorten the wait for the next connection.
        let config = network.dataplane(&east, "default", name, name).to_string();
        let config = config.replace(
            r#""maxConnectionDuration":"30s""#,
            r#""maxConnectionDuration":"1s""#,
        );
        network.run(serde_json::from_str(&config).unwrap());
        let request = format!("POST /{name}");
        eventually_blocking("both instances get requests", || {
            assert_eq!(network.status(port, &request, &[]), 200);
            apps.iter().all(|app| app.count(&request) > 0)
        });
    }
}
