//! Contexts as JSON, as the reference has them.

use serde_json::{Value, json};

use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_resource::tags::SERVICE;

use super::*;
use crate::resource::TypeUrl;

const CA: &str = include_str!("../../../tests/tls/secp384r1.crt");
const CERTIFICATE: &str = include_str!("../../../tests/tls/prime256v1.crt");
const KEY: &str = include_str!("../../../tests/tls/prime256v1.key");

fn written(socket: &TransportSocket) -> Value {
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

fn over_ads(name: &str) -> Value {
    json!({"name": name, "sdsConfig": {"ads": {}, "resourceApiVersion": "V3"}})
}

fn names(socket: &TlsSocket) -> Vec<&str> {
    socket.secrets.iter().map(|name| &**name).collect()
}

#[test]
fn https_offers_http2_from_tls_1_2_and_asks_for_no_client_certificate() {
    let certificates = [
        SecretName::ca("b"),
        SecretName::ca("a"),
        SecretName::ca("b"),
    ];
    let socket = downstream(&certificates, true).unwrap();
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "alpnProtocols": ["h2", "http/1.1"],
            "tlsCertificateSdsSecretConfigs": [over_ads("mesh_ca:secret:b"), over_ads("mesh_ca:secret:a")],
            "tlsParams": {"tlsMinimumProtocolVersion": "TLSv1_2"},
        },
        "requireClientCertificate": false,
    }));
    assert_eq!(written(&socket.socket), expected);
    assert_eq!(names(&socket), ["mesh_ca:secret:a", "mesh_ca:secret:b"]);
}

#[test]
fn tls_that_is_not_https_negotiates_nothing() {
    let socket = downstream(&[SecretName::ca("a")], false).unwrap();
    let context = written(&socket.socket);
    assert_eq!(context["commonTlsContext"].get("alpnProtocols"), None);
    assert_eq!(
        context["commonTlsContext"]["tlsParams"],
        json!({"tlsMinimumProtocolVersion": "TLSv1_2"})
    );
}

#[test]
fn tls_without_a_certificate_is_an_error() {
    assert!(downstream(&[], true).is_err());
}

#[test]
fn a_cross_mesh_listener_takes_any_identity_of_any_mesh() {
    let socket = cross_mesh("m");
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "combinedValidationContext": {
                "defaultValidationContext": {},
                "validationContextSdsSecretConfig": over_ads("mesh_ca:secret:all"),
            },
            "tlsCertificateSdsSecretConfigs": [over_ads("identity_cert:secret:m")],
        },
        "requireClientCertificate": true,
    }));
    assert_eq!(written(&socket.socket), expected);
    assert_eq!(
        names(&socket),
        ["identity_cert:secret:m", "mesh_ca:secret:all"]
    );
}

#[test]
fn a_sidecar_takes_any_identity_of_its_mesh_and_negotiates_nothing() {
    let socket = downstream_mesh("m");
    let expected = downstream_context(json!({
        "commonTlsContext": {
            "combinedValidationContext": {
                "defaultValidationContext": {"matchTypedSubjectAltNames": [
                    {"sanType": "URI", "matcher": {"prefix": "spiffe://m/"}},
                ]},
                "validationContextSdsSecretConfig": over_ads("mesh_ca:secret:m"),
            },
            "tlsCertificateSdsSecretConfigs": [over_ads("identity_cert:secret:m")],
        },
        "requireClientCertificate": true,
    }));
    assert_eq!(written(&socket.socket), expected);
    assert_eq!(
        names(&socket),
        ["identity_cert:secret:m", "mesh_ca:secret:m"]
    );
}

#[test]
fn a_service_of_the_mesh_is_known_by_its_identity() {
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
                    "validationContextSdsSecretConfig": over_ads("mesh_ca:secret:m"),
                },
                "tlsCertificateSdsSecretConfigs": [over_ads("identity_cert:secret:m")],
            },
            "sni": "echo{mesh=m,version=1}",
        }))
    };
    let direct = upstream_mesh(("m", "m"), "echo", &tags, false).unwrap();
    assert_eq!(written(&direct.socket), expected("spiffe://m/echo"));
    assert_eq!(
        names(&direct),
        ["identity_cert:secret:m", "mesh_ca:secret:m"]
    );
    let egress = upstream_mesh(("m", "m"), "echo", &tags, true).unwrap();
    assert_eq!(written(&egress.socket), expected("spiffe://m/zone-egress"));
    assert!(upstream_mesh(("m", "m"), &"a".repeat(250), &tags, false).is_err());
}

fn external(tls: &ExternalTls<'_>) -> Value {
    written(&upstream_external(tls).unwrap())
}

#[test]
fn an_external_server_without_an_authority_is_only_named() {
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
fn an_external_server_has_a_name_that_its_authority_vouches_for() {
    let tls = ExternalTls {
        host: "httpbin.com",
        ca: Some(Pem::Given(CA.as_bytes())),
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
fn an_external_server_is_shown_a_client_certificate() {
    let tls = ExternalTls {
        host: "httpbin.com",
        client: Some((
            Pem::Given(CERTIFICATE.as_bytes()),
            Pem::Given(KEY.as_bytes()),
        )),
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
fn placeholders_stand_for_secrets_that_nobody_has_offline() {
    let tls = ExternalTls {
        host: "httpbin.com",
        ca: Some(Pem::Absent),
        client: Some((Pem::Given(CERTIFICATE.as_bytes()), Pem::Absent)),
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
fn what_envoy_would_refuse_names_its_field() {
    let plain = ExternalTls {
        host: "httpbin.com",
        ..ExternalTls::default()
    };
    let long = "a".repeat(256);
    for (tls, field) in [
        (
            ExternalTls {
                ca: Some(Pem::Given(KEY.as_bytes())),
                ..plain
            },
            "caCert",
        ),
        (
            ExternalTls {
                client: Some((Pem::Given(CA.as_bytes()), Pem::Given(KEY.as_bytes()))),
                ..plain
            },
            "clientCert",
        ),
        (
            ExternalTls {
                client: Some((Pem::Given(CERTIFICATE.as_bytes()), Pem::Given(b""))),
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
fn a_socket_is_chosen_by_the_tags_of_an_endpoint() {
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
    let one = socket_match("httpbin.com", &tags, &socket);
    wire::append(&mut cluster, SOCKET_MATCHES, &one);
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
