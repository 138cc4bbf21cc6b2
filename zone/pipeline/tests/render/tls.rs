//! Tests certificates and TLS contexts against a real Envoy and against Kuma's golden secret.

mod contexts;
mod secrets;

use std::path::PathBuf;

use prost::Message as _;
use serde_json::{Value, json};

use torii_ir::{self as ir, ResourceRef, SecretContent, SecretName, SecretString};
use torii_proto::descriptor;
use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_render::tls::{context, secret};
use torii_render::{TypeUrl, XdsResource};
use torii_resource::kinds;
use torii_translate::tls::{CertificateSource, KeyType, ServerCertificate, secret_name};

use crate::support::{envoy, parse_resources, validation_error};

fn server_secret(name: &SecretName, certificate: &ServerCertificate) -> XdsResource {
    let certificate = ir::Certificate::from(certificate.clone());
    secret::render(name, &SecretContent::Certificate(certificate.into()))
}

#[test]
#[ignore = "needs Kuma recordings"]
fn server_secret_matches_kuma_golden_file() {
    let shared = torii_testing::shared();
    let dir = shared.join("golden/gateway/tls/tcp-route");
    let inputs = std::fs::read_to_string(dir.join("inputs.yaml")).unwrap();
    let (all, _) = parse_resources(&inputs);
    let input = all
        .iter()
        .find(|item| item.key.name == "echo-example-com-server-cert");
    let data = input
        .unwrap()
        .decode::<kinds::Secret>()
        .unwrap()
        .data
        .unwrap();
    let certificate = ServerCertificate::parse(&data).unwrap();
    assert_eq!(certificate.key_type, KeyType::Rsa);
    let source = CertificateSource::Secret("echo-example-com-server-cert");
    let resource = server_secret(&secret_name(&source, &certificate), &certificate);

    let expected = std::fs::read_to_string(dir.join("expected.yaml")).unwrap();
    let expected: Value = serde_saphyr::from_str(&expected).unwrap();
    assert_eq!(
        secret_json(&resource),
        expected["Secrets"]["Resources"][&resource.name]
    );
}

fn secret_json(resource: &XdsResource) -> Value {
    descriptor::to_json(TypeUrl::Secret.as_str(), &resource.body).unwrap()
}

fn read_fixture(name: &str) -> Vec<u8> {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/tls");
    std::fs::read(dir.join(name)).unwrap()
}

fn read_fixture_text(name: &str) -> String {
    String::from_utf8(read_fixture(name)).unwrap()
}

/// Builds a static bootstrap from secrets and the transport sockets of listeners and clusters.
fn bootstrap(secrets: &[Value], listeners: &[Value], clusters: &[Value]) -> Value {
    let listeners = listeners.iter().enumerate().map(|(i, socket)| {
        json!({
            "name": format!("l{i}"),
            "address": {"socketAddress": {"address": "127.0.0.1", "portValue": 20_000 + i}},
            "filterChains": [{
                "filters": [{
                    "name": "envoy.filters.network.tcp_proxy",
                    "typedConfig": {
                        "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
                        "statPrefix": "l",
                        "cluster": "none",
                    },
                }],
                "transportSocket": socket,
            }],
        })
    });
    let with_socket = clusters
        .iter()
        .enumerate()
        .map(|(i, socket)| json!({"name": format!("c{i}"), "transportSocket": socket}));
    json!({
        "node": {"id": "test", "cluster": "test"},
        "staticResources": {
            "secrets": secrets,
            "listeners": listeners.collect::<Vec<_>>(),
            "clusters": with_socket.chain([json!({"name": "none"})]).collect::<Vec<_>>(),
        },
    })
}

fn socket_json(socket: &TransportSocket) -> Value {
    descriptor::to_json(
        "envoy.config.core.v3.TransportSocket",
        &socket.encode_to_vec(),
    )
    .unwrap()
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_every_valid_certificate() {
    let envoy = envoy();
    let mut secrets = Vec::new();
    let mut sockets = Vec::new();
    for (certificate, key) in [
        ("rsa-2048.crt", "rsa-2048.key"),
        ("rsa-2048.crt", "rsa-2048-pkcs1.key"),
        ("rsa-signs-certificates-only.crt", "rsa-2048.key"),
        ("prime256v1.crt", "prime256v1.key"),
        ("prime256v1.crt", "prime256v1-pkcs8.key"),
        ("prime256v1.crt", "prime256v1-no-public.key"),
        ("prime256v1-compressed.crt", "prime256v1-compressed.key"),
        ("secp384r1.crt", "secp384r1.key"),
        ("secp521r1.crt", "secp521r1.key"),
    ] {
        let pem = [read_fixture(certificate), read_fixture(key)].concat();
        let parsed = ServerCertificate::parse(&pem).unwrap();
        let name = secret_name(
            &CertificateSource::Secret(&format!("{certificate}-{key}")),
            &parsed,
        );
        secrets.push(secret_json(&server_secret(&name, &parsed)));
        sockets.push(socket_json(&context::downstream(&[name], true).socket));
    }
    assert_eq!(
        validation_error(&envoy, bootstrap(&secrets, &sockets, &[])),
        None
    );
}

/// The checks that go beyond Kuma's mirror Envoy's, so Envoy must reject whatever they reject.
#[test]
#[ignore = "needs Envoy"]
fn envoy_rejects_every_invalid_certificate() {
    let envoy = envoy();
    for (certificate, key) in [
        ("rsa-1024.crt", "rsa-1024.key"),
        ("rsa-pss.crt", "rsa-pss.key"),
        ("secp224r1.crt", "secp224r1.key"),
        ("secp256k1.crt", "secp256k1.key"),
        ("explicit.crt", "explicit.key"),
        ("rsa-2048.crt", "rsa-2048-encrypted.key"),
        ("rsa-2048.crt", "prime256v1.key"),
        ("prime256v1.crt", "prime256v1-other.key"),
        ("must-staple.crt", "rsa-2048.key"),
        ("ec-signs-certificates-only.crt", "prime256v1.key"),
        ("ec-malformed-key-usage.crt", "prime256v1.key"),
        ("nameless.crt", "prime256v1.key"),
    ] {
        let label = format!("{certificate} {key}");
        let pem = [read_fixture(certificate), read_fixture(key)].concat();
        assert!(ServerCertificate::parse(&pem).is_err(), "{label}");
        let secret = json!({
            "name": "cert",
            "tlsCertificate": {
                "certificateChain": {"inlineString": read_fixture_text(certificate)},
                "privateKey": {"inlineString": read_fixture_text(key)},
            },
        });
        let listener = json!({
            "name": "envoy.transport_sockets.tls",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext",
                "commonTlsContext": {"tlsCertificateSdsSecretConfigs": [{"name": "cert"}]},
            },
        });
        assert!(
            validation_error(&envoy, bootstrap(&[secret], &[listener], &[])).is_some(),
            "{label}"
        );
    }
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_every_tls_context() {
    let envoy = envoy();
    let ca = read_fixture("secp384r1.crt");
    let certificate = read_fixture("prime256v1.crt");
    let key = read_fixture("prime256v1.key");
    let ca = String::from_utf8(ca).unwrap();
    let pair = [certificate, key].concat();
    let server = ServerCertificate::parse(&pair).unwrap();
    let name = secret_name(&CertificateSource::Inline(&["*.example.com"]), &server);
    let secrets = [
        server_secret(&name, &server),
        secret::identity(
            "m",
            &read_fixture_text("prime256v1.crt"),
            &SecretString::new(read_fixture_text("prime256v1.key")),
        ),
        secret::trust_bundle(&SecretName::ca("m"), &ca),
        secret::trust_bundle(&SecretName::ca_of_all_meshes(), &format!("{ca}\n{ca}")),
    ];
    let listeners = [
        context::downstream(std::slice::from_ref(&name), true),
        context::downstream(&[name], false),
        context::cross_mesh("m"),
        context::downstream_mesh("m", None),
    ];
    let mesh = |service: &str| ir::MeshTls {
        limits: None,
        source: ResourceRef::of::<kinds::Mesh>("", "m").field("mtls"),
        own_mesh: "m".into(),
        peer_mesh: "m".into(),
        peer_ids: vec![ir::SanMatch::Exact(format!("spiffe://m/{service}"))],
        sni: format!("{service}{{mesh=m}}"),
    };
    let plain = ir::OriginateTls {
        sni: "httpbin.com".to_owned(),
        allow_renegotiation: false,
        versions: ir::MeshTlsVersions::default(),
        validation: None,
        client_certificate: None,
    };
    let verified = |sni: &str, subject_name: Option<&str>| ir::OriginateTls {
        sni: sni.to_owned(),
        allow_renegotiation: true,
        versions: ir::MeshTlsVersions::default(),
        validation: Some(ir::ServerValidation {
            ca: Some(SecretString::new(&ca)),
            subject_name: subject_name.map(str::to_owned),
            alt_names: Vec::new(),
        }),
        client_certificate: Some(server.clone().into()),
    };
    let clusters = [
        context::upstream_mesh(&mesh("echo")).socket,
        // The longest SNI that translation allows.
        context::upstream_mesh(&mesh(&"a".repeat(247))).socket,
        context::upstream_external(&plain, ""),
        context::upstream_external(&verified("other.com", Some("other.com")), ""),
        context::upstream_external(&verified("other.com", None), ""),
        context::upstream_external(&verified("", Some("10.0.0.1")), ""),
    ];
    let bootstrap = bootstrap(
        &secrets.each_ref().map(secret_json),
        &listeners.each_ref().map(|item| socket_json(&item.socket)),
        &clusters.each_ref().map(socket_json),
    );
    assert_eq!(validation_error(&envoy, bootstrap), None);
}
