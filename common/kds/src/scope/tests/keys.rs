//! Tests for syncing signing keys and revocation lists to zones.

use prost::Message as _;
use torii_proto::kuma::system::v1alpha1::Secret;

use super::{KUMA, LEGACY_KUMA, TORII, body, resource, to_zone};
use crate::scope::Variant;

#[test]
fn torii_zone_gets_public_mesh_key_and_kuma_zone_gets_private_key() {
    let key = resource("Secret", "m", "dataplane-token-signing-key-m-2", &[]);
    let sent = |variant| {
        let scope = to_zone(variant);
        let entry = scope.entry(&key).unwrap();
        assert_eq!(scope.key(&key), Some(entry.key.clone()));
        let spec = body(&entry).spec.unwrap().value;
        let data = Secret::decode(spec.as_slice()).unwrap().data.unwrap();
        (entry.key.name.to_string(), String::from_utf8(data).unwrap())
    };
    let public = ("dataplane-token-signing-public-key-m-2", "public");
    let private = ("dataplane-token-signing-key-m-2", "private");
    for (variant, (name, data)) in [
        (Variant::Torii, public),
        (Variant::ToriiWithKeys, private),
        (Variant::Hashed, private),
        (Variant::Plain, private),
    ] {
        assert_eq!(
            sent(variant),
            (name.to_owned(), data.to_owned()),
            "{variant:?}"
        );
    }
}

/// A key signs regardless of its name's suffix, and a copied mesh also contains the keys of the
/// original mesh.
#[test]
fn key_with_unusual_name_is_sent_as_public_key_or_omitted() {
    for (name, expected) in [
        ("dataplane-token-signing-key-m", Some("-m")),
        ("dataplane-token-signing-key-m-old", Some("-m-old")),
        ("dataplane-token-signing-key-m-2-old", Some("-m-2-old")),
        ("dataplane-token-signing-key-m-", Some("-m-")),
        ("dataplane-token-signing-key-n-2", None),
        ("dataplane-token-signing-key-mm-2", None),
        ("dataplane-token-signing-key", None),
    ] {
        let key = resource("Secret", "m", name, &[]);
        let sent = TORII.entry(&key).map(|entry| {
            let spec = body(&entry).spec.unwrap().value;
            let data = Secret::decode(spec.as_slice()).unwrap().data.unwrap();
            (entry.key.name.to_string(), String::from_utf8(data).unwrap())
        });
        let expected = expected.map(|suffix| {
            let name = format!("dataplane-token-signing-public-key{suffix}");
            (name, "public".to_owned())
        });
        assert_eq!(sent, expected, "{name}");
    }
}

#[test]
fn zone_token_revocations_are_sent_to_all_variants() {
    let revoked = resource("GlobalSecret", "", "zone-token-revocations", &[]);
    for scope in [TORII, KUMA, LEGACY_KUMA] {
        let sent = scope.entry(&revoked).unwrap();
        assert_eq!(&*sent.key.name, revoked.key.name.as_str());
    }
}

#[test]
fn only_torii_zones_get_public_user_token_key_and_revocations() {
    for (name, sent_as, data) in [
        (
            "user-token-signing-key-2",
            "global-user-token-signing-public-key-2",
            "public",
        ),
        (
            "user-token-signing-key-1-replaced",
            "global-user-token-signing-public-key-1-replaced",
            "public",
        ),
        (
            "user-token-revocations",
            "global-user-token-revocations",
            "private",
        ),
    ] {
        let secret = resource("GlobalSecret", "", name, &[]);
        let entry = TORII.entry(&secret).unwrap();
        let spec = body(&entry).spec.unwrap().value;
        let sent = Secret::decode(spec.as_slice()).unwrap().data.unwrap();
        assert_eq!((&*entry.key.name, &*sent), (sent_as, data.as_bytes()));
        for scope in [KUMA, LEGACY_KUMA] {
            assert_eq!(scope.entry(&secret), None, "{name}");
        }
    }
}

#[test]
fn private_zone_token_key_is_never_sent() {
    let mut key = resource("GlobalSecret", "", "zone-token-signing-key-3", &[]);
    for scope in [TORII, KUMA, LEGACY_KUMA] {
        let entry = scope.entry(&key).unwrap();
        let spec = body(&entry).spec.unwrap();
        assert_eq!(
            spec.type_url,
            "type.googleapis.com/kuma.system.v1alpha1.Secret"
        );
        assert_eq!(
            Secret::decode(spec.value.as_slice())
                .unwrap()
                .data
                .as_deref(),
            Some(&b"public"[..])
        );
    }
    key.spec = Secret { data: None }.encode_to_vec().into();
    assert_eq!(
        TORII.entry(&key),
        None,
        "a key that cannot be converted must not be sent"
    );
}

#[test]
fn older_kuma_zones_do_not_get_unsupported_policies() {
    let kuma_2_8 = to_zone(Variant::HashedTargeted);
    let policy = |kind: &str, spec: &'static str| {
        let mut policy = resource(kind, "default", "p", &[]);
        policy.spec = spec.as_bytes().into();
        policy
    };
    let hostnames = r#"{"template":"t","selector":{"meshMultiZoneService":{}}}"#;
    for resource in [
        policy("MeshTimeout", r#"{"to":[]}"#),
        policy("HostnameGenerator", hostnames),
    ] {
        assert!(KUMA.entry(&resource).is_some(), "{resource:?}");
        assert!(kuma_2_8.entry(&resource).is_none(), "{resource:?}");
        assert!(LEGACY_KUMA.entry(&resource).is_none(), "{resource:?}");
    }
    let with_target_ref = policy("MeshTimeout", r#"{"targetRef":{"kind":"Mesh"}}"#);
    let hashed = KUMA.entry(&with_target_ref).unwrap();
    assert_eq!(kuma_2_8.entry(&with_target_ref).unwrap().key, hashed.key);
}
