//! Tests the TLS settings of an ExternalService (gateway-xds §4.7).

use super::*;
use crate::testing::fixture;

const CA: &str = fixture!("secp384r1.crt");
const CERTIFICATE: &str = fixture!("prime256v1.crt");
const KEY: &str = fixture!("prime256v1.key");

fn inline(text: &str) -> Option<DataSource> {
    Some(DataSource {
        r#type: Some(Type::InlineString(text.to_owned())),
    })
}

fn client(certificate: &str, key: &str) -> Tls {
    Tls {
        client_cert: inline(certificate),
        client_key: inline(key),
        ..Tls::default()
    }
}

/// Translates the settings offline, without any Secret.
fn translated(host: &str, tls: &Tls) -> Result<ir::OriginateTls, &'static str> {
    originate_tls(host, tls, &|_| Ok(None)).map_err(|(field, _)| field)
}

#[test]
fn sni_is_server_name_or_dns_host() {
    for (host, server_name, renegotiation, sni) in [
        ("httpbin.com", None, None, "httpbin.com"),
        ("10.0.0.1", None, None, ""),
        ("10.0.0.1", Some("a.com"), Some(true), "a.com"),
    ] {
        let tls = Tls {
            server_name: server_name.map(str::to_owned),
            allow_renegotiation: renegotiation,
            ..Tls::default()
        };
        let expected = ir::OriginateTls {
            versions: ir::MeshTlsVersions::default(),
            sni: sni.to_owned(),
            allow_renegotiation: renegotiation == Some(true),
            validation: Some(ir::ServerValidation {
                ca: None,
                subject_name: Some(server_name.unwrap_or(host).to_owned()),
                alt_names: Vec::new(),
            }),
            client_certificate: None,
        };
        assert_eq!(translated(host, &tls), Ok(expected));
    }
}

#[test]
fn ca_requires_server_name_or_host_unless_verification_is_skipped() {
    for (host, server_name, skip, sni, subject_name) in [
        (
            "httpbin.com",
            None,
            false,
            "httpbin.com",
            Some("httpbin.com"),
        ),
        (
            "httpbin.com",
            Some("other.com"),
            false,
            "other.com",
            Some("other.com"),
        ),
        ("::1", None, false, "", Some("::1")),
        ("httpbin.com", None, true, "httpbin.com", None),
    ] {
        let tls = Tls {
            ca_cert: inline(CA),
            server_name: server_name.map(str::to_owned),
            skip_hostname_verification: skip,
            ..Tls::default()
        };
        let found = translated(host, &tls).unwrap();
        let expected = ir::ServerValidation {
            ca: Some(ir::SecretString::new(CA)),
            subject_name: subject_name.map(str::to_owned),
            alt_names: Vec::new(),
        };
        assert_eq!((&*found.sni, found.validation), (sni, Some(expected)));
    }
}

#[test]
fn client_certificate_is_paired_with_its_key() {
    let tls = translated("httpbin.com", &client(CERTIFICATE, KEY)).unwrap();
    let certificate = tls.client_certificate.unwrap();
    assert_eq!(certificate.chain, format!("{CERTIFICATE}\n"));
    assert_eq!(certificate.key.expose(), KEY);
}

#[test]
fn absent_secrets_are_replaced_by_placeholders() {
    let absent = DataSource {
        r#type: Some(Type::Secret("absent".to_owned())),
    };
    let tls = Tls {
        ca_cert: Some(absent.clone()),
        client_cert: inline(CERTIFICATE),
        client_key: Some(absent),
        ..Tls::default()
    };
    let tls = translated("httpbin.com", &tls).unwrap();
    assert_eq!(
        tls.validation.unwrap().ca.unwrap().expose(),
        "<certificates of the authority>"
    );
    let certificate = tls.client_certificate.unwrap();
    assert_eq!(certificate.chain, "<certificates of the client>");
    assert_eq!(certificate.key.expose(), "<private key of the client>");
}

#[test]
fn invalid_settings_report_their_field() {
    let key_as_ca = Tls {
        ca_cert: inline(KEY),
        ..Tls::default()
    };
    let long_name = Tls {
        server_name: Some("a".repeat(256)),
        ..Tls::default()
    };
    for (tls, field) in [
        (key_as_ca, "caCert"),
        (client(CA, KEY), "clientCert"),
        (client(CERTIFICATE, ""), "clientKey"),
        (long_name, "serverName"),
    ] {
        assert_eq!(translated("httpbin.com", &tls), Err(field));
    }
}
