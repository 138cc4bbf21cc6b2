//! Tests the contents of SDS secrets.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use torii_ir::{SecretContent, SecretName, SecretString};
use torii_proto::descriptor;
use torii_translate::tls::{CertificateSource, ServerCertificate, secret_name};

use torii_render::tls::secret::*;
use torii_render::{TypeUrl, XdsResource};

const RSA: &str = include_str!("../../tls/rsa-2048.crt");
const RSA_KEY: &str = include_str!("../../tls/rsa-2048.key");

fn secret_json(resource: &XdsResource) -> Value {
    descriptor::to_json(TypeUrl::Secret.as_str(), &resource.body).unwrap()
}

fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

#[test]
fn server_certificate_uses_inline_string() {
    let certificate = ServerCertificate::parse(format!("{RSA}{RSA_KEY}").as_bytes()).unwrap();
    let name = secret_name(&CertificateSource::Secret("s"), &certificate);
    let resource = render(
        &name,
        &SecretContent::Certificate(Arc::new(certificate.into())),
    );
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
fn trust_bundle_uses_inline_bytes() {
    let resource = render(
        &SecretName::ca("m"),
        &SecretContent::TrustBundle(SecretString::new(RSA)),
    );
    let expected = json!({
        "name": "mesh_ca:secret:m",
        "validationContext": {"trustedCa": {"inlineBytes": base64(RSA)}},
    });
    assert_eq!(secret_json(&resource), expected);
}
