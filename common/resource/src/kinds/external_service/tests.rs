//! Tests the rules of policies §4.2.

use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

fn service(networking: &str, tags: &str) -> String {
    format!("type: ExternalService\nname: e\nnetworking: {networking}\ntags: {tags}")
}

const TAGS: &str = "{kuma.io/service: ext}";

#[test]
fn complete_services_are_valid() {
    for networking in [
        "{address: 'httpbin.example.com:443'}",
        "{address: '10.0.0.1:80', disableHostDNSEntry: true}",
        "{address: '[fd00::1]:80', tls: {enabled: true, caCert: {inline: AAAA}, clientCert: {secret: c}, \
         clientKey: {inlineString: k}, allowRenegotiation: false, serverName: a.com}}",
    ] {
        let yaml = service(
            networking,
            "{kuma.io/service: ext, kuma.io/protocol: HTTP2, kuma.io/zone: east}",
        );
        assert!(
            kuma_violations(&yaml).is_empty(),
            "{networking}: {:?}",
            kuma_violations(&yaml)
        );
        assert!(strict_violations(&yaml).is_empty(), "{networking}");
    }
}

#[test]
fn address_must_be_host_and_port() {
    let path = "networking.address";
    let cases: [(&str, &[&str]); 8] = [
        (
            "http://app.internal:3000",
            &[
                "use HOST:PORT, not a URL: remove the scheme, such as http://, and any path. For HTTPS, set networking.tls.enabled",
            ],
        ),
        ("", &["address can't be empty"]),
        (
            "example.com",
            &[
                "unable to parse address: use HOST:PORT",
                "address has to be valid IP address or domain name",
                "port must be in the range [1, 65535]",
            ],
        ),
        (
            "a b:80",
            &["address has to be valid IP address or domain name"],
        ),
        ("a.com:0", &["port must be in the range [1, 65535]"]),
        ("a.com:65536", &["port must be in the range [1, 65535]"]),
        (
            "a.com:http",
            &[
                "unable to parse port in address",
                "port must be in the range [1, 65535]",
            ],
        ),
        (
            "fd00::1:80",
            &[
                "unable to parse address: use HOST:PORT",
                "address has to be valid IP address or domain name",
                "port must be in the range [1, 65535]",
            ],
        ),
    ];
    for (address, reasons) in cases {
        let found = kuma_violations(&service(&format!("{{address: '{address}'}}"), TAGS));
        for reason in reasons {
            assert!(
                found.contains(&format!("{path}: {reason}")),
                "{address}: {found:?}"
            );
        }
        assert!(found.iter().all(|text| text.starts_with(path)), "{address}");
    }
}

#[test]
fn missing_and_invalid_fields_are_reported() {
    assert_eq!(
        kuma_violations("type: ExternalService\nname: e"),
        [
            "networking: should have networking",
            "tags: must have at least one tag",
            "tags: mandatory tag \"kuma.io/service\" is missing",
        ]
    );
    assert_eq!(
        kuma_fields(&service(
            "{address: 'a:1', tls: {serverName: '', caCert: {}, clientCert: {secret: ''}, clientKey: {inline: ''}}}",
            "{kuma.io/service: '*', kuma.io/protocol: nope, a: b/c}"
        )),
        [
            "networking.tls.serverName",
            "networking.tls.caCert",
            "networking.tls.clientCert.secret",
            "networking.tls.clientKey.inline",
            "tags[\"a\"]",
            "tags[\"kuma.io/service\"]",
            "tags[\"kuma.io/protocol\"]",
        ]
    );
}

#[test]
fn unusable_tls_settings_fail_only_strict_validation() {
    for (tls, field) in [
        ("{clientCert: {secret: c}}", "networking.tls.clientKey"),
        ("{clientKey: {secret: c}}", "networking.tls.clientCert"),
        ("{caCert: {file: ca.pem}}", "networking.tls.caCert.file"),
    ] {
        let yaml = service(&format!("{{address: 'a:1', tls: {tls}}}"), TAGS);
        assert!(kuma_violations(&yaml).is_empty(), "{tls}");
        assert_eq!(strict_fields(&yaml), [field], "{tls}");
    }
}

#[test]
fn wildcard_address_is_rejected_with_alternatives() {
    let found = kuma_violations(&service("{address: '*.example.com:443'}", TAGS));
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(
        found[0].contains("Wildcards are not supported"),
        "{found:?}"
    );
}
