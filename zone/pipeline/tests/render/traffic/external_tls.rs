//! TLS to ExternalServices that have no `caCert`.

use std::sync::Arc;

use rcgen::SanType;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use torii_render::TypeUrl;

use super::app::App;
use super::network::{Network, render};
use super::{client, gateway_with_rule, to_service};

/// Returns the ExternalService `partner`, and a gateway and a sidecar that send to it.
fn documents(labels: &str) -> String {
    let external = format!(
        "type: ExternalService
name: partner
labels: {{{labels}}}
tags: {{kuma.io/service: partner, kuma.io/protocol: http}}
networking: {{address: '$IP:7000', tls: {{enabled: true, serverName: api.example.com}}}}"
    );
    let gateway = gateway_with_rule(&to_service("partner"));
    let client = client("default", "web", 8081, "kuma.io/service: partner");
    [external, gateway, client].join("\n---\n")
}

/// Returns the statuses from a gateway and a sidecar for a server that requires TLS 1.3 and has a
/// certificate for `name`.
fn statuses(name: &str, is_trusted: bool, labels: &str) -> [u16; 2] {
    let mut network = Network::new();
    let names = vec![SanType::DnsName(name.try_into().unwrap())];
    let (certificate, key) = if is_trusted {
        network.issue(names)
    } else {
        Network::new().issue(names)
    };
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let provider = torii_auth::tls::provider();
    let config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into());
    let config = Arc::new(config.unwrap());
    App::default().listen(network.address(7000), move |stream| {
        StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream)
    });
    let zone = network.zone("", &[&documents(labels)]);
    network.start(&zone, "gw", "gw");
    network.start(&zone, "web", "web");
    [8080, 8081].map(|port| network.status(port, "GET /", &[]))
}

#[test]
#[ignore = "needs Envoy"]
fn tls_1_3_server_with_trusted_certificate_is_reachable() {
    assert_eq!(statuses("*.example.com", true, ""), [200, 200]);
}

#[test]
#[ignore = "needs Envoy"]
fn server_with_untrusted_or_misnamed_certificate_is_rejected() {
    assert_eq!(statuses("api.example.com", false, ""), [503, 503]);
    assert_eq!(statuses("other.example.com", true, ""), [503, 503]);
}

#[test]
#[ignore = "needs Envoy"]
fn label_disables_verification() {
    let label = "torii.io/insecure-skip-verify: 'true'";
    assert_eq!(statuses("other.example.com", false, label), [200, 200]);
}

#[test]
fn proxy_without_trust_store_gets_error_and_no_cluster() {
    let zone = Network::new().zone("", &[&documents("")]);
    for name in ["gw", "web"] {
        let rendered = render(&zone, "default", name, None);
        let fields: Vec<_> = rendered.errors.iter().map(|error| &error.field).collect();
        assert_eq!(fields, ["networking.tls.caCert"], "{name}");
        assert_eq!(rendered.resources.of_type(TypeUrl::Cluster).count(), 0);
    }
}
