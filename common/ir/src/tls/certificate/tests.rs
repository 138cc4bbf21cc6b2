//! Tests every rule of gateway-xds §7.1 and Envoy's additional requirements.

use super::*;

/// Includes a certificate or key. `zone/pipeline/tests/tls/make.sh` generates them.
macro_rules! fixture {
    ($name:literal) => {
        include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../zone/pipeline/tests/tls/",
            $name
        ))
    };
}

const RSA_KEY: &str = fixture!("rsa-2048.key");
const RSA: &str = fixture!("rsa-2048.crt");
const P256_KEY: &str = fixture!("prime256v1.key");
const P256: &str = fixture!("prime256v1.crt");

fn parse(parts: &[&str]) -> Result<ServerCertificate, String> {
    ServerCertificate::parse(parts.concat().as_bytes())
}

#[track_caller]
fn assert_rejected(parts: &[&str], reason: &str) {
    let error = parse(parts).unwrap_err();
    assert!(error.contains(reason), "{error}");
}

fn with_label(pem: &str, label: &str) -> String {
    pem.lines()
        .map(|line| match line.strip_suffix("-----") {
            Some(first) if first.starts_with("-----BEGIN") => format!("-----BEGIN {label}-----\n"),
            Some(_) => format!("-----END {label}-----\n"),
            None => format!("{line}\n"),
        })
        .collect()
}

#[test]
fn accepts_pkcs8_pkcs1_and_sec1_keys() {
    for (key, certificate, key_type, first) in [
        (RSA_KEY, RSA, KeyType::Rsa, "-----BEGIN PRIVATE KEY-----\n"),
        (
            fixture!("rsa-2048-pkcs1.key"),
            RSA,
            KeyType::Rsa,
            "-----BEGIN RSA PRIVATE KEY-----\n",
        ),
        (
            P256_KEY,
            P256,
            KeyType::Ecdsa,
            "-----BEGIN EC PRIVATE KEY-----\n",
        ),
        (
            fixture!("prime256v1-pkcs8.key"),
            P256,
            KeyType::Ecdsa,
            "-----BEGIN PRIVATE KEY-----\n",
        ),
    ] {
        let parsed = parse(&[key, certificate]).unwrap();
        assert_eq!(parsed.key_type, key_type);
        assert_eq!(parsed.key.expose(), key);
        assert!(parsed.key.expose().starts_with(first));
    }
}

#[test]
fn accepts_all_curves_supported_by_envoy() {
    for (key, certificate) in [
        (P256_KEY, P256),
        (fixture!("prime256v1-no-public.key"), P256),
        (P256_KEY, fixture!("prime256v1-compressed.crt")),
        (
            fixture!("prime256v1-compressed.key"),
            fixture!("prime256v1-compressed.crt"),
        ),
        (fixture!("secp384r1.key"), fixture!("secp384r1.crt")),
        (fixture!("secp521r1.key"), fixture!("secp521r1.crt")),
    ] {
        assert_eq!(parse(&[certificate, key]).unwrap().key_type, KeyType::Ecdsa);
    }
}

#[test]
fn accepts_blocks_in_any_order_and_keeps_chain_order() {
    let expected = format!("{RSA}\n{P256}\n");
    for parts in [
        [RSA_KEY, RSA, P256],
        [RSA, RSA_KEY, P256],
        [RSA, P256, RSA_KEY],
    ] {
        let parsed = parse(&parts).unwrap();
        assert_eq!(parsed.chain, expected);
        assert_eq!(parsed.key.expose(), RSA_KEY);
    }
    assert_rejected(&[RSA_KEY, P256, RSA], "does not match");
}

#[test]
fn ignores_text_outside_blocks_and_normalizes_line_endings() {
    let text = format!("subject=CN\n{RSA}\nsome words\n\n{RSA_KEY}the end");
    let windows = text.replace('\n', "\r\n");
    let plain = parse(&[RSA, RSA_KEY]).unwrap();
    assert_eq!(parse(&[&text]).unwrap(), plain);
    assert_eq!(parse(&[&windows]).unwrap(), plain);
    let long_lines = with_label(&RSA.replace("-----\n", "-----\n "), "CERTIFICATE");
    assert_eq!(parse(&[&long_lines, RSA_KEY]).unwrap(), plain);
    // Bytes that are not valid UTF-8.
    let mut bytes = vec![0xff, 0xfe, b'\n'];
    bytes.extend_from_slice(text.as_bytes());
    assert_eq!(ServerCertificate::parse(&bytes).unwrap(), plain);
}

#[test]
fn normalizes_block_labels() {
    let plain = parse(&[RSA, RSA_KEY]).unwrap();
    let mislabeled = [
        with_label(RSA, "X509 CERTIFICATE"),
        with_label(RSA_KEY, "RSA PRIVATE KEY"),
    ];
    assert_eq!(parse(&[&mislabeled[0], &mislabeled[1]]).unwrap(), plain);
}

#[test]
fn rejects_second_private_key_with_its_index() {
    assert_rejected(
        &[RSA_KEY, RSA, P256_KEY],
        "secret[2]: secret contains multiple private keys",
    );
    assert_rejected(
        &[RSA_KEY, RSA_KEY, RSA],
        "secret[1]: secret contains multiple",
    );
}

#[test]
fn rejects_missing_key_or_certificate() {
    assert_rejected(&[RSA], "missing private key");
    assert_rejected(&[RSA_KEY], "missing server certificate");
    assert_rejected(&[], "missing private key");
    assert_rejected(&["no blocks at all"], "missing private key");
}

#[test]
fn rejects_unsupported_block_with_its_type_and_index() {
    let request = with_label(RSA, "CERTIFICATE REQUEST");
    assert_rejected(
        &[RSA, RSA_KEY, &request],
        "secret[2]: unsupported PEM block \"CERTIFICATE REQUEST\"",
    );
    let parameters = with_label(P256, "EC PARAMETERS");
    assert_rejected(
        &[&parameters, P256_KEY, P256],
        "secret[0]: unsupported PEM block \"EC PARAMETERS\"",
    );
    assert_rejected(
        &[&with_label(RSA_KEY, "PUBLIC KEY")],
        "unsupported PEM block \"PUBLIC KEY\"",
    );
}

#[test]
fn rejects_key_that_is_neither_rsa_nor_ecdsa() {
    assert_rejected(
        &[fixture!("ed25519.crt"), fixture!("ed25519.key")],
        "secret[1]: unsupported private key type Ed25519",
    );
    assert_rejected(
        &[fixture!("rsa-pss.crt"), fixture!("rsa-pss.key")],
        "unsupported private key type 1.2.840.113549.1.1.10",
    );
}

#[test]
fn rejects_short_rsa_keys_and_unsupported_curves() {
    assert_rejected(
        &[fixture!("rsa-1024.crt"), fixture!("rsa-1024.key")],
        "the RSA key has 1024 bits",
    );
    for (certificate, key) in [
        (fixture!("secp224r1.crt"), fixture!("secp224r1.key")),
        (fixture!("secp256k1.crt"), fixture!("secp256k1.key")),
    ] {
        assert_rejected(
            &[certificate, key],
            "uses a curve that Envoy does not support",
        );
    }
    assert_rejected(
        &[fixture!("explicit.crt"), fixture!("explicit.key")],
        "failed to parse private key",
    );
}

#[test]
fn rejects_encrypted_key() {
    assert_rejected(&[RSA, fixture!("rsa-2048-encrypted.key")], "is encrypted");
    let pkcs8 = with_label(RSA_KEY, "ENCRYPTED PRIVATE KEY");
    assert_rejected(&[RSA, &pkcs8], "is encrypted");
}

#[test]
fn rejects_key_that_does_not_match_first_certificate() {
    assert_rejected(&[RSA, P256_KEY], "does not match");
    assert_rejected(&[P256, RSA_KEY], "does not match");
    assert_rejected(&[P256, fixture!("secp384r1.key")], "does not match");
    assert_rejected(&[P256, fixture!("prime256v1-other.key")], "does not match");
}

#[test]
fn rejects_certificates_that_envoy_rejects() {
    assert_rejected(&[fixture!("must-staple.crt"), RSA_KEY], "must-staple");
    assert_rejected(
        &[fixture!("ec-signs-certificates-only.crt"), P256_KEY],
        "lacks digitalSignature",
    );
    parse(&[fixture!("rsa-signs-certificates-only.crt"), RSA_KEY]).unwrap();
    let invalid = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    assert_rejected(
        &[invalid, RSA_KEY],
        "secret[0]: failed to parse certificate",
    );
    assert_rejected(
        &[RSA, RSA_KEY, invalid],
        "secret[2]: failed to parse certificate",
    );
    let mut der = pem::blocks(RSA.as_bytes()).unwrap().remove(0).der;
    der.extend_from_slice(b"more");
    assert_rejected(
        &[&pem::encode("CERTIFICATE", der), RSA_KEY],
        "has trailing data",
    );
}

#[test]
fn rejects_malformed_block() {
    assert_rejected(
        &[RSA, &RSA_KEY.replace("-----END PRIVATE KEY-----", "")],
        "unterminated PEM block",
    );
    assert_rejected(
        &[RSA, RSA_KEY, "-----BEGIN CERTIFICATE-----\nMIIB"],
        "unterminated PEM block",
    );
    assert_rejected(&[RSA, &RSA_KEY.replacen('A', "*", 1)], "malformed");
}

#[test]
fn errors_and_debug_output_do_not_leak_key() {
    let secret = RSA_KEY.lines().nth(1).unwrap();
    let corrupt = RSA_KEY.replacen(&secret[10..14], "*!*!", 1);
    for parts in [
        vec![RSA, &corrupt],
        vec![P256, RSA_KEY],
        vec![RSA_KEY, RSA_KEY],
    ] {
        assert!(!parse(&parts).unwrap_err().contains(&secret[..8]));
    }
    let debug_output = format!("{:?}", parse(&[RSA, RSA_KEY]).unwrap());
    assert!(!debug_output.contains(secret), "{debug_output}");
}

#[test]
fn parses_client_certificate_and_key_separately() {
    let client = |certificate: &str, key: &str| {
        ServerCertificate::parse_client(certificate.as_bytes(), key.as_bytes())
    };
    let plain = parse(&[RSA, RSA_KEY]).unwrap();
    assert_eq!(client(RSA, RSA_KEY).unwrap(), plain);
    // The same input can hold both, and OpenSSL's EC PARAMETERS block is ignored.
    let both = format!("{RSA_KEY}{RSA}");
    assert_eq!(client(&both, &both).unwrap(), plain);
    let parameters = with_label(P256, "EC PARAMETERS");
    client(P256, &format!("{parameters}{P256_KEY}")).unwrap();
    assert_eq!(client(RSA, RSA).unwrap_err().0, "clientKey");
    assert_eq!(client(RSA_KEY, RSA_KEY).unwrap_err().0, "clientCert");
    assert_eq!(client(P256, RSA_KEY).unwrap_err().0, "clientCert");
    assert_eq!(
        client(RSA, fixture!("rsa-1024.key")).unwrap_err().0,
        "clientKey"
    );
}

#[test]
fn ca_bundle_requires_certificate_and_is_kept_verbatim() {
    let bundle = format!("Root CA\n{RSA}{P256}# end");
    assert_eq!(CaBundle::parse(bundle.as_bytes()).unwrap().as_str(), bundle);
    CaBundle::parse(fixture!("rsa-1024.crt").as_bytes()).unwrap();
    for (text, reason) in [
        ("", "no certificate"),
        ("hello", "no certificate"),
        (RSA_KEY, "no certificate"),
        (
            "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
            "failed to parse certificate",
        ),
    ] {
        let error = CaBundle::parse(text.as_bytes()).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    assert!(CaBundle::parse(&[0xff]).is_err());
}

#[test]
fn covers_hostname_follows_dns_sans() {
    let hosts = ["shop.example.com", "*.dev.example.com"].map(str::to_owned);
    for (listener, expected) in [
        ("*", true),
        ("", true),
        ("Shop.example.com", true),
        ("*.example.com", true),
        ("a.dev.example.com", true),
        ("*.dev.example.com", true),
        ("a.b.dev.example.com", false),
        ("dev.example.com", false),
        ("myshop.example.com", false),
        ("*.hop.example.com", false),
        ("*.example.org", false),
    ] {
        assert_eq!(covers_hostname(&hosts, listener), expected, "{listener}");
    }
    assert!(!covers_hostname(&[], "shop.example.com"));
}

#[test]
fn leaf_needs_name_and_readable_key_usage() {
    assert_rejected(&[P256_KEY, fixture!("nameless.crt")], "no name at all");
    assert_rejected(
        &[P256_KEY, fixture!("ec-malformed-key-usage.crt")],
        "digitalSignature",
    );
}
