//! Tests for loading key rings from secrets.

use torii_resource::kinds::GlobalSecret;

use super::*;

fn resource(key: &ResourceKey, data: &[u8]) -> Resource {
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: Some(data.to_vec()),
    };
    let mut resource = Resource::new::<GlobalSecret>("", "any", &spec);
    resource.key = key.clone();
    resource
}

fn key_secret(name: &str, key: &SigningKey) -> Resource {
    resource(
        &ResourceKey::of::<GlobalSecret>("", name),
        key.to_pem().unwrap().as_bytes(),
    )
}

fn is_same_key(left: &PublicKey, right: &SigningKey) -> bool {
    left.to_pem() == right.public_pem().unwrap()
}

#[test]
fn highest_serial_signs_and_all_keys_verify() {
    let old = SigningKey::generate().unwrap();
    let new = SigningKey::generate().unwrap();
    // Serial 10 is higher than 9, although its name sorts first.
    let resources = [
        key_secret("user-token-signing-key-10", &new),
        key_secret("user-token-signing-key-9", &old),
    ];
    let ring = KeyRing::from_resources(&resources);
    let (serial, key) = ring.signing_key(&TokenFamily::User).unwrap();
    assert_eq!(serial, 10);
    assert_eq!(key.to_pem().unwrap(), new.to_pem().unwrap());
    assert!(is_same_key(
        ring.public_key(&TokenFamily::User, 9).unwrap(),
        &old
    ));
    assert!(ring.problems().count() == 0);
}

#[test]
fn canonical_name_wins_for_duplicate_serial() {
    let padded = SigningKey::generate().unwrap();
    let plain = SigningKey::generate().unwrap();
    let mut resources = [
        key_secret("user-token-signing-key-0002", &padded),
        key_secret("user-token-signing-key-2", &plain),
    ];
    for _ in 0..2 {
        let ring = KeyRing::from_resources(&resources);
        assert!(is_same_key(
            ring.public_key(&TokenFamily::User, 2).unwrap(),
            &plain
        ));
        resources.reverse();
    }
}

#[test]
fn zone_verifies_with_public_key_and_cannot_sign() {
    let key = SigningKey::generate().unwrap();
    let public = TokenFamily::Zone.public_key(1).unwrap();
    let resources = [resource(&public, key.public_pem().unwrap().as_bytes())];
    let ring = KeyRing::from_resources(&resources);
    assert!(is_same_key(
        ring.public_key(&TokenFamily::Zone, 1).unwrap(),
        &key
    ));
    let error = ring
        .signing_key(&TokenFamily::Zone)
        .unwrap_err()
        .to_string();
    assert_eq!(
        error,
        "there is no signing key with KID 1. GlobalSecret of name \"zone-token-signing-key-1\" is not found. \
         If signing key was rotated, regenerate the token"
    );
}

#[test]
fn missing_mesh_key_error_matches_kuma() {
    let family = TokenFamily::Dataplane {
        mesh: "nomesh".to_owned(),
    };
    // recordings/kumactl/generate.jsonl
    assert_eq!(
        KeyRing::default()
            .signing_key(&family)
            .unwrap_err()
            .to_string(),
        "there is no signing key with KID 1. Secret of name \"dataplane-token-signing-key-nomesh-1\" in mesh \"nomesh\" \
         is not found. If signing key was rotated, regenerate the token"
    );
}

#[test]
fn invalid_secret_is_reported_and_other_keys_work() {
    let key = SigningKey::generate().unwrap();
    let invalid_key = TokenFamily::User.signing_key(2);
    let resources = [
        resource(&invalid_key, b"hush"),
        key_secret("user-token-signing-key-1", &key),
    ];
    let ring = KeyRing::from_resources(&resources);
    assert_eq!(ring.signing_key(&TokenFamily::User).unwrap().0, 1);
    let problem = ring.problems().next().unwrap().to_string();
    assert!(
        problem.contains("user-token-signing-key-2") && !problem.contains("hush"),
        "{problem}"
    );
}

#[test]
fn revocation_list_ignores_whitespace() {
    let resources = [resource(
        &TokenFamily::Zone.revocations(),
        b"one, two\n,three\n\n",
    )];
    let ring = KeyRing::from_resources(&resources);
    for id in ["one", "two", "three"] {
        assert!(ring.is_revoked(&TokenFamily::Zone, id), "{id}");
        assert!(!ring.is_revoked(&TokenFamily::User, id), "{id}");
    }
    assert!(!ring.is_revoked(&TokenFamily::Zone, ""));
}

#[test]
fn replaced_key_verifies_but_does_not_sign() {
    use crate::token::{UserClaims, issue, verify_user};

    let [imported, replaced, other] = [(); 3].map(|()| SigningKey::generate().unwrap());
    let resources = [
        key_secret("user-token-signing-key-1-replaced", &replaced),
        key_secret("user-token-signing-key-1", &imported),
    ];
    let claims = UserClaims {
        name: "jo".to_owned(),
        groups: Vec::new(),
    };
    let now = jiff::Timestamp::now();
    let lifetime = std::time::Duration::from_secs(60);
    let is_valid = |ring: &KeyRing, key, serial| {
        let token = issue(&claims, key, serial, now, lifetime).unwrap();
        verify_user(&token, ring, now).is_ok()
    };
    let ring = KeyRing::from_resources(&resources);
    assert!(is_valid(&ring, &imported, 1) && is_valid(&ring, &replaced, 1));
    assert!(!is_valid(&ring, &other, 1) && !is_valid(&ring, &replaced, 0));
    let (_, signing) = ring.signing_key(&TokenFamily::User).unwrap();
    assert_eq!(signing.to_pem().unwrap(), imported.to_pem().unwrap());
    let after_deletion = KeyRing::from_resources(&resources[1..]);
    assert!(!is_valid(&after_deletion, &replaced, 1));
}
