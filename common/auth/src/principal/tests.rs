use std::sync::LazyLock;
use std::time::Duration;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::kinds::GlobalSecret;
use torii_resource::{CompactMap, Resource};

use super::*;
use crate::keys::SigningKey;
use crate::token::DataplaneClaims;

const HOUR: Duration = Duration::from_secs(3600);

static KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap());
static OTHER_KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::OTHER_RSA_KEY).unwrap());

fn now() -> Timestamp {
    "2026-11-24T16:34:16Z".parse().unwrap()
}

fn mesh(name: &str) -> TokenFamily {
    TokenFamily::Dataplane {
        mesh: name.to_owned(),
    }
}

/// Returns a key ring with these keys, all with serial 1, and the same revocation list for every
/// family.
fn ring(keys: &[(TokenFamily, &SigningKey)], revoked: &str) -> KeyRing {
    let secret = |key, data| {
        let spec = torii_proto::kuma::system::v1alpha1::Secret { data: Some(data) };
        let mut resource = Resource::new::<GlobalSecret>("", "any", &spec);
        resource.key = key;
        resource
    };
    let resources: Vec<_> = keys
        .iter()
        .flat_map(|(family, key)| {
            [
                secret(family.signing_key(1), key.to_pem().unwrap().into_bytes()),
                secret(family.revocations(), revoked.as_bytes().to_vec()),
            ]
        })
        .collect();
    KeyRing::from_resources(&resources)
}

fn user_ring(key: &SigningKey, revoked: &str) -> KeyRing {
    ring(&[(TokenFamily::User, key)], revoked)
}

#[test]
fn revalidation_fails_after_expiry_revocation_or_key_change() {
    let valid_ring = user_ring(&KEY, "");
    let token = valid_ring.issue(&UserClaims::admin(), now(), HOUR).unwrap();
    let principal = Principal::user(&token, &valid_ring, now()).unwrap();
    assert!(principal.identity().is_in_admin_group());
    assert_eq!(principal.expires(), Some(now() + HOUR));
    let id = token::id(&token).unwrap();
    for (case, ring, at, expected) in [
        ("unchanged", valid_ring.clone(), now(), None),
        ("other token revoked", user_ring(&KEY, "x"), now(), None),
        ("expired", valid_ring, now() + HOUR, Some("expired token")),
        (
            "revoked",
            user_ring(&KEY, &id),
            now(),
            Some("revoked token"),
        ),
        (
            "key deleted",
            KeyRing::default(),
            now(),
            Some("unknown key"),
        ),
        (
            "key replaced",
            user_ring(&OTHER_KEY, ""),
            now(),
            Some("unknown key"),
        ),
    ] {
        let reason = principal
            .revalidate(&ring, at)
            .err()
            .map(|error| error.reason());
        assert_eq!(reason, expected, "{case}");
    }
}

#[test]
fn dataplane_token_is_verified_before_proxy_lookup() {
    let ring = ring(&[(mesh("a"), &KEY), (mesh("b"), &OTHER_KEY)], "");
    let claims = |mesh: &str| DataplaneClaims {
        mesh: mesh.to_owned(),
        name: "gw".to_owned(),
        ..DataplaneClaims::default()
    };
    let token = |mesh: &str, key| token::issue(&claims(mesh), key, 1, now(), HOUR).unwrap();
    let verify = |token: &str| DataplaneToken::verify(token, &ring, now());
    assert_eq!(verify(&token("a", &KEY)).unwrap().mesh(), "a");
    assert_eq!(
        verify(&token("", &OTHER_KEY)).unwrap().mesh(),
        "b",
        "the signing key identifies the mesh"
    );
    let message = |token: &str| verify(token).unwrap_err().client_message();
    assert_eq!(
        message(&token("a", &OTHER_KEY)),
        message(&token("nowhere", &KEY)),
        "the message must not reveal which meshes exist"
    );
    assert!(message(&token("a", &OTHER_KEY)).contains("issued by another control plane"));
    let verified = verify(&token("a", &KEY)).unwrap();
    let authenticate = |mesh, name| {
        verified.authenticate(mesh, name, &CompactMap::default(), &Dataplane::default())
    };
    assert!(authenticate("a", "gw").is_ok());
    assert_eq!(
        authenticate("a", "x").unwrap_err().reason(),
        "wrong proxy name"
    );
    assert_eq!(authenticate("b", "gw").unwrap_err().reason(), "wrong mesh");
}

#[test]
fn tokenless_zone_requires_operator_approval() {
    let is_allowed = |zone: &str| zone == "kz";
    assert!(Principal::tokenless_zone("east", is_allowed).is_none());
    let principal = Principal::tokenless_zone("kz", is_allowed).unwrap();
    assert!(!principal.has_token() && principal.revalidate(&KeyRing::default(), now()).is_ok());
}

#[test]
fn ingress_requires_zone_token_with_ingress_scope() {
    let ring = ring(&[(TokenFamily::Zone, &KEY), (mesh("a"), &OTHER_KEY)], "");
    let verify = |zone: &str, scope: &[&str]| {
        let claims = ZoneClaims {
            zone: zone.to_owned(),
            scope: scope.iter().map(|name| (*name).to_owned()).collect(),
        };
        let token = token::issue(&claims, &KEY, 1, now(), HOUR).unwrap();
        match ProxyToken::verify(&token, "east", &ring, now())? {
            ProxyToken::Zone(token) => token.authenticate(ZoneScope::Ingress, "in"),
            ProxyToken::Dataplane(token) => panic!("{token:?}"),
        }
    };
    let principal = verify("east", &["egress", "ingress"]).unwrap();
    assert_eq!(principal.identity().to_string(), "ingress in");
    assert!(
        verify("", &["ingress"]).is_ok(),
        "an empty zone claim matches every zone"
    );
    for (zone, scope, reason) in [
        ("east", "cp", "wrong scope"),
        ("east", "egress", "wrong scope"),
        ("west", "ingress", "wrong zone"),
    ] {
        assert_eq!(
            verify(zone, &[scope]).unwrap_err().reason(),
            reason,
            "{scope}"
        );
    }
}

#[test]
fn wrong_zone_proxy_token_error_suggests_flags() {
    let ring = ring(&[(TokenFamily::Zone, &KEY)], "");
    for (zone, scope, advice) in [
        ("west", "egress", "--zone east --scope egress`"),
        ("west", "ingress", "--zone east --scope ingress`"),
        ("east", "cp", "`--scope egress` for a ZoneEgress"),
    ] {
        let claims = ZoneClaims {
            zone: zone.to_owned(),
            scope: vec![scope.to_owned()],
        };
        let token = token::issue(&claims, &KEY, 1, now(), HOUR).unwrap();
        let error = ProxyToken::verify(&token, "east", &ring, now()).unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
        assert!(error.is_forbidden());
    }
}
