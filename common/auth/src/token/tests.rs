//! Tests for issuing and verifying tokens.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::EncodingKey;
use proptest::prelude::{any, proptest};
use serde_json::json;

use torii_resource::Resource;
use torii_resource::kinds::GlobalSecret;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

static KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap());
static OTHER_KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::OTHER_RSA_KEY).unwrap());

fn now() -> Timestamp {
    "2026-11-24T16:34:16Z".parse().unwrap()
}

fn default_mesh() -> TokenFamily {
    TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    }
}

fn secret(key: torii_resource::ResourceKey, data: Vec<u8>) -> Resource {
    let spec = torii_proto::kuma::system::v1alpha1::Secret { data: Some(data) };
    let mut resource = Resource::new::<GlobalSecret>("", "any", &spec);
    resource.key = key;
    resource
}

fn ring_with_revocations(revoked: &str) -> KeyRing {
    let pem = KEY.to_pem().unwrap().into_bytes();
    let mut resources = Vec::new();
    for family in [TokenFamily::User, TokenFamily::Zone, default_mesh()] {
        resources.push(secret(family.signing_key(1), pem.clone()));
        resources.push(secret(family.revocations(), revoked.as_bytes().to_vec()));
    }
    KeyRing::from_resources(&resources)
}

fn ring() -> KeyRing {
    ring_with_revocations("")
}

fn zone_token() -> String {
    ring()
        .issue(&ZoneClaims::control_plane("east"), now(), HOUR)
        .unwrap()
}

fn decode_segment(token: &str, index: usize) -> Value {
    let text = token.split('.').nth(index).unwrap();
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(text).unwrap()).unwrap()
}

fn sign_jwt(header: &Header, claims: &Value, key: &EncodingKey) -> String {
    jsonwebtoken::encode(header, claims, key).unwrap()
}

fn header() -> Header {
    let mut header = Header::new(Algorithm::RS256);
    header.kid = Some("1".to_owned());
    header
}

fn zone_claims() -> Value {
    json!({ "Zone": "east", "Scope": ["cp"], "jti": "an-id", "exp": now().as_second() + 60 })
}

/// Asserts that verification fails and that the error does not leak the token.
fn expect_rejected(token: &str, ring: &KeyRing, now: Timestamp) -> TokenError {
    let error = verify_zone(token, ring, now).unwrap_err();
    for part in token.split('.').filter(|part| part.len() > 3) {
        assert!(!error.to_string().contains(part), "{error}");
    }
    assert!(!error.is_forbidden());
    error
}

#[test]
fn token_is_valid_until_expiry() {
    let ring = ring();
    let token = zone_token();
    let claims = verify_zone(&token, &ring, now()).unwrap();
    assert_eq!(claims, ZoneClaims::control_plane("east"));
    assert_eq!(claims.check("east", ZoneScope::ControlPlane), Ok(()));
    // Some clock skew is tolerated.
    assert!(verify_zone(&token, &ring, now() - CLOCK_SKEW_ALLOWANCE).is_ok());
    assert!(matches!(
        expect_rejected(&token, &ring, now() - 2 * CLOCK_SKEW_ALLOWANCE),
        TokenError::NotYetValid { .. }
    ));
    assert!(verify_zone(&token, &ring, now() + HOUR - Duration::from_secs(1)).is_ok());
    let error = expect_rejected(&token, &ring, now() + HOUR);
    assert_eq!(
        error.to_string(),
        "zone token expired at 2026-11-24T17:34:16Z: generate a new one with `torii generate zone-token`"
    );
}

#[test]
fn missing_or_malformed_token_is_rejected() {
    let ring = ring();
    assert_eq!(
        expect_rejected("", &ring, now()),
        TokenError::Missing {
            kind: TokenKind::Zone
        }
    );
    let long = "a".repeat(MAX_TOKEN_BYTES + 1);
    for token in ["abc", "a.b.c", "..", "e30.e30.", &long] {
        assert!(
            matches!(
                expect_rejected(token, &ring, now()),
                TokenError::Malformed { .. }
            ),
            "{token:.20}"
        );
    }
}

#[test]
fn token_signed_with_other_key_is_rejected() {
    let ring = ring();
    let claims = ZoneClaims::control_plane("east");
    let forged = issue(&claims, &OTHER_KEY, 1, now(), HOUR).unwrap();
    assert!(matches!(
        expect_rejected(&forged, &ring, now()),
        TokenError::BadSignature { .. }
    ));
    let unknown = issue(&claims, &KEY, 2, now(), HOUR).unwrap();
    let error = expect_rejected(&unknown, &ring, now()).to_string();
    assert!(error.contains("zone-token-signing-key-2"), "{error}");
}

#[test]
fn modified_claims_invalidate_signature() {
    let token = zone_token();
    let mut parts: Vec<_> = token.split('.').map(str::to_owned).collect();
    let mut claims = decode_segment(&token, 1);
    claims["Zone"] = json!("west");
    parts[1] = BASE64_URL_SAFE_NO_PAD.encode(claims.to_string());
    assert!(matches!(
        expect_rejected(&parts.join("."), &ring(), now()),
        TokenError::BadSignature { .. }
    ));
}

#[test]
fn only_rs256_is_accepted() {
    let ring = ring();
    let claims = zone_claims();
    let encode = |value: &Value| BASE64_URL_SAFE_NO_PAD.encode(value.to_string());
    for alg in ["none", "None", "NONE"] {
        let unsigned = format!(
            "{}.{}.",
            encode(&json!({ "alg": alg, "typ": "JWT", "kid": "1" })),
            encode(&claims)
        );
        assert!(matches!(
            expect_rejected(&unsigned, &ring, now()),
            TokenError::Malformed { .. }
        ));
    }
    // Algorithm confusion: HS256 with the public key as the shared secret.
    let mut header = Header::new(Algorithm::HS256);
    header.kid = Some("1".to_owned());
    let public = KEY.public_pem().unwrap();
    let confused = sign_jwt(
        &header,
        &claims,
        &EncodingKey::from_secret(public.as_bytes()).unwrap(),
    );
    assert!(matches!(
        expect_rejected(&confused, &ring, now()),
        TokenError::Malformed { .. }
    ));
    let mut header = Header::new(Algorithm::RS512);
    header.kid = Some("1".to_owned());
    let other = sign_jwt(&header, &claims, KEY.encoding_key());
    assert!(matches!(
        expect_rejected(&other, &ring, now()),
        TokenError::Malformed { .. }
    ));
}

#[test]
fn kid_expiry_and_id_are_required() {
    let ring = ring();
    assert!(
        verify_zone(
            &sign_jwt(&header(), &zone_claims(), KEY.encoding_key()),
            &ring,
            now()
        )
        .is_ok()
    );
    let no_kid = sign_jwt(
        &Header::new(Algorithm::RS256),
        &zone_claims(),
        KEY.encoding_key(),
    );
    assert!(matches!(
        expect_rejected(&no_kid, &ring, now()),
        TokenError::Malformed { .. }
    ));
    for claim in ["exp", "jti"] {
        let mut claims = zone_claims();
        claims.as_object_mut().unwrap().remove(claim);
        let token = sign_jwt(&header(), &claims, KEY.encoding_key());
        let error = expect_rejected(&token, &ring, now()).to_string();
        assert!(error.contains(claim), "{error}");
    }
    for (claim, value) in [
        ("Zone", json!(7)),
        ("Scope", json!("cp")),
        ("exp", json!("soon")),
        ("nbf", json!("now")),
    ] {
        let mut claims = zone_claims();
        claims[claim] = value;
        let token = sign_jwt(&header(), &claims, KEY.encoding_key());
        assert!(
            matches!(
                expect_rejected(&token, &ring, now()),
                TokenError::Malformed { .. }
            ),
            "{claim}"
        );
    }
}

#[test]
fn claim_names_are_case_insensitive_and_null_is_empty() {
    let claims = json!({ "zone": "east", "SCOPE": null, "JTI": "an-id", "Exp": now().as_second() + 60, "nbf": null });
    let token = sign_jwt(&header(), &claims, KEY.encoding_key());
    let claims = verify_zone(&token, &ring(), now()).unwrap();
    assert_eq!((claims.zone.as_str(), claims.scope.len()), ("east", 0));
}

#[test]
fn revoked_token_is_rejected() {
    let token = zone_token();
    let id = decode_segment(&token, 1)["jti"]
        .as_str()
        .unwrap()
        .to_owned();
    let error =
        verify_zone(&token, &ring_with_revocations(&format!("x,{id}\n")), now()).unwrap_err();
    assert_eq!(
        error,
        TokenError::Revoked {
            kind: TokenKind::Zone,
            id
        }
    );
}

#[test]
fn token_is_rejected_by_other_families() {
    // The families share a serial but not a key, so verification fails and the error names the kind
    // of token that was presented.
    let pem = OTHER_KEY.to_pem().unwrap().into_bytes();
    let mut resources = vec![secret(TokenFamily::User.signing_key(1), pem)];
    resources.push(secret(
        TokenFamily::Zone.signing_key(1),
        KEY.to_pem().unwrap().into_bytes(),
    ));
    let ring = KeyRing::from_resources(&resources);
    let user = ring.issue(&UserClaims::admin(), now(), HOUR).unwrap();
    assert!(
        verify_user(&user, &ring, now())
            .unwrap()
            .identity()
            .is_in_admin_group()
    );
    assert!(matches!(
        verify_zone(&user, &ring, now()),
        Err(TokenError::WrongKind {
            found: TokenKind::User,
            ..
        })
    ));
    assert!(matches!(
        verify_dataplane(&user, "default", &ring, now()),
        Err(TokenError::WrongKind {
            found: TokenKind::User,
            ..
        })
    ));
}

#[test]
fn dataplane_token_is_verified_with_mesh_key() {
    let ring = ring();
    let claims = DataplaneClaims {
        name: "gw-east".to_owned(),
        mesh: "default".to_owned(),
        ..DataplaneClaims::default()
    };
    let token = ring.issue(&claims, now(), HOUR).unwrap();
    assert_eq!(
        verify_dataplane(&token, "default", &ring, now()),
        Ok(claims)
    );
    assert!(matches!(
        verify_dataplane(&token, "other", &ring, now()),
        Err(TokenError::UnknownKey { .. })
    ));
}

#[test]
fn bearer_token_is_extracted_from_headers() {
    assert_eq!(bearer("Bearer abc"), Some("abc"));
    assert_eq!(bearer("bearer abc"), None);
    assert_eq!(bearer("Basic abc"), None);
    for value in ["abc", "Bearer abc", "bearer abc", " abc\n"] {
        assert_eq!(bearer_or_raw(value), "abc");
    }
}

#[test]
#[ignore = "needs Kuma recordings"]
fn issued_tokens_match_kuma_layout() {
    let shared = torii_testing::shared();
    let text = std::fs::read_to_string(shared.join("recordings/kumactl/generate.jsonl")).unwrap();
    let mut compared = BTreeSet::new();
    for line in text.lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        let (Some(token), Some(subcommand)) =
            (record["stdout"].as_str(), record["argv"][2].as_str())
        else {
            continue;
        };
        if !token.starts_with("eyJ") {
            continue;
        }
        let kuma_claims = decode_segment(token, 1);
        let start = Timestamp::from_second(kuma_claims["nbf"].as_i64().unwrap()).unwrap()
            + CLOCK_SKEW_ALLOWANCE;
        let valid_for = kuma_claims["exp"].as_i64().unwrap() - start.as_second();
        let valid_for = Duration::from_secs(u64::try_from(valid_for).unwrap());
        let lowercase_claims = |claims: &Value| {
            let claims = claims.as_object().unwrap().iter();
            Value::Object(
                claims
                    .map(|(name, value)| (name.to_lowercase(), value.clone()))
                    .collect(),
            )
        };
        let issued = match subcommand {
            "user-token" => issue(
                &UserClaims::from_claims(lowercase_claims(&kuma_claims)).unwrap(),
                &KEY,
                1,
                start,
                valid_for,
            ),
            "zone-token" => issue(
                &ZoneClaims::from_claims(lowercase_claims(&kuma_claims)).unwrap(),
                &KEY,
                1,
                start,
                valid_for,
            ),
            _ => issue(
                &DataplaneClaims::from_claims(lowercase_claims(&kuma_claims)).unwrap(),
                &KEY,
                1,
                start,
                valid_for,
            ),
        }
        .unwrap();
        let mut expected = decode_segment(token, 0);
        if record["note"] == "offline" {
            expected["kid"] = json!("1");
        }
        assert_eq!(decode_segment(&issued, 0), expected);
        let mut issued = decode_segment(&issued, 1);
        let mut kuma_claims = kuma_claims;
        assert_eq!(
            issued["jti"].as_str().unwrap().len(),
            kuma_claims["jti"].as_str().unwrap().len()
        );
        issued["jti"] = Value::Null;
        kuma_claims["jti"] = Value::Null;
        assert_eq!(issued, kuma_claims);
        compared.insert(subcommand.to_owned());
    }
    assert_eq!(compared.len(), 3, "{compared:?}");
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic_verification(bytes in any::<Vec<u8>>()) {
        let text = String::from_utf8_lossy(&bytes);
        let _ = verify_zone(&text, &ring(), now());
        let encoded = BASE64_URL_SAFE_NO_PAD.encode(&bytes);
        let head = BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"RS256","kid":"1"}"#);
        let _ = verify_zone(&format!("{encoded}.{encoded}.{encoded}"), &ring(), now());
        let _ = verify_user(&format!("{head}.{encoded}.{encoded}"), &ring(), now());
        let _ = bearer_or_raw(&text);
    }

    #[test]
    fn arbitrary_signed_claims_never_panic_verification(exp in any::<f64>(), nbf in any::<f64>(), name in any::<String>()) {
        let claims = json!({ "Name": name, "exp": exp, "nbf": nbf, "jti": name });
        let token = sign_jwt(&header(), &claims, KEY.encoding_key());
        let _ = verify_dataplane(&token, "default", &ring(), now());
    }
}

#[test]
fn join_and_user_tokens_are_not_interchangeable() {
    let ring = ring();
    let claims = NodeClaims {
        node: "c".to_owned(),
        address: "10.0.0.3".parse().unwrap(),
        ca: "PEM".to_owned(),
    };
    let token = ring.issue(&claims, now(), HOUR).unwrap();
    assert_eq!(verify_node(&token, &ring, now()), Ok(claims.clone()));
    assert_eq!(read_node(&format!("{token}\n")), Ok(claims));
    let revoked = ring_with_revocations(&id(&token).unwrap());
    let result = verify_node(&token, &revoked, now());
    assert!(
        matches!(result, Err(TokenError::Revoked { .. })),
        "{result:?}"
    );
    assert_eq!(verify_user(&token, &ring, now()).unwrap().name, "");
    let user = ring.issue(&UserClaims::admin(), now(), HOUR).unwrap();
    assert!(verify_node(&user, &ring, now()).is_err());
    assert!(read_node(&user).is_err() && read_node("x").is_err());
}
