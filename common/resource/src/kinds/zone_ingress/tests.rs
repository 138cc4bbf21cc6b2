//! Tests the rules of resources §3.6.

use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields};

const NONE: [&str; 0] = [];

fn ingress(networking: &str) -> String {
    format!("type: ZoneIngress\nname: i\nnetworking: {{{networking}}}")
}

#[test]
fn ingress_is_valid_with_or_without_advertised_address() {
    for valid in [
        "address: 10.0.0.1, port: 10001",
        "address: ingress.internal, port: 10001, advertisedAddress: 203.0.113.7, advertisedPort: 443, admin: {port: 9901}",
        "address: 10.0.0.1, port: 9901, admin: {port: 9901}",
    ] {
        let yaml = ingress(valid);
        assert_eq!(kuma_violations(&yaml), NONE, "{valid}");
        assert_eq!(strict_fields(&yaml), NONE, "{valid}");
    }
}

#[test]
fn invalid_fields_are_reported_with_kuma_paths() {
    let cases: &[(&str, &[&str])] = &[
        ("", &["networking.port"]),
        ("address: 0.0.0.0, port: 1", &["networking.address.address"]),
        (
            "address: 127.0.0.1, port: 9901, admin: {port: 9901}",
            &["networking.admin.port"],
        ),
        (
            "address: a, port: 1, advertisedAddress: '..', advertisedPort: 1",
            &["networking.advertisedAddress.address"],
        ),
        (
            "address: a, port: 1, advertisedAddress: b",
            &["networking.advertisedPort"],
        ),
        (
            "address: a, port: 70000, advertisedPort: 70000",
            &[
                "networking.advertisedAddress",
                "networking.port",
                "networking.advertisedPort",
            ],
        ),
    ];
    for (networking, fields) in cases {
        assert_eq!(kuma_fields(&ingress(networking)), *fields, "{networking}");
    }
    assert_eq!(
        kuma_fields("type: ZoneIngress\nname: i"),
        ["networking.port"]
    );
    let services = "\navailableServices: [{tags: {kuma.io/service: a}}, {tags: {}}]";
    let yaml = ingress("address: a, port: 1") + services;
    assert!(
        kuma_fields(&yaml)
            .iter()
            .all(|field| field == "availableService[1].tags")
    );
    assert!(!kuma_violations(&yaml).is_empty());
}

#[test]
fn missing_address_fails_only_strict_validation() {
    let yaml = ingress("port: 1");
    assert_eq!(kuma_violations(&yaml), NONE);
    assert_eq!(strict_fields(&yaml), ["networking.address"]);
}

#[test]
fn advertised_address_must_be_reachable() {
    let check = |address: &str, advertised: &str| {
        strict_fields(&ingress(&format!(
            "address: '{address}', port: 1, advertisedAddress: '{advertised}', advertisedPort: 1"
        )))
    };
    for (address, valid) in [
        ("10.0.0.1", "203.0.113.7"),
        ("10.0.0.1", "ingress.example.com"),
        ("127.0.1.1", "127.0.1.1"),
        ("fd00::1", "fd00::1"),
        ("240.10.0.7", "240.10.0.8"),
    ] {
        assert_eq!(check(address, valid), NONE, "{valid}");
    }
    for invalid in [
        "127.0.0.1",
        "::1",
        "::ffff:127.0.0.1",
        "224.0.0.1",
        "169.254.1.1",
        "fe80::1",
        "240.1.2.3",
    ] {
        assert_eq!(
            check("10.0.0.1", invalid),
            ["networking.advertisedAddress"],
            "{invalid}"
        );
    }
}
