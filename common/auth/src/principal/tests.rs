use std::sync::LazyLock;
use std::time::Duration;

use torii_resource::Resource;
use torii_resource::kinds::GlobalSecret;

use super::*;
use crate::keys::SigningKey;

const HOUR: Duration = Duration::from_secs(3600);

static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate().unwrap());
static OTHER: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate().unwrap());

fn now() -> Timestamp {
    "2026-11-24T16:34:16Z".parse().unwrap()
}

fn mesh(name: &str) -> TokenFamily {
    TokenFamily::Dataplane {
        mesh: name.to_owned(),
    }
}

/// The ring with these keys, all of the serial 1, and this revocation list for every family.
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

fn users(key: &SigningKey, revoked: &str) -> KeyRing {
    ring(&[(TokenFamily::User, key)], revoked)
}

#[test]
fn a_proof_holds_until_its_token_ends_or_is_revoked_or_its_key_is_gone_or_another() {
    let good = users(&KEY, "");
    let token = good.issue(&UserClaims::admin(), now(), HOUR).unwrap();
    let proof = Principal::user(&token, &good, now()).unwrap();
    assert!(proof.identity().is_admin());
    assert_eq!(proof.expires(), Some(now() + HOUR));
    let id = token::id(&token).unwrap();
    for (what, ring, at, expected) in [
        ("as it was", good.clone(), now(), None),
        ("another was revoked", users(&KEY, "x"), now(), None),
        ("late", good, now() + HOUR, Some("expired token")),
        ("revoked", users(&KEY, &id), now(), Some("revoked token")),
        ("no key", KeyRing::default(), now(), Some("unknown key")),
        ("another key", users(&OTHER, ""), now(), Some("unknown key")),
    ] {
        let word = proof.holds(&ring, at).err().map(|error| error.word());
        assert_eq!(word, expected, "{what}");
    }
}

#[test]
fn a_data_planes_token_is_verified_before_anything_is_known_of_the_proxy() {
    let ring = ring(&[(mesh("a"), &KEY), (mesh("b"), &OTHER)], "");
    let claims = |mesh: &str| DataplaneClaims {
        mesh: mesh.to_owned(),
        name: "gw".to_owned(),
        ..DataplaneClaims::default()
    };
    let token = |mesh: &str, key| token::issue(&claims(mesh), key, 1, now(), HOUR).unwrap();
    let verify = |token: &str| DataplaneToken::verify(token, &ring, now());
    assert_eq!(verify(&token("a", &KEY)).unwrap().mesh, "a");
    assert_eq!(verify(&token("", &OTHER)).unwrap().mesh, "b", "by its key");
    for bad in [token("a", &OTHER), token("nowhere", &KEY), "x".to_owned()] {
        let told = verify(&bad).unwrap_err().told();
        assert_eq!(told, verify("").unwrap_err().told(), "all hear the same");
    }
    let genuine = verify(&token("a", &KEY)).unwrap();
    let proof =
        |mesh, name| genuine.proof(mesh, name, &CompactMap::default(), &Dataplane::default());
    assert!(proof("a", "gw").is_ok());
    assert_eq!(
        proof("a", "x").unwrap_err().word(),
        "token of another proxy"
    );
    assert_eq!(
        proof("b", "gw").unwrap_err().word(),
        "token of another mesh"
    );
}

#[test]
fn only_a_zone_that_an_operator_named_comes_in_without_a_token() {
    let named = |zone: &str| zone == "kz";
    assert!(Principal::named_zone("east", named).is_none());
    let proof = Principal::named_zone("kz", named).unwrap();
    assert!(!proof.by_token() && proof.holds(&KeyRing::default(), now()).is_ok());
}

#[test]
fn an_ingress_proves_itself_with_a_token_of_its_zone_for_ingresses() {
    let ring = ring(&[(TokenFamily::Zone, &KEY), (mesh("a"), &OTHER)], "");
    let verify = |zone: &str, scope: &[&str]| {
        let claims = ZoneClaims {
            zone: zone.to_owned(),
            scope: scope.iter().map(|name| (*name).to_owned()).collect(),
        };
        let token = token::issue(&claims, &KEY, 1, now(), HOUR).unwrap();
        match ProxyToken::verify(&token, "east", &ring, now())? {
            ProxyToken::Zone(token) => token.proof(ZoneScope::Ingress, "in"),
            ProxyToken::Dataplane(token) => panic!("{token:?}"),
        }
    };
    let proof = verify("east", &["egress", "ingress"]).unwrap();
    assert_eq!(proof.identity().to_string(), "ingress in");
    assert!(verify("", &["ingress"]).is_ok(), "good in every zone");
    for (zone, scope, word) in [
        ("east", "cp", "token of another scope"),
        ("east", "egress", "token of another scope"),
        ("west", "ingress", "token of another zone"),
    ] {
        assert_eq!(verify(zone, &[scope]).unwrap_err().word(), word, "{scope}");
    }
}

#[test]
fn an_egress_with_the_wrong_token_is_told_which_one_to_make() {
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
