//! Renews the tokens of zones and proxies (decision 036).
//!
//! A successor is the same token with `iat` and `exp` moved forward in steps of half of its lifetime.
//! It has the same ID and depends on the same signing key, so whatever revokes the original also
//! revokes it. Nothing is stored. The global control plane renews the token of a zone, and a zone
//! renews those of its proxies, regardless of their issuer.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value};

use super::{
    IssueError, MAX_TOKEN_BYTES, TokenError, ZoneClaims, ZoneScope, decode_claims, raw_claims,
    sign, verify_with_credential,
};
use crate::{KeyRing, ProxyToken, TokenFamily, Validity};

/// How long after its expiry a token can be renewed, unless the operator sets `--token-grace-period`.
pub const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(90 * 24 * 3600);
/// Longest time between two looks at the clock and the token file. A timer does not notice that the
/// clock was set or the host suspended.
const MAX_WAIT: Duration = Duration::from_secs(60);
/// A failed renewal is retried this many times per lifetime, unless that exceeds [`MAX_WAIT`].
const RETRIES_PER_LIFETIME: i32 = 50;

/// Why a token has no successor.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    /// The token is invalid, or is for another zone.
    #[error("{}", .0.client_message())]
    Token(#[from] TokenError),
    /// The issuer ruled out renewal, or the token has no lifetime.
    #[error("the token was issued without renewal; replace it before it expires")]
    NotRenewable,
    /// The token has not reached half of its lifetime.
    #[error("the token cannot be renewed before {0:.0}; check the clock of this host")]
    NotDue(Timestamp),
    /// This control plane cannot sign the successor.
    #[error(transparent)]
    Issue(#[from] IssueError),
    /// The zone has no key or no random numbers.
    #[error("failed to encrypt the successor of the token")]
    Encrypt,
    /// The successor would not fit into a request.
    #[error("the token is too long to be renewed; replace it with one that has fewer tags")]
    TooLong,
}

/// Returns the time at which to verify a token that is presented for renewal: its last valid second
/// if it is renewable and expired less than `grace_period` ago, and otherwise `now`.
pub fn verification_time(token: &str, grace_period: Duration, now: Timestamp) -> Timestamp {
    if let Some(expiry) = super::expiry(token)
        && expiry <= now
        && now.duration_since(expiry).unsigned_abs() < grace_period
        && is_renewable(token)
    {
        return expiry.checked_sub(Duration::from_secs(1)).unwrap_or(now);
    }
    now
}

/// Returns the successor of the token of the control plane of `zone`.
///
/// # Errors
/// Fails if the token is invalid, not renewable or not due, or if `ring` lacks its private key.
pub fn renew_zone(
    token: &str,
    zone: &str,
    ring: &KeyRing,
    grace_period: Duration,
    now: Timestamp,
) -> Result<String, RenewError> {
    let time = verification_time(token, grace_period, now);
    let (claims, credential) =
        verify_with_credential::<ZoneClaims>(token, ring, &TokenFamily::Zone, time)?;
    claims.check(zone, ZoneScope::ControlPlane)?;
    let renewed = successor_claims(token, now)?;
    let key = ring
        .matching_signing_key(&credential.family, credential.serial, &credential.key)
        .map_err(IssueError::from)?;
    Ok(sign(&renewed, credential.kind, key, credential.serial)?)
}

/// Returns the successor of a proxy's token, which only the zone of `ring` accepts.
///
/// # Errors
/// Fails if the token is invalid in that zone, not renewable or not due.
pub fn renew_proxy(
    token: &str,
    ring: &KeyRing,
    grace_period: Duration,
    now: Timestamp,
) -> Result<String, RenewError> {
    let key = ring.zone_key().ok_or(RenewError::Encrypt)?;
    let time = verification_time(token, grace_period, now);
    if let ProxyToken::Dataplane(verified) = ProxyToken::verify(token, key.zone(), ring, time)? {
        verified.check_zone(key.zone())?;
    }
    let original = key.open(token).unwrap_or_else(|| token.to_owned());
    let successor = key
        .seal(&original, successor_claims(token, now)?)
        .ok_or(RenewError::Encrypt)?;
    // The other headers of a request need room too.
    if successor.len() > MAX_TOKEN_BYTES / 4 * 3 {
        return Err(RenewError::TooLong);
    }
    Ok(successor)
}

/// Returns the claims of the successor that is in the first half of its lifetime at `now`.
fn successor_claims(token: &str, now: Timestamp) -> Result<Map<String, Value>, RenewError> {
    if !is_renewable(token) {
        return Err(RenewError::NotRenewable);
    }
    let validity = Validity::from_token(token).ok_or(RenewError::NotRenewable)?;
    let due = due_at(&validity);
    if now < due {
        return Err(RenewError::NotDue(due));
    }
    let step = due.duration_since(validity.from).as_secs();
    let age = now.duration_since(validity.from).as_secs();
    let shift = SignedDuration::from_secs(age - age % step);
    let renewed = Validity {
        from: validity.from + shift,
        until: validity.until.checked_add(shift).unwrap_or(Timestamp::MAX),
    };
    let mut claims = raw_claims(token).ok_or(RenewError::NotRenewable)?;
    set_validity(&mut claims, renewed);
    Ok(claims)
}

/// Sets the only claims in which a successor differs. `nbf` stays, so that a verifier whose clock is
/// behind accepts the successor at once.
pub(super) fn set_validity(claims: &mut Map<String, Value>, validity: Validity) {
    claims.insert("iat".to_owned(), validity.from.as_second().into());
    claims.insert("exp".to_owned(), validity.until.as_second().into());
}

/// Returns whether `candidate` has the ID of `token` and a later expiry. Verifies neither.
pub fn is_successor(candidate: &str, token: &str) -> bool {
    super::id(candidate) == super::id(token) && super::expiry(candidate) > super::expiry(token)
}

/// Returns whether the token of a zone or proxy can have successors. Does not verify it.
pub fn is_renewable(token: &str) -> bool {
    decode_claims(token).is_some_and(|claims| !claims.contains_key("norenew"))
        && Validity::from_token(token).is_some_and(|validity| validity.from < due_at(&validity))
}

fn due_at(validity: &Validity) -> Timestamp {
    let half = validity.until.duration_since(validity.from).as_secs() / 2;
    validity.from + SignedDuration::from_secs(half)
}

/// What the holder of a token does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalStep {
    /// Wait this long, and decide again.
    Wait(Duration),
    /// Open new streams, because the open ones use a token that has been replaced.
    Reconnect,
    /// Request a successor. If that fails, wait for `retry_delay`.
    Renew {
        /// Between 1 s and a minute.
        retry_delay: Duration,
    },
}

/// Decides the next step. `in_use` is the token of the open streams, and `current` is the one that
/// a new stream would have. Verifies neither.
pub fn next_step(in_use: &str, current: &str, now: Timestamp) -> RenewalStep {
    let until_due = |validity: Validity| due_at(&validity).duration_since(now);
    let renewable = if is_renewable(current) {
        Validity::from_token(current)
    } else {
        None
    };
    // A working stream is kept until its token is due, even if the file has another one.
    let replaced = if in_use == current {
        None
    } else {
        Validity::from_token(in_use)
    };
    if replaced.is_some_and(|validity| !until_due(validity).is_positive()) {
        return RenewalStep::Reconnect;
    }
    if let Some(validity) = renewable.filter(|validity| !until_due(*validity).is_positive()) {
        let delay = validity.until.duration_since(validity.from) / RETRIES_PER_LIFETIME;
        let retry_delay = delay.unsigned_abs().clamp(Duration::from_secs(1), MAX_WAIT);
        return RenewalStep::Renew { retry_delay };
    }
    let waits = renewable.into_iter().chain(replaced).map(until_due);
    RenewalStep::Wait(
        waits
            .map(SignedDuration::unsigned_abs)
            .fold(MAX_WAIT, Duration::min),
    )
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
    use torii_resource::{Resource, ResourceKey, kinds};

    use super::*;
    use crate::token::{self, DataplaneClaims, ZoneKey};
    use crate::{DataplaneToken, Principal, SigningKey, UserClaims};

    const LIFETIME: Duration = Duration::from_secs(995);
    const GRACE: Duration = Duration::from_secs(12_000);

    /// Returns a time in seconds. A token that is issued at 5 is valid from 0 until 1,000.
    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn secret(key: ResourceKey, data: &str) -> Resource {
        let data = Some(data.as_bytes().to_vec());
        Resource {
            key,
            ..Resource::new::<kinds::Secret>("", "", &SecretSpec { data })
        }
    }

    fn proxy_claims() -> DataplaneClaims {
        DataplaneClaims {
            mesh: "default".to_owned(),
            name: "gw-1".to_owned(),
            tags: [("kuma.io/zone".to_owned(), ["east".to_owned()].into())].into(),
            ..DataplaneClaims::default()
        }
    }

    fn keys() -> Vec<Resource> {
        let pem = || SigningKey::generate().unwrap().to_pem().unwrap();
        let mesh = "default".to_owned();
        let families = [
            TokenFamily::Zone,
            TokenFamily::User,
            TokenFamily::Dataplane { mesh },
        ];
        Vec::from(families.map(|family| secret(family.signing_key(1), &pem())))
    }

    #[test]
    fn successors_differ_only_in_time_and_end_with_original() {
        let mut secrets = keys();
        let ring = KeyRing::from_resources(&secrets);
        let original = ring
            .issue(&ZoneClaims::control_plane("east"), at(5), LIFETIME)
            .unwrap();
        let without_times = |token: &str| {
            let mut claims = raw_claims(token).unwrap();
            claims.retain(|name, _| name != "iat" && name != "exp");
            claims
        };
        let mut token = original.clone();
        for due in [500, 1000, 1500] {
            let early = renew_zone(&token, "east", &ring, GRACE, at(due - 1));
            assert!(matches!(early, Err(RenewError::NotDue(time)) if time == at(due)));
            let late = renew_zone(&token, "east", &ring, GRACE, at(due + 499)).unwrap();
            token = renew_zone(&token, "east", &ring, GRACE, at(due)).unwrap();
            assert_eq!(token, late);
            assert_eq!(token::expiry(&token), Some(at(due + 1000)));
            assert_eq!(without_times(&token), without_times(&original));
        }
        Principal::zone(&token, "east", &ring, at(2000)).unwrap();

        let id = token::id(&original).unwrap();
        secrets.push(secret(TokenFamily::Zone.revocations(), &id));
        let revoked = renew_zone(
            &token,
            "east",
            &KeyRing::from_resources(&secrets),
            GRACE,
            at(3000),
        );
        assert!(matches!(
            revoked,
            Err(RenewError::Token(TokenError::Revoked { .. }))
        ));
    }

    fn zone_ring(secrets: &[Resource], zone: &str, ca_key: &str) -> KeyRing {
        let mut ring = KeyRing::from_resources(secrets);
        ring.set_zone_key(ZoneKey::new(zone, ca_key));
        ring
    }

    #[test]
    fn only_renewable_tokens_of_right_holder_are_renewed_within_grace_period() {
        let secrets = keys();
        let ring = zone_ring(&secrets, "east", "ca");
        let proxy = ring.issue(&proxy_claims(), at(5), LIFETIME).unwrap();
        let zone = ring
            .issue(&ZoneClaims::control_plane("east"), at(5), LIFETIME)
            .unwrap();
        let user = ring.issue(&UserClaims::admin(), at(5), LIFETIME).unwrap();
        let last = ring
            .issue_without_renewal(&proxy_claims(), at(5), LIFETIME)
            .unwrap();
        for (second, expiry) in [(600, Some(1500)), (12_999, Some(13_500)), (13_000, None)] {
            for token in [&proxy, &zone, &user, &last] {
                for (holder, result) in [
                    (&proxy, renew_proxy(token, &ring, GRACE, at(second))),
                    (&zone, renew_zone(token, "east", &ring, GRACE, at(second))),
                ] {
                    let expected = if holder == token { expiry } else { None };
                    assert_eq!(token::expiry(&result.unwrap_or_default()), expected.map(at));
                }
            }
        }
        let west = zone_ring(&secrets, "west", "ca");
        assert!(renew_proxy(&proxy, &west, GRACE, at(600)).is_err());
        assert!(renew_zone(&zone, "west", &ring, GRACE, at(600)).is_err());
    }

    #[test]
    fn successor_from_zone_is_valid_only_there_and_ends_with_original() {
        let key = SigningKey::generate().unwrap();
        let sidecar = DataplaneClaims {
            tags: [].into(),
            ..proxy_claims()
        };
        let ingress = ZoneClaims {
            zone: String::new(),
            scope: vec!["ingress".to_owned()],
        };
        let mesh = "default".to_owned();
        for (family, issued) in [
            (
                TokenFamily::Dataplane { mesh },
                token::issue(&sidecar, &key, 1, at(5), LIFETIME),
            ),
            (
                TokenFamily::Zone,
                token::issue(&ingress, &key, 1, at(5), LIFETIME),
            ),
        ] {
            let original = issued.unwrap();
            let public = [secret(
                family.public_key(1).unwrap(),
                &key.public_pem().unwrap(),
            )];
            let node = || zone_ring(&public, "east", "ca");
            let mut token = original.clone();
            for step in 1..=24 {
                token = renew_proxy(&token, &node(), Duration::ZERO, at(step * 500)).unwrap();
            }
            let now = at(12_600);
            ProxyToken::verify(&token, "east", &node(), now).unwrap();
            assert!(ProxyToken::verify(&token, "east", &node(), at(13_000)).is_err());
            if family != TokenFamily::Zone {
                let verified = DataplaneToken::verify(&token, &node(), now).unwrap();
                assert_eq!(verified.claims(), &sidecar);
                assert_eq!(verified.global_token().unwrap().to_string(), original);
            }

            let next = renew_proxy(&token, &node(), GRACE, now).unwrap();
            let (later, _) = next.rsplit_once('.').unwrap();
            let (_, sealed) = token.rsplit_once('.').unwrap();
            assert!(
                ProxyToken::verify(&format!("{later}.{sealed}"), "east", &node(), now).is_err()
            );

            let list = secret(family.revocations(), &token::id(&original).unwrap());
            let other_key = SigningKey::generate().unwrap().to_pem().unwrap();
            let replaced = [secret(family.signing_key(1), &other_key)];
            for (case, ring) in [
                ("global", KeyRing::from_resources(&public)),
                ("another zone", zone_ring(&public, "west", "ca")),
                ("another CA", zone_ring(&public, "east", "other")),
                (
                    "revoked",
                    zone_ring(&[public[0].clone(), list], "east", "ca"),
                ),
                ("key deleted", zone_ring(&[], "east", "ca")),
                ("key replaced", zone_ring(&replaced, "east", "ca")),
            ] {
                assert!(
                    ProxyToken::verify(&token, "east", &ring, now).is_err(),
                    "{case}"
                );
                assert!(renew_proxy(&token, &ring, GRACE, now).is_err(), "{case}");
            }
        }
    }

    #[test]
    fn holder_renews_or_reconnects_at_half_of_lifetime() {
        use RenewalStep::{Reconnect, Renew, Wait};

        let ring = KeyRing::from_resources(&keys());
        let old = ring.issue(&proxy_claims(), at(5), LIFETIME).unwrap();
        let new = ring.issue(&proxy_claims(), at(405), LIFETIME).unwrap();
        let last = ring
            .issue_without_renewal(&proxy_claims(), at(5), LIFETIME)
            .unwrap();
        let retry_delay = Duration::from_secs(20);
        for (in_use, current, second, expected) in [
            (&old, &old, 10, Wait(MAX_WAIT)),
            (&old, &old, 490, Wait(Duration::from_secs(10))),
            (&old, &old, 500, Renew { retry_delay }),
            (&old, &new, 490, Wait(Duration::from_secs(10))),
            (&old, &new, 500, Reconnect),
            (&last, &last, 900, Wait(MAX_WAIT)),
            (&last, &new, 500, Reconnect),
        ] {
            assert_eq!(next_step(in_use, current, at(second)), expected, "{second}");
        }
    }
}
