use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use prost::Message as _;
use tonic::Code;
use tonic::metadata::MetadataMap;

use torii_auth::KeyRing;
use torii_auth::keys::{SigningKey, TokenFamily};
use torii_auth::token::{ZoneClaims, issue};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::{Resource, Stamp};

use super::{AuthenticatedZone, ZoneAllowlist, authenticate_zone};

static KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap());
static OTHER_KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::OTHER_RSA_KEY).unwrap());

pub(super) fn now() -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap()
}

pub(super) fn key_ring() -> KeyRing {
    let secret = Secret {
        data: Some(KEY.to_pem().unwrap().into_bytes()),
    };
    KeyRing::from_resources([&Resource {
        key: TokenFamily::Zone.signing_key(1),
        labels: [].into(),
        spec: secret.encode_to_vec().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }])
}

fn token(key: &SigningKey, zone: &str, scope: &str, valid: Duration) -> String {
    let claims = ZoneClaims {
        zone: zone.to_owned(),
        scope: vec![scope.to_owned()],
    };
    issue(&claims, key, 1, now(), valid).unwrap()
}

const HOUR: Duration = Duration::from_secs(3600);

pub(super) fn allowlist() -> ZoneAllowlist {
    ZoneAllowlist::parse(&["kuma-zone".to_owned()]).unwrap()
}

fn authenticate(
    zone: Option<&str>,
    authorization: &[&str],
    elapsed: Duration,
) -> Result<AuthenticatedZone, Code> {
    let mut metadata = MetadataMap::new();
    if let Some(zone) = zone {
        metadata.insert("client-id", zone.parse().unwrap());
    }
    for value in authorization {
        metadata.append("authorization", value.parse().unwrap());
    }
    let from = Some([127, 0, 0, 1].into());
    authenticate_zone(&metadata, from, &allowlist(), &key_ring(), now() + elapsed)
        .map_err(|rejection| rejection.status().code())
}

/// kds §3.4, §11.3 G6.
#[test]
fn zone_token_validation_matrix() {
    let valid_token = token(&KEY, "east", "cp", HOUR);
    let raw = valid_token.as_str();
    let bearer = format!("Bearer {valid_token}");
    let lower = format!("bearer {valid_token}");
    let forged = token(&OTHER_KEY, "east", "cp", HOUR);
    let west = token(&KEY, "west", "cp", HOUR);
    let ingress = token(&KEY, "east", "ingress", HOUR);
    let none = Duration::ZERO;
    type Row<'a> = (
        &'a str,
        Option<&'a str>,
        &'a [&'a str],
        Duration,
        Option<Code>,
    );
    let rows: [Row<'_>; 11] = [
        ("raw", Some("east"), &[raw], none, None),
        ("bearer", Some("east"), &[&bearer], none, None),
        ("lower-case bearer", Some("east"), &[&lower], none, None),
        (
            "no client-id",
            None,
            &[raw],
            none,
            Some(Code::InvalidArgument),
        ),
        (
            "no token",
            Some("east"),
            &[],
            none,
            Some(Code::Unauthenticated),
        ),
        (
            "two values",
            Some("east"),
            &[raw, raw],
            none,
            Some(Code::Unauthenticated),
        ),
        (
            "another key",
            Some("east"),
            &[&forged],
            none,
            Some(Code::Unauthenticated),
        ),
        (
            "expired",
            Some("east"),
            &[raw],
            2 * HOUR,
            Some(Code::Unauthenticated),
        ),
        (
            "another zone",
            Some("east"),
            &[&west],
            none,
            Some(Code::PermissionDenied),
        ),
        (
            "another scope",
            Some("east"),
            &[&ingress],
            none,
            Some(Code::PermissionDenied),
        ),
        (
            "garbage",
            Some("east"),
            &["x.y.z"],
            none,
            Some(Code::Unauthenticated),
        ),
    ];
    for (case, zone, authorization, elapsed, expected) in rows {
        assert_eq!(
            authenticate(zone, authorization, elapsed).err(),
            expected,
            "{case}"
        );
    }
}

#[test]
fn allowlisted_zone_connects_without_token_as_unauthenticated() {
    assert!(
        !authenticate(Some("kuma-zone"), &[], Duration::ZERO)
            .unwrap()
            .has_token()
    );
}

#[test]
fn allowlisted_zone_with_invalid_token_is_rejected() {
    assert_eq!(
        authenticate(Some("kuma-zone"), &["x"], Duration::ZERO).err(),
        Some(Code::Unauthenticated)
    );
}

#[test]
fn error_for_invalid_token_does_not_depend_on_zone_name() {
    let forged = token(&OTHER_KEY, "east", "cp", HOUR);
    let error_message = |zone: &str, authorization: Option<&str>| {
        let mut metadata = MetadataMap::new();
        metadata.insert("client-id", zone.parse().unwrap());
        if let Some(value) = authorization {
            metadata.insert("authorization", value.parse().unwrap());
        }
        let rejection = authenticate_zone(
            &metadata,
            None,
            &ZoneAllowlist::default(),
            &key_ring(),
            now(),
        )
        .unwrap_err();
        rejection.status().message().to_owned()
    };
    for authorization in [None, Some("x"), Some(&*forged)] {
        let expected = error_message("east", authorization);
        assert!(!expected.contains("east"));
        assert_eq!(error_message("nowhere", authorization), expected);
    }
}
