//! Compares TLS contexts, as JSON, with those in the Kuma spec.

use serde_json::{Value, json};

use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_resource::tags::SERVICE;

use super::*;
use crate::resource::TypeUrl;

const CA: &str = include_str!("../../../tests/tls/secp384r1.crt");
const CERTIFICATE: &str = include_str!("../../../tests/tls/prime256v1.crt");
const KEY: &str = include_str!("../../../tests/tls/prime256v1.key");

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
    let socket = downstream(&certificates, true).unwrap();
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
    let socket = downstream(&[SecretName::ca("a")], false).unwrap();
    let context = config_json(&socket.socket);
    assert_eq!(context["commonTlsContext"].get("alpnProtocols"), None);
    assert_eq!(
        context["commonTlsContext"]["tlsParams"],
        json!({"tlsMinimumProtocolVersion": "TLSv1_2"})
    );
}

#[test]
fn downstream_fails_without_certificate() {
    assert!(downstream(&[], true).is_err());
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
    let socket = downstream_mesh("m");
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
    let tags = Tags::from([
        (SERVICE.to_owned(), "echo".to_owned()),
        ("version".to_owned(), "1".to_owned()),
    ]);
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
    let direct = upstream_mesh(("m", "m"), "echo", &tags, false).unwrap();
    assert_eq!(config_json(&direct.socket), expected("spiffe://m/echo"));
    assert_eq!(
        secret_names(&direct),
        ["identity_cert:secret:m", "mesh_ca:secret:m"]
    );
    let egress = upstream_mesh(("m", "m"), "echo", &tags, true).unwrap();
    assert_eq!(
        config_json(&egress.socket),
        expected("spiffe://m/zone-egress")
    );
    assert!(upstream_mesh(("m", "m"), &"a".repeat(250), &tags, false).is_err());
}

fn external(tls: &ExternalTls<'_>) -> Value {
    config_json(&upstream_external(tls).unwrap())
}

#[test]
fn external_upstream_without_ca_only_sets_sni() {
    let tls = ExternalTls {
        host: "httpbin.com",
        ..ExternalTls::default()
    };
    assert_eq!(external(&tls), upstream(json!({"sni": "httpbin.com"})));
    let by_address = ExternalTls {
        host: "10.0.0.1",
        ..tls
    };
    assert_eq!(external(&by_address), upstream(json!({})));
    let renegotiating = ExternalTls {
        host: "10.0.0.1",
        server_name: Some("a.com"),
        allow_renegotiation: true,
        ..tls
    };
    assert_eq!(
        external(&renegotiating),
        upstream(json!({"sni": "a.com", "allowRenegotiation": true}))
    );
}

#[test]
fn external_upstream_with_ca_verifies_san() {
    let tls = ExternalTls {
        host: "httpbin.com",
        ca: Some(Pem::Data(CA.as_bytes())),
        ..ExternalTls::default()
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
        external(&tls),
        upstream(json!({"sni": "httpbin.com", "commonTlsContext": expected("httpbin.com")}))
    );
    let named = ExternalTls {
        server_name: Some("other.com"),
        ..tls
    };
    assert_eq!(
        external(&named),
        upstream(json!({"sni": "other.com", "commonTlsContext": expected("other.com")}))
    );
    let by_address = ExternalTls { host: "::1", ..tls };
    assert_eq!(
        external(&by_address),
        upstream(json!({"commonTlsContext": expected("::1")}))
    );
    let any_name = ExternalTls {
        skip_hostname_verification: true,
        ..tls
    };
    assert_eq!(
        external(&any_name),
        upstream(json!({
            "sni": "httpbin.com",
            "commonTlsContext": {"validationContext": {"trustedCa": {"inlineString": CA}}},
        }))
    );
}

#[test]
fn external_upstream_presents_client_certificate() {
    let tls = ExternalTls {
        host: "httpbin.com",
        client: Some((Pem::Data(CERTIFICATE.as_bytes()), Pem::Data(KEY.as_bytes()))),
        ..ExternalTls::default()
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
    assert!(!format!("{tls:?}").contains("client"));
}

#[test]
fn absent_secrets_are_replaced_by_placeholders() {
    let tls = ExternalTls {
        host: "httpbin.com",
        ca: Some(Pem::Unavailable),
        client: Some((Pem::Data(CERTIFICATE.as_bytes()), Pem::Unavailable)),
        skip_hostname_verification: true,
        ..ExternalTls::default()
    };
    assert_eq!(
        external(&tls),
        upstream(json!({
            "sni": "httpbin.com",
            "commonTlsContext": {
                "tlsCertificates": [{
                    "certificateChain": {"inlineString": "<certificates of the client>"},
                    "privateKey": {"inlineString": "<private key of the client>"},
                }],
                "validationContext": {
                    "trustedCa": {"inlineString": "<certificates of the authority>"},
                },
            },
        }))
    );
}

#[test]
fn invalid_external_tls_reports_field() {
    let plain = ExternalTls {
        host: "httpbin.com",
        ..ExternalTls::default()
    };
    let long = "a".repeat(256);
    for (tls, field) in [
        (
            ExternalTls {
                ca: Some(Pem::Data(KEY.as_bytes())),
                ..plain
            },
            "caCert",
        ),
        (
            ExternalTls {
                client: Some((Pem::Data(CA.as_bytes()), Pem::Data(KEY.as_bytes()))),
                ..plain
            },
            "clientCert",
        ),
        (
            ExternalTls {
                client: Some((Pem::Data(CERTIFICATE.as_bytes()), Pem::Data(b""))),
                ..plain
            },
            "clientKey",
        ),
        (
            ExternalTls {
                server_name: Some(&long),
                ..plain
            },
            "serverName",
        ),
    ] {
        assert_eq!(upstream_external(&tls).unwrap_err().0, field);
    }
}

#[test]
fn socket_match_selects_by_endpoint_tags() {
    let tags: Tags = ["c", "a", "b"]
        .map(|key| (key.to_owned(), "1".to_owned()))
        .into();
    let socket = upstream_external(&ExternalTls {
        host: "httpbin.com",
        ..ExternalTls::default()
    })
    .unwrap();
    let mut cluster = Cluster {
        name: "c".to_owned(),
        ..Cluster::default()
    }
    .encode_to_vec();
    let encoded = socket_match("httpbin.com", &tags, &socket);
    wire::append(&mut cluster, SOCKET_MATCHES_FIELD, &encoded);
    let json = descriptor::to_json(TypeUrl::Cluster.as_str(), &cluster).unwrap();
    let expected = json!([{
        "name": "httpbin.com",
        "match": {"a": "1", "b": "1", "c": "1"},
        "transportSocket": {
            "name": "envoy.transport_sockets.tls",
            "typedConfig": upstream(json!({"sni": "httpbin.com"})),
        },
    }]);
    assert_eq!(json["transportSocketMatches"], expected);
}
