//! Compares TLS contexts, as JSON, with those in the Kuma spec.

use prost::Message as _;
use serde_json::{Value, json};

use torii_ir::{self as ir, MeshTlsVersions, SecretName};
use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_resource::kinds::Mesh;
use torii_translate::tls::ServerCertificate;

use torii_render::endpoint::encode_metadata;
use torii_render::tls::context::*;
use torii_render::{TypeUrl, wire};

const CA: &str = include_str!("../../tls/secp384r1.crt");
const CERTIFICATE: &str = include_str!("../../tls/prime256v1.crt");
const KEY: &str = include_str!("../../tls/prime256v1.key");

fn config_json(socket: &TransportSocket) -> Value {
    let type_url = "envoy.config.core.v3.TransportSocket";
    let mut json = descriptor::to_json(type_url, &socket.encode_to_vec()).unwrap();
    assert_eq!(json["name"], "envoy.transport_sockets.tls");
    json["typedConfig"].take()
}

fn upstream(mut context: Value) -> Value {
    context["@type"] =
        json!("type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext");
    context
}

fn downstream_context(mut context: Value) -> Value {
    context["@type"] =
        json!("type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext");
    context
}

fn sds_config(name: &str) -> Value {
    json!({"name": name, "sdsConfig": {"ads": {}, "resourceApiVersion": "V3"}})
}

fn secret_names(socket: &TlsSocket) -> Vec<&str> {
    socket.secrets.iter().map(|name| &**name).collect()
}

#[test]
fn https_offers_http2_from_tls_1_2_without_client_auth() {
    let certificates = [
        SecretName::ca("b"),
        SecretName::ca("a"),
        SecretName::ca("b"),
    ];
    let socket = downstream(&certificates, true);
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "alpnProtocols": ["h2", "http/1.1"],
            "tlsCertificateSdsSecretConfigs": [sds_config("mesh_ca:secret:b"), sds_config("mesh_ca:secret:a")],
            "tlsParams": {"tlsMinimumProtocolVersion": "TLSv1_2"},
        },
        "requireClientCertificate": false,
    }));
    assert_eq!(config_json(&socket.socket), expected);
    assert_eq!(
        secret_names(&socket),
        ["mesh_ca:secret:a", "mesh_ca:secret:b"]
    );
}

#[test]
fn tls_listener_has_no_alpn() {
    let socket = downstream(&[SecretName::ca("a")], false);
    let context = config_json(&socket.socket);
    assert_eq!(context["commonTlsContext"].get("alpnProtocols"), None);
    assert_eq!(
        context["commonTlsContext"]["tlsParams"],
        json!({"tlsMinimumProtocolVersion": "TLSv1_2"})
    );
}

#[test]
fn cross_mesh_listener_accepts_identities_of_all_meshes() {
    let socket = cross_mesh("m");
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "combinedValidationContext": {
                "defaultValidationContext": {},
                "validationContextSdsSecretConfig": sds_config("mesh_ca:secret:all"),
            },
            "tlsCertificateSdsSecretConfigs": [sds_config("identity_cert:secret:m")],
        },
        "requireClientCertificate": true,
    }));
    assert_eq!(config_json(&socket.socket), expected);
    assert_eq!(
        secret_names(&socket),
        ["identity_cert:secret:m", "mesh_ca:secret:all"]
    );
}

#[test]
fn sidecar_accepts_own_mesh_identities_without_alpn() {
    let socket = downstream_mesh("m", None);
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "combinedValidationContext": {
                "defaultValidationContext": {"matchTypedSubjectAltNames": [
                    {"sanType": "URI", "matcher": {"prefix": "spiffe://m/"}},
                ]},
                "validationContextSdsSecretConfig": sds_config("mesh_ca:secret:m"),
            },
            "tlsCertificateSdsSecretConfigs": [sds_config("identity_cert:secret:m")],
        },
        "requireClientCertificate": true,
    }));
    assert_eq!(config_json(&socket.socket), expected);
    assert_eq!(
        secret_names(&socket),
        ["identity_cert:secret:m", "mesh_ca:secret:m"]
    );
}

#[test]
fn mesh_upstream_verifies_spiffe_id() {
    let expected = |peer: &str| {
        upstream(json!({
            "commonTlsContext": {
                "alpnProtocols": ["kuma"],
                "combinedValidationContext": {
                    "defaultValidationContext": {"matchTypedSubjectAltNames": [
                        {"sanType": "URI", "matcher": {"exact": peer}},
                    ]},
                    "validationContextSdsSecretConfig": sds_config("mesh_ca:secret:m"),
                },
                "tlsCertificateSdsSecretConfigs": [sds_config("identity_cert:secret:m")],
            },
            "sni": "echo{mesh=m,version=1}",
        }))
    };
    for peer in ["spiffe://m/echo", "spiffe://m/zone-egress"] {
        let socket = upstream_mesh(&ir::MeshTls {
            limits: None,
            source: source(),
            own_mesh: "m".into(),
            peer_mesh: "m".into(),
            peer_ids: vec![ir::SanMatch::Exact(peer.to_owned())],
            sni: "echo{mesh=m,version=1}".to_owned(),
        });
        assert_eq!(config_json(&socket.socket), expected(peer));
        assert_eq!(
            secret_names(&socket),
            ["identity_cert:secret:m", "mesh_ca:secret:m"]
        );
    }
}

fn source() -> ir::Source {
    ir::ResourceRef::of::<Mesh>("", "m").field("mtls")
}

fn with_sni(sni: &str) -> ir::OriginateTls {
    ir::OriginateTls {
        sni: sni.to_owned(),
        allow_renegotiation: false,
        versions: MeshTlsVersions::default(),
        validation: None,
        client_certificate: None,
    }
}

fn external(tls: &ir::OriginateTls) -> Value {
    let mut json = config_json(&upstream_external(tls, ""));
    // All contexts offer TLS 1.3.
    let common = json["commonTlsContext"].as_object_mut().unwrap();
    assert_eq!(common.remove("tlsParams"), Some(tls_1_3()));
    if common.is_empty() {
        json.as_object_mut().unwrap().remove("commonTlsContext");
    }
    json
}

fn tls_1_3() -> Value {
    json!({"tlsMaximumProtocolVersion": "TLSv1_3"})
}

#[test]
fn unverified_external_upstream_only_sets_sni() {
    assert_eq!(
        external(&with_sni("httpbin.com")),
        upstream(json!({"sni": "httpbin.com"}))
    );
    assert_eq!(external(&with_sni("")), upstream(json!({})));
    let renegotiating = ir::OriginateTls {
        allow_renegotiation: true,
        ..with_sni("a.com")
    };
    assert_eq!(
        external(&renegotiating),
        upstream(json!({"sni": "a.com", "allowRenegotiation": true}))
    );
}

#[test]
fn external_upstream_with_ca_verifies_san() {
    let verifying = |sni: &str, name: Option<&str>| {
        external(&ir::OriginateTls {
            validation: Some(ir::ServerValidation {
                ca: Some(ir::SecretString::new(CA)),
                subject_name: name.map(str::to_owned),
                alt_names: Vec::new(),
            }),
            ..with_sni(sni)
        })
    };
    let expected = |name: &str| {
        json!({
            "validationContext": {
                "trustedCa": {"inlineString": CA},
                "matchTypedSubjectAltNames": [
                    {"sanType": "DNS", "matcher": {"exact": name}},
                    {"sanType": "IP_ADDRESS", "matcher": {"exact": name}},
                ],
            },
        })
    };
    assert_eq!(
        verifying("httpbin.com", Some("httpbin.com")),
        upstream(json!({"sni": "httpbin.com", "commonTlsContext": expected("httpbin.com")}))
    );
    assert_eq!(
        verifying("", Some("::1")),
        upstream(json!({"commonTlsContext": expected("::1")}))
    );
    assert_eq!(
        verifying("httpbin.com", None),
        upstream(json!({
            "sni": "httpbin.com",
            "commonTlsContext": {"validationContext": {"trustedCa": {"inlineString": CA}}},
        }))
    );
}

#[test]
fn external_upstream_presents_client_certificate() {
    let client = ServerCertificate::parse_client(CERTIFICATE.as_bytes(), KEY.as_bytes());
    let tls = ir::OriginateTls {
        client_certificate: Some(client.unwrap().into()),
        ..with_sni("httpbin.com")
    };
    assert_eq!(
        external(&tls),
        upstream(json!({
            "sni": "httpbin.com",
            "commonTlsContext": {"tlsCertificates": [{
                "certificateChain": {"inlineString": format!("{CERTIFICATE}\n")},
                "privateKey": {"inlineString": KEY},
            }]},
        }))
    );
    assert!(!format!("{tls:?}").contains("PRIVATE KEY"));
}

#[test]
fn socket_match_selects_by_endpoint_tags() {
    let endpoint = ir::Endpoint {
        host: "httpbin.com".to_owned(),
        port: 443,
        weight: 1,
        tags: ["c", "a", "b"].into_iter().map(|key| (key, "1")).collect(),
        source: source(),
    };
    let socket = upstream_external(&with_sni("httpbin.com"), "");
    let mut cluster = Cluster {
        name: "c".to_owned(),
        ..Cluster::default()
    }
    .encode_to_vec();
    let encoded = socket_match("httpbin.com", &encode_metadata(&endpoint), &socket);
    wire::append(
        &mut cluster,
        wire::tag::cluster::TRANSPORT_SOCKET_MATCHES,
        &encoded,
    );
    let json = descriptor::to_json(TypeUrl::Cluster.as_str(), &cluster).unwrap();
    let expected = json!([{
        "name": "httpbin.com",
        "match": {"a": "1", "b": "1", "c": "1"},
        "transportSocket": {
            "name": "envoy.transport_sockets.tls",
            "typedConfig": upstream(json!({"sni": "httpbin.com", "commonTlsContext": {"tlsParams": tls_1_3()}})),
        },
    }]);
    assert_eq!(json["transportSocketMatches"], expected);
}
