//! Tests for key encodings and secret names.

use rsa::pkcs8::{EncodePrivateKey as _, EncodePublicKey as _};

use super::*;

fn dataplane(mesh: &str) -> TokenFamily {
    TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    }
}

#[test]
fn key_round_trips_through_all_encodings() {
    let key = SigningKey::generate().unwrap();
    let pem = key.to_pem().unwrap();
    assert!(pem.starts_with("-----BEGIN RSA PRIVATE KEY-----\n"));
    let private = rsa::PrivateKey::from_pkcs1_pem(&pem).unwrap();
    let pkcs_8 = private.to_pkcs8_pem(LineEnding::LF).unwrap();
    let der = private.to_pkcs1_der().unwrap();
    for encoded in [
        pem.as_bytes(),
        format!("\n{pem}\n\n").as_bytes(),
        pkcs_8.as_bytes(),
        der.as_bytes(),
    ] {
        assert_eq!(
            SigningKey::from_bytes(encoded).unwrap().to_pem().unwrap(),
            pem
        );
    }
    let public = key.public_pem().unwrap();
    assert!(public.starts_with("-----BEGIN RSA PUBLIC KEY-----\n"));
    let spki = private
        .to_public_key()
        .to_public_key_pem(LineEnding::LF)
        .unwrap();
    for encoded in [public.as_bytes(), spki.as_bytes()] {
        assert_eq!(PublicKey::from_bytes(encoded).unwrap().to_pem(), public);
    }
    assert_eq!(
        format!("{key:?} {:?}", key.public().unwrap()),
        "SigningKey(…) PublicKey(…)"
    );
}

#[test]
fn stored_ed25519_key_verifies_only_its_own_signatures() {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    let stored = SigningKey::generate_ed25519().unwrap().to_pem().unwrap();
    let key = SigningKey::from_bytes(stored.as_bytes()).unwrap();
    let header = jsonwebtoken::Header::new(key.algorithm());
    let token = jsonwebtoken::encode(&header, &serde_json::json!({}), key.encoding_key()).unwrap();
    let (message, encoded) = token.rsplit_once('.').unwrap();
    let signature = URL_SAFE_NO_PAD.decode(encoded).unwrap();

    let public = PublicKey::from_bytes(key.public_pem().unwrap().as_bytes()).unwrap();
    assert!(public.verifies(Algorithm::EdDSA, message.as_bytes(), &signature));
    assert!(!public.verifies(Algorithm::EdDSA, b"other", &signature));
    assert!(!public.verifies(Algorithm::RS256, message.as_bytes(), &signature));
    let other = SigningKey::generate_ed25519().unwrap().public().unwrap();
    assert!(!other.verifies(Algorithm::EdDSA, message.as_bytes(), &signature));
    assert!(!other.is_same_key(&public));
}

#[test]
fn malformed_key_error_does_not_leak_input() {
    for bytes in [
        &b""[..],
        b"secret",
        b"-----BEGIN RSA PRIVATE KEY-----\nc2VjcmV0\n-----END RSA PRIVATE KEY-----",
    ] {
        let error = SigningKey::from_bytes(bytes).unwrap_err().to_string();
        assert!(
            !error.contains("secret") && !error.contains("c2Vj"),
            "{error}"
        );
        assert!(PublicKey::from_bytes(bytes).is_err());
    }
}

#[test]
fn short_key_is_rejected() {
    let short = rsa::PrivateKey::new(&mut SysRng, 1024).unwrap();
    let pem = short.to_pkcs1_pem(LineEnding::LF).unwrap();
    assert!(matches!(
        SigningKey::from_bytes(pem.as_bytes()),
        Err(KeyError::TooShort(1024))
    ));
}

#[test]
fn secret_names_match_kuma() {
    assert_eq!(
        TokenFamily::User.signing_key(1).to_string(),
        "GlobalSecret user-token-signing-key-1"
    );
    assert_eq!(
        TokenFamily::Zone.signing_key(2).to_string(),
        "GlobalSecret zone-token-signing-key-2"
    );
    assert_eq!(
        TokenFamily::Zone.public_key(2).unwrap().to_string(),
        "GlobalSecret zone-token-signing-public-key-2"
    );
    assert_eq!(
        dataplane("default").signing_key(1).to_string(),
        "Secret default/dataplane-token-signing-key-default-1"
    );
    assert_eq!(
        dataplane("default").public_key(1).unwrap().to_string(),
        "Secret default/dataplane-token-signing-public-key-default-1"
    );
    assert_eq!(
        TokenFamily::User.revocations().to_string(),
        "GlobalSecret user-token-revocations"
    );
    assert_eq!(
        dataplane("demo").revocations().to_string(),
        "Secret demo/dataplane-token-revocations-demo"
    );
    assert_eq!(TokenFamily::User.public_key(1), None);
}

#[test]
fn resource_name_determines_family_role_and_serial() {
    let global = |name| TokenFamily::from_resource_key(&ResourceKey::of::<GlobalSecret>("", name));
    let secret = |name| TokenFamily::from_resource_key(&ResourceKey::of::<Secret>("default", name));
    assert_eq!(
        global("user-token-signing-key-0002"),
        Some((TokenFamily::User, KeySecretRole::Signing(2)))
    );
    assert_eq!(
        global("zone-token-signing-key"),
        Some((TokenFamily::Zone, KeySecretRole::Signing(0)))
    );
    assert_eq!(
        global("zone-token-signing-key-new"),
        Some((TokenFamily::Zone, KeySecretRole::Signing(0)))
    );
    assert_eq!(
        global("zone-token-signing-public-key-3"),
        Some((TokenFamily::Zone, KeySecretRole::Public(3)))
    );
    assert_eq!(
        global("zone-token-revocations"),
        Some((TokenFamily::Zone, KeySecretRole::Revocations))
    );
    assert_eq!(
        secret("dataplane-token-signing-key-default-1"),
        Some((dataplane("default"), KeySecretRole::Signing(1)))
    );
    for name in [
        "admin-user-token",
        "zone-token-signing-keys",
        "envoy-admin-ca",
        "dataplane-token-signing-key-default-1",
    ] {
        assert_eq!(global(name), None, "{name}");
    }
    for name in [
        "dataplane-token-signing-key-other-1",
        "user-token-signing-key-1",
        "dataplane-token-signing-key-default2-1",
    ] {
        assert_eq!(secret(name), None, "{name}");
    }
    assert_eq!(
        TokenFamily::from_resource_key(&ResourceKey::new("Mesh", "", "user-token-signing-key-1")),
        None
    );
}
