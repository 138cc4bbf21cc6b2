//! Keys and lists of revoked tokens on their way to zones.

use prost::Message as _;
use torii_proto::kuma::system::v1alpha1::Secret;

use super::{KUMA, OLD, TORII, body, resource, to_zone};
use crate::scope::Variant;

#[test]
fn a_torii_zone_gets_the_public_key_of_a_mesh_and_kumas_the_one_that_they_can_use() {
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

/// Keys with odd names: each signs whatever stands at the end of it, and a mesh that was copied has those of the other one too.
#[test]
fn a_key_with_an_odd_name_leaves_as_a_public_one_or_not_at_all() {
    for (name, wanted) in [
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
        let wanted = wanted.map(|end| {
            let name = format!("dataplane-token-signing-public-key{end}");
            (name, "public".to_owned())
        });
        assert_eq!(sent, wanted, "{name}");
    }
}

#[test]
fn every_zone_knows_which_zone_tokens_are_revoked() {
    let revoked = resource("GlobalSecret", "", "zone-token-revocations", &[]);
    for scope in [TORII, KUMA, OLD] {
        let sent = scope.entry(&revoked).unwrap();
        assert_eq!(&*sent.key.name, revoked.key.name.as_str());
    }
}

#[test]
fn private_zone_keys_leave_as_public_ones_or_not_at_all() {
    let mut key = resource("GlobalSecret", "", "zone-token-signing-key-3", &[]);
    for scope in [TORII, KUMA, OLD] {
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
        "a key that cannot be converted stays"
    );
}

#[test]
fn zones_of_early_kuma_get_no_newer_policy_that_they_cannot_read() {
    let early = to_zone(Variant::HashedTargeted);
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
        assert!(early.entry(&resource).is_none(), "{resource:?}");
        assert!(OLD.entry(&resource).is_none(), "{resource:?}");
    }
    let aimed = policy("MeshTimeout", r#"{"targetRef":{"kind":"Mesh"}}"#);
    let hashed = KUMA.entry(&aimed).unwrap();
    assert_eq!(early.entry(&aimed).unwrap().key, hashed.key);
}
