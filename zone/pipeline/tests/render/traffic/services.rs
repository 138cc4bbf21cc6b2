//! Traffic to MeshServices, MeshMultiZoneServices and MeshExternalServices.

use std::sync::Arc;

use rcgen::SanType;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::app::App;
use super::network::Network;
use super::{MTLS, instance};

/// Returns the sidecar `web`, whose outbounds from port 8081 on have these references.
fn client(references: &[&str]) -> String {
    let outbounds: Vec<_> = references
        .iter()
        .zip(8081..)
        .map(|(reference, port)| {
            format!("{{address: $IP, port: {port}, backendRef: {{{reference}}}}}")
        })
        .collect();
    format!(
        "type: Dataplane
name: web
networking:
  address: $IP
  gateway: {{type: DELEGATED, tags: {{kuma.io/service: web}}}}
  outbound: [{}]",
        outbounds.join(", ")
    )
}

/// Returns the statuses from a MeshService of another zone and from a MeshMultiZoneService, if the
/// client expects this identity.
fn cross_zone_statuses(identity: &str) -> [u16; 2] {
    let shared = format!(
        "type: Mesh
name: default
{MTLS}
meshServices: {{mode: Exclusive}}
---
type: TrafficPermission
name: all
sources: [{{match: {{kuma.io/service: '*'}}}}]
destinations: [{{match: {{kuma.io/service: '*'}}}}]
---
type: ZoneIngress
name: west
zone: west
networking: {{address: $IP, port: 10001, advertisedAddress: $IP, advertisedPort: 10001}}
---
type: MeshMultiZoneService
name: orders
spec: {{selector: {{meshService: {{matchLabels: {{kuma.io/display-name: orders}}}}}}, ports: [{{port: 80, appProtocol: http}}]}}"
    );
    let service = |name: &str, origin: &str| {
        format!(
            "type: MeshService
name: {name}
labels: {{kuma.io/display-name: orders, kuma.io/zone: west, kuma.io/origin: {origin}}}
spec:
  state: Available
  selector: {{dataplaneTags: {{kuma.io/service: orders}}}}
  ports: [{{port: 80, targetPort: 7010, appProtocol: http}}]
  identities: [{{type: ServiceTag, value: {identity}}}]"
        )
    };
    let mut network = Network::new();
    let server = instance("west-1", "orders", 7010, "kuma.io/zone: west");
    let west = network.zone("west", &[&shared, &service("orders", "zone"), &server]);
    let client = client(&[
        "kind: MeshService, labels: {kuma.io/zone: west}, port: 80",
        "kind: MeshMultiZoneService, name: orders, port: 80",
    ]);
    let east = network.zone(
        "east",
        &[&shared, &service("orders-hash", "global"), &client],
    );
    App::start(network.address(7011));
    network.start(&west, "west-1", "orders");
    network.start_ingress(&west, "west");
    network.start(&east, "web", "web");
    [8081, 8082].map(|port| network.status(port, "GET /", &[]))
}

#[test]
#[ignore = "needs Envoy"]
fn services_of_another_zone_are_reached_only_with_their_identity() {
    assert_eq!(cross_zone_statuses("orders"), [200, 200]);
    assert_eq!(cross_zone_statuses("billing"), [503, 503]);
}

#[test]
#[ignore = "needs Envoy"]
fn external_server_is_verified_as_configured() {
    let mut network = Network::new();
    let names = || vec![SanType::DnsName("eu-1.example.com".try_into().unwrap())];
    for (port, (certificate, key)) in [
        (7000, network.issue(names())),
        (7001, Network::new().issue(names())),
    ] {
        let key = PrivatePkcs8KeyDer::from(key.serialize_der());
        let provider = torii_auth::tls::provider();
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key.into());
        let config = Arc::new(config.unwrap());
        App::default().listen(network.address(port), move |stream| {
            StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream)
        });
    }
    // The server on port 7001 has an untrusted issuer.
    let cases = [
        (7000, "verification: {serverName: eu-1.example.com}", 200),
        (7000, "verification: {serverName: us-1.example.com}", 503),
        (
            7000,
            "verification: {subjectAltNames: [{type: Prefix, value: eu-}]}",
            200,
        ),
        (7000, "verification: {subjectAltNames: [{value: eu-}]}", 503),
        (7000, "verification: {mode: SkipSAN}", 200),
        (
            7000,
            "verification: {mode: SkipSAN}, version: {max: TLS12}",
            503,
        ),
        (7001, "verification: {mode: SkipSAN}", 503),
        (7001, "verification: {mode: SkipCA}", 200),
    ];
    let mut documents = Vec::new();
    let mut references = Vec::new();
    for (number, (port, tls, _)) in cases.iter().enumerate() {
        documents.push(format!(
            "type: MeshExternalService
name: partner-{number}
spec: {{match: {{port: 80, protocol: http}}, endpoints: [{{address: $IP, port: {port}}}], tls: {{enabled: true, {tls}}}}}"
        ));
        references.push(format!("kind: MeshExternalService, name: partner-{number}"));
    }
    let references: Vec<_> = references.iter().map(String::as_str).collect();
    let zone = network.zone("", &[&documents.join("\n---\n"), &client(&references)]);
    network.start(&zone, "web", "web");
    for ((_, tls, expected), port) in cases.into_iter().zip(8081..) {
        assert_eq!(network.status(port, "GET /", &[]), expected, "{tls}");
    }
}
