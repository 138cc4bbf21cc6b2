//! Tests the names and contents of SDS secrets.

use serde_json::{Value, json};

use torii_proto::descriptor;

use super::*;
use crate::resource::TypeUrl;

const RSA: &str = include_str!("../../../tests/tls/rsa-2048.crt");
const RSA_KEY: &str = include_str!("../../../tests/tls/rsa-2048.key");
const P256: &str = include_str!("../../../tests/tls/prime256v1.crt");
const P256_KEY: &str = include_str!("../../../tests/tls/prime256v1.key");

fn certificate(certificate: &str, key: &str) -> ServerCertificate {
    ServerCertificate::parse(format!("{certificate}{key}").as_bytes()).unwrap()
}

fn secret_json(resource: &XdsResource) -> Value {
    descriptor::to_json(TypeUrl::Secret.as_str(), &resource.body).unwrap()
}

fn base64(text: &str) -> String {
    // Use the protobuf JSON mapping, because no other base64 encoder is available here.
    let secret = Secret {
        name: String::new(),
        r#type: Some(Type::TlsCertificate(TlsCertificate {
            private_key: data_source(Specifier::InlineBytes(text.as_bytes().to_vec())),
            ..TlsCertificate::default()
        })),
    };
    let json = secret_json(&XdsResource::new("x", &secret));
    json["tlsCertificate"]["privateKey"]["inlineBytes"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn secret_name_includes_key_type_and_source() {
    let (rsa, ecdsa) = (certificate(RSA, RSA_KEY), certificate(P256, P256_KEY));
    let name = |source| SecretName::server(&source, &rsa).to_string();
    assert_eq!(
        name(CertificateSource::Secret("echo-example-com-server-cert")),
        "cert.rsa:secret:echo-example-com-server-cert"
    );
    assert_eq!(
        name(CertificateSource::File("/certs/server.pem")),
        "cert.rsa:file:/certs/server.pem"
    );
    let hosts = CertificateSource::Inline(&["a.com", "*.b.com"]);
    let inline = name(hosts);
    let hash = inline
        .strip_prefix("cert.rsa:inline:a.com:*.b.com:")
        .unwrap();
    assert_eq!(hash.len(), 16);
    assert_eq!(
        name(CertificateSource::InlineString(&["a.com"])),
        format!("cert.rsa:inlineString:a.com:{hash}")
    );
    assert!(
        SecretName::server(&hosts, &ecdsa)
            .as_str()
            .starts_with("cert.ecdsa:inline:a.com:")
    );
    assert_eq!(SecretName::identity("m").as_str(), "identity_cert:secret:m");
    assert_eq!(SecretName::ca("m").as_str(), "mesh_ca:secret:m");
    assert_eq!(
        SecretName::ca_of_all_meshes().as_str(),
        "mesh_ca:secret:all"
    );
}

#[test]
fn different_inline_certificates_get_different_names() {
    let hosts = CertificateSource::Inline(&["a.com"]);
    let first = SecretName::server(&hosts, &certificate(RSA, RSA_KEY));
    let other = certificate(
        include_str!("../../../tests/tls/rsa-signs-certificates-only.crt"),
        RSA_KEY,
    );
    assert_ne!(first, SecretName::server(&hosts, &other));
    assert_eq!(
        first,
        SecretName::server(&hosts, &certificate(RSA, RSA_KEY))
    );
}

#[test]
fn server_certificate_uses_inline_string() {
    let certificate = certificate(RSA, RSA_KEY);
    let name = SecretName::server(&CertificateSource::Secret("s"), &certificate);
    let resource = server(&name, &certificate);
    assert_eq!(resource.name, "cert.rsa:secret:s");
    let expected = json!({
        "name": "cert.rsa:secret:s",
        "tlsCertificate": {
            "certificateChain": {"inlineString": format!("{RSA}\n")},
            "privateKey": {"inlineString": RSA_KEY},
        },
    });
    assert_eq!(secret_json(&resource), expected);
}

#[test]
fn identity_uses_inline_bytes() {
    let expected = json!({
        "name": "identity_cert:secret:m",
        "tlsCertificate": {
            "certificateChain": {"inlineBytes": base64(RSA)},
            "privateKey": {"inlineBytes": base64(RSA_KEY)},
        },
    });
    let resource = identity("m", RSA, &SecretString::new(RSA_KEY));
    assert_eq!(resource.name, "identity_cert:secret:m");
    assert_eq!(secret_json(&resource), expected);
}

#[test]
fn combined_ca_bundle_lists_own_mesh_last() {
    let (rsa, p256) = (
        CaBundle::parse(RSA.as_bytes()).unwrap(),
        CaBundle::parse(P256.as_bytes()).unwrap(),
    );
    let expected = |name: &str, text: &str| {
        json!({
            "name": name,
            "validationContext": {"trustedCa": {"inlineBytes": base64(text)}},
        })
    };
    assert_eq!(
        secret_json(&ca("m", &rsa)),
        expected("mesh_ca:secret:m", RSA)
    );
    assert_eq!(
        secret_json(&ca_of_all_meshes([&rsa], &p256)),
        expected("mesh_ca:secret:all", &format!("{RSA}\n{P256}"))
    );
}
