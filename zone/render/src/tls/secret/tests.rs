//! Names and messages of secrets.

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

fn written(part: &XdsResource) -> Value {
    descriptor::to_json(TypeUrl::Secret.as_str(), &part.body).unwrap()
}

fn base64(text: &str) -> String {
    // The one encoder at hand is that of JSON.
    let secret = Secret {
        name: String::new(),
        r#type: Some(Type::TlsCertificate(TlsCertificate {
            private_key: source(Specifier::InlineBytes(text.as_bytes().to_vec())),
            ..TlsCertificate::default()
        })),
    };
    let json = written(&XdsResource::new("x", &secret));
    json["tlsCertificate"]["privateKey"]["inlineBytes"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn names_say_key_kind_and_origin() {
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
fn two_inline_certificates_of_one_hostname_have_two_names() {
    let hosts = CertificateSource::Inline(&["a.com"]);
    let one = SecretName::server(&hosts, &certificate(RSA, RSA_KEY));
    let other = certificate(
        include_str!("../../../tests/tls/rsa-signs-certificates-only.crt"),
        RSA_KEY,
    );
    assert_ne!(one, SecretName::server(&hosts, &other));
    assert_eq!(one, SecretName::server(&hosts, &certificate(RSA, RSA_KEY)));
}

#[test]
fn a_server_certificate_is_inline_text() {
    let certificate = certificate(RSA, RSA_KEY);
    let name = SecretName::server(&CertificateSource::Secret("s"), &certificate);
    let part = server(&name, &certificate);
    assert_eq!(part.name, "cert.rsa:secret:s");
    let expected = json!({
        "name": "cert.rsa:secret:s",
        "tlsCertificate": {
            "certificateChain": {"inlineString": format!("{RSA}\n")},
            "privateKey": {"inlineString": RSA_KEY},
        },
    });
    assert_eq!(written(&part), expected);
}

#[test]
fn an_identity_is_inline_bytes() {
    let expected = json!({
        "name": "identity_cert:secret:m",
        "tlsCertificate": {
            "certificateChain": {"inlineBytes": base64(RSA)},
            "privateKey": {"inlineBytes": base64(RSA_KEY)},
        },
    });
    let part = identity("m", RSA, &SecretString::new(RSA_KEY));
    assert_eq!(part.name, "identity_cert:secret:m");
    assert_eq!(written(&part), expected);
}

#[test]
fn authorities_of_all_meshes_are_those_of_the_others_and_then_the_own() {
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
    assert_eq!(written(&ca("m", &rsa)), expected("mesh_ca:secret:m", RSA));
    assert_eq!(
        written(&ca_of_all_meshes([&rsa], &p256)),
        expected("mesh_ca:secret:all", &format!("{RSA}\n{P256}"))
    );
}
