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
    generate("demo", 2048, DAY * 3650, now()).unwrap()
}

/// Returns a self-signed certificate with the given usages and its key, as an operator would
/// provide them.
fn provided_ca(is_ca: IsCa, usages: &[KeyUsagePurpose]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = is_ca;
    params.key_usages = usages.to_vec();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn root() -> (String, String) {
    provided_ca(
        IsCa::Ca(rcgen::BasicConstraints::Unconstrained),
        &[KeyUsagePurpose::KeyCertSign],
    )
}

#[test]
fn builtin_ca_certificate_matches_kuma() {
    let pair = builtin();
    assert!(
        pair.key_pem
            .starts_with("-----BEGIN RSA PRIVATE KEY-----\n")
    );
    let der = der(&pair.certificate_pem);
    let (_, parsed) = X509Certificate::from_der(&der).unwrap();
    assert_eq!(parsed.subject().to_string(), "O=Kuma, OU=Mesh, CN=demo");
    assert_eq!(parsed.issuer().as_raw(), parsed.subject().as_raw());
    assert_eq!(parsed.raw_serial(), [0]);
    assert!(parsed.is_ca());
    let usage = parsed.key_usage().unwrap().unwrap().value;
    assert!(usage.key_cert_sign() && usage.crl_sign());
    assert_eq!(usage.flags.count_ones(), 2);
    let names = parsed.subject_alternative_name().unwrap().unwrap();
    assert_eq!(
        format!("{:?}", names.value.general_names),
        r#"[URI("spiffe://demo")]"#
    );
    let validity = parsed.validity();
    assert_eq!(validity.not_before.timestamp(), now().as_second() - 10);
    assert_eq!(
        validity.not_after.timestamp(),
        now().as_second() + 3650 * 24 * 3600
    );
    assert!(parsed.verify_signature(None).is_ok());
    assert!(problems(pair.certificate_pem.as_bytes(), pair.key_pem.as_bytes()).is_empty());
    assert!(!format!("{pair:?}").contains("KEY"));
}

#[test]
fn workload_certificate_has_ordered_uris_and_ca_signature() {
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
    assert!(
        names.critical,
        "SAN must be critical because the subject is empty"
    );
    assert_eq!(
        format!("{:?}", names.value.general_names),
        r#"[URI("spiffe://demo/web"), URI("kuma://kuma.io/service/web")]"#
    );
    let usage = leaf.key_usage().unwrap().unwrap().value;
    assert!(usage.digital_signature() && usage.key_encipherment() && usage.key_agreement());
    let extended = leaf.extended_key_usage().unwrap().unwrap().value;
    assert!(extended.server_auth && extended.client_auth);
    let reissued = ca.issue(request).unwrap();
    assert_ne!(reissued.key_pem, issued.key_pem);
    assert!(!format!("{issued:?} {ca:?}").contains("KEY"));
}

#[test]
fn provided_ecdsa_ca_issues_certificates_for_ascii_uris() {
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
fn every_chain_certificate_must_be_valid_ca() {
    let (valid, key) = root();
    let ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let (with_key_agreement, _) = provided_ca(
        ca,
        &[KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::KeyAgreement],
    );
    let (leaf, leaf_key) = provided_ca(IsCa::ExplicitNoCa, &[]);
    let problem_kinds = |chain: &str, key: &str| {
        problems(chain.as_bytes(), key.as_bytes())
            .iter()
            .map(|problem| match problem {
                MeshCaError::Chain { index, .. } => format!("chain {index}"),
                MeshCaError::NoCertificate => "no certificate".to_owned(),
                MeshCaError::Key(_) => "key".to_owned(),
                MeshCaError::Mismatch => "mismatch".to_owned(),
                MeshCaError::Generate(reason) => reason.clone(),
            })
            .collect::<Vec<_>>()
    };
    let none: [&str; 0] = [];
    assert_eq!(problem_kinds(&valid, &key), none);
    assert_eq!(
        problem_kinds(&format!("{valid}{with_key_agreement}"), &key),
        ["chain 1"]
    );
    assert_eq!(
        problem_kinds(&format!("{valid}{leaf}"), &key),
        ["chain 1", "chain 1"]
    );
    assert_eq!(problem_kinds(&leaf, &leaf_key), ["chain 0", "chain 0"]);
    assert_eq!(problem_kinds(&leaf, &key), ["mismatch"]);
    assert_eq!(problem_kinds("nothing", &key), ["no certificate"]);
    assert_eq!(problem_kinds(&valid, "nothing"), ["key"]);
}

/// Returns the DER of `DC=com, DC=example, OU=a, OU=b`, which rcgen cannot encode.
fn name_with_repeated_attributes() -> Vec<u8> {
    let attribute = |oid: &[u8], tag: u8, value: &str| {
        let value = [&[tag, value.len() as u8][..], value.as_bytes()].concat();
        let pair = [&[0x06, oid.len() as u8][..], oid, &value].concat();
        let pair = [&[0x30, pair.len() as u8][..], &pair].concat();
        [&[0x31, pair.len() as u8][..], &pair].concat()
    };
    let component = &[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 0x01, 0x19];
    let unit = &[0x55, 0x04, 0x0b];
    let attributes = [
        attribute(component, 0x16, "com"),
        attribute(component, 0x16, "example"),
        attribute(unit, 0x13, "a"),
        attribute(unit, 0x0c, "b"),
    ]
    .concat();
    [&[0x30, attributes.len() as u8][..], &attributes].concat()
}

#[test]
fn issuer_name_matches_ca_subject_exactly() {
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
        let authority_key_id =
            leaf.iter_extensions()
                .find_map(|extension| match extension.parsed_extension() {
                    ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref(),
                    _ => None,
                });
        assert_eq!(authority_key_id.map(|id| id.0.to_vec()), key_id);
    }
}

#[test]
fn workload_certificate_is_valid_if_issued_with_fast_clock() {
    let pair = builtin();
    let ca = MeshCa::from_pem(pair.certificate_pem.as_bytes(), pair.key_pem.as_bytes()).unwrap();
    let request = ProxyCertificateRequest {
        uris: &["spiffe://demo/web".to_owned()],
        lifetime: DAY,
        now: now() + DAY,
    };
    let leaf = der(&ca.issue(request).unwrap().chain_pem);
    let (_, leaf) = X509Certificate::from_der(&leaf).unwrap();
    assert!(leaf.validity().not_before.timestamp() <= now().as_second());
}

#[test]
fn chain_with_expired_or_constrained_certificate_is_not_usable() {
    let check = |edit: fn(&mut CertificateParams)| {
        let mut params = CertificateParams::default();
        edit(&mut params);
        let second = params
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap()
            .pem();
        check_usable((root().0 + &second).as_bytes(), now()).map_err(|error| error.to_string())
    };
    assert_eq!(check(|_| {}), Ok(()));
    let expired = check(|params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    assert!(
        expired
            .unwrap_err()
            .contains("index 1 of the chain: it is valid only")
    );
    let constrained = check(|params| {
        // NameConstraints with the permitted URI "a", which rcgen cannot express.
        let content = vec![0x30, 7, 0xa0, 5, 0x30, 3, 0x86, 1, b'a'];
        params.custom_extensions = vec![rcgen::CustomExtension::from_oid_content(
            &[2, 5, 29, 30],
            content,
        )];
    });
    assert!(constrained.unwrap_err().contains("name constraints"));
}
