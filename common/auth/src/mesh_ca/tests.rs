use std::time::Duration;

use rcgen::{CertificateParams, IsCa, KeyPair, KeyUsagePurpose};

use super::*;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn now() -> jiff::Timestamp {
    "2026-11-24T20:00:00Z".parse().unwrap()
}

fn der(pem: &str) -> CertificateDer<'static> {
    certificates_from_pem(pem.as_bytes()).unwrap().remove(0)
}

fn builtin() -> CaKeyPair {
    make("demo", 2048, DAY * 3650, now()).unwrap()
}

/// A certificate with these usages and its key, as an operator brings it.
fn brought(is_ca: IsCa, usages: &[KeyUsagePurpose]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = is_ca;
    params.key_usages = usages.to_vec();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn root() -> (String, String) {
    brought(
        IsCa::Ca(rcgen::BasicConstraints::Unconstrained),
        &[KeyUsagePurpose::KeyCertSign],
    )
}

#[test]
fn a_builtin_authority_is_the_certificate_that_kuma_makes() {
    let pair = builtin();
    assert!(
        pair.key_pem
            .starts_with("-----BEGIN RSA PRIVATE KEY-----\n")
    );
    let der = der(&pair.certificate_pem);
    let (_, read) = X509Certificate::from_der(&der).unwrap();
    assert_eq!(read.subject().to_string(), "O=Kuma, OU=Mesh, CN=demo");
    assert_eq!(read.issuer().as_raw(), read.subject().as_raw());
    assert_eq!(read.raw_serial(), [0]);
    assert!(read.is_ca());
    let usage = read.key_usage().unwrap().unwrap().value;
    assert!(usage.key_cert_sign() && usage.crl_sign());
    assert_eq!(usage.flags.count_ones(), 2);
    let names = read.subject_alternative_name().unwrap().unwrap();
    assert_eq!(
        format!("{:?}", names.value.general_names),
        r#"[URI("spiffe://demo")]"#
    );
    let validity = read.validity();
    assert_eq!(validity.not_before.timestamp(), now().as_second() - 10);
    assert_eq!(
        validity.not_after.timestamp(),
        now().as_second() + 3650 * 24 * 3600
    );
    assert!(read.verify_signature(None).is_ok());
    assert!(problems(pair.certificate_pem.as_bytes(), pair.key_pem.as_bytes()).is_empty());
    assert!(!format!("{pair:?}").contains("KEY"));
}

#[test]
fn a_proxys_certificate_proves_its_uris_in_order_and_is_signed_by_the_authority() {
    let pair = builtin();
    let ca = MeshCa::from_pem(pair.certificate_pem.as_bytes(), pair.key_pem.as_bytes()).unwrap();
    let uris = ["spiffe://demo/web", "kuma://kuma.io/service/web"].map(str::to_owned);
    let request = ProxyCertificateRequest {
        uris: &uris,
        lifetime: DAY,
        now: now(),
    };
    let issued = ca.issue(request).unwrap();
    assert_eq!(issued.not_after, now() + DAY);
    assert!(issued.key_pem.starts_with("-----BEGIN PRIVATE KEY-----\n"));
    let leaf = der(&issued.chain_pem);
    let (_, leaf) = X509Certificate::from_der(&leaf).unwrap();
    let root = der(&pair.certificate_pem);
    let (_, root) = X509Certificate::from_der(&root).unwrap();
    assert!(leaf.verify_signature(Some(root.public_key())).is_ok());
    assert_eq!(leaf.issuer().as_raw(), root.subject().as_raw());
    assert_eq!(leaf.subject().to_string(), "");
    assert!(!leaf.is_ca());
    let names = leaf.subject_alternative_name().unwrap().unwrap();
    assert!(names.critical, "the subject is empty");
    assert_eq!(
        format!("{:?}", names.value.general_names),
        r#"[URI("spiffe://demo/web"), URI("kuma://kuma.io/service/web")]"#
    );
    let usage = leaf.key_usage().unwrap().unwrap().value;
    assert!(usage.digital_signature() && usage.key_encipherment() && usage.key_agreement());
    let extended = leaf.extended_key_usage().unwrap().unwrap().value;
    assert!(extended.server_auth && extended.client_auth);
    let again = ca.issue(request).unwrap();
    assert_ne!(again.key_pem, issued.key_pem);
    assert!(!format!("{issued:?} {ca:?}").contains("KEY"));
}

#[test]
fn an_authority_that_an_operator_brings_signs_whatever_its_key_is() {
    let (certificate, key) = root();
    let ca = MeshCa::from_pem(certificate.as_bytes(), key.as_bytes()).unwrap();
    let uris = ["spiffe://demo/web".to_owned()];
    let request = ProxyCertificateRequest {
        uris: &uris,
        lifetime: DAY,
        now: now(),
    };
    assert!(ca.issue(request).is_ok());
    let uris = ["spiffe://demo/wéb".to_owned()];
    let request = ProxyCertificateRequest {
        uris: &uris,
        ..request
    };
    assert!(ca.issue(request).unwrap_err().to_string().contains("wéb"));
}

#[test]
fn every_certificate_of_a_chain_must_be_able_to_sign() {
    let (good, key) = root();
    let ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let (agreeing, _) = brought(
        ca,
        &[KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::KeyAgreement],
    );
    let (leaf, leaf_key) = brought(IsCa::ExplicitNoCa, &[]);
    let found = |chain: &str, key: &str| {
        problems(chain.as_bytes(), key.as_bytes())
            .iter()
            .map(|problem| match problem {
                MeshCaError::Chain { index, .. } => format!("chain {index}"),
                MeshCaError::NoCertificate => "no certificate".to_owned(),
                MeshCaError::Key(_) => "key".to_owned(),
                MeshCaError::Mismatch => "mismatch".to_owned(),
                MeshCaError::Make(reason) => reason.clone(),
            })
            .collect::<Vec<_>>()
    };
    let none: [&str; 0] = [];
    assert_eq!(found(&good, &key), none);
    assert_eq!(found(&format!("{good}{agreeing}"), &key), ["chain 1"]);
    assert_eq!(
        found(&format!("{good}{leaf}"), &key),
        ["chain 1", "chain 1"]
    );
    assert_eq!(found(&leaf, &leaf_key), ["chain 0", "chain 0"]);
    assert_eq!(found(&leaf, &key), ["mismatch"]);
    assert_eq!(found("nothing", &key), ["no certificate"]);
    assert_eq!(found(&good, "nothing"), ["key"]);
}

/// `DC=example, DC=com, OU=a, OU=b`, which the library cannot write.
fn name_with_repeated_attributes() -> Vec<u8> {
    let attribute = |oid: &[u8], tag: u8, value: &str| {
        let value = [&[tag, value.len() as u8][..], value.as_bytes()].concat();
        let pair = [&[0x06, oid.len() as u8][..], oid, &value].concat();
        let pair = [&[0x30, pair.len() as u8][..], &pair].concat();
        [&[0x31, pair.len() as u8][..], &pair].concat()
    };
    let component = &[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 0x01, 0x19];
    let unit = &[0x55, 0x04, 0x0b];
    let all = [
        attribute(component, 0x16, "com"),
        attribute(component, 0x16, "example"),
        attribute(unit, 0x13, "a"),
        attribute(unit, 0x0c, "b"),
    ]
    .concat();
    [&[0x30, all.len() as u8][..], &all].concat()
}

#[test]
fn the_authoritys_name_is_in_certificates_as_it_is_in_its_own() {
    let (certificate, key) = root();
    let mut ca = MeshCa::from_pem(certificate.as_bytes(), key.as_bytes()).unwrap();
    ca.subject = name_with_repeated_attributes();
    for key_id in [Some(vec![1, 2, 3]), None] {
        ca.key_id.clone_from(&key_id);
        let request = ProxyCertificateRequest {
            uris: &["spiffe://demo/web".to_owned()],
            lifetime: DAY,
            now: now(),
        };
        let issued = ca.issue(request).unwrap();
        let leaf = der(&issued.chain_pem);
        let (rest, leaf) = X509Certificate::from_der(&leaf).unwrap();
        assert!(rest.is_empty());
        assert_eq!(leaf.issuer().as_raw(), ca.subject);
        assert_eq!(leaf.issuer().to_string(), "DC=com, DC=example, OU=a, OU=b");
        let root = der(&certificate);
        let (_, root) = X509Certificate::from_der(&root).unwrap();
        assert!(leaf.verify_signature(Some(root.public_key())).is_ok());
        let named =
            leaf.iter_extensions()
                .find_map(|extension| match extension.parsed_extension() {
                    ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref(),
                    _ => None,
                });
        assert_eq!(named.map(|id| id.0.to_vec()), key_id);
    }
}
