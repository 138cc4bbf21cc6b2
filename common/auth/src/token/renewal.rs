//! Renews the tokens of zones and proxies (decision 036).
//!
//! A successor is the same token with `iat` and `exp` moved forward by half of its lifetime. It has
//! the same ID and signing key, so whatever revokes the original also revokes it. It does not depend
//! on the time of the request, so repeating a request gains nothing.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::{
    IssueError, TokenError, TokenKind, ZoneClaims, ZoneScope, decode_claims, raw_claims, sign,
    unverified_kind, verify_with_credential,
};
use crate::principal::Credential;
use crate::{DataplaneToken, KeyRing, TokenFamily, Validity};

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
}

/// A renewed token. It has no `Debug`, because it is a secret.
#[expect(missing_debug_implementations, reason = "holds a token")]
pub struct Successor {
    /// The token.
    pub token: String,
    /// The keys that signed it.
    pub family: TokenFamily,
    /// The zone or Dataplane that it names. Empty if it is valid for any.
    pub name: String,
}

/// Returns the successor of a token of `zone` or of one of its proxies.
///
/// # Errors
/// Fails if the token is invalid, not renewable or not due, or if `ring` lacks its private key.
pub fn renew(
    token: &str,
    zone: &str,
    ring: &KeyRing,
    now: Timestamp,
) -> Result<Successor, RenewError> {
    let (name, credential) = verify(token, zone, ring, now)?;
    let validity = Validity::from_token(token).filter(|_| is_renewable(token));
    let (Some(validity), Some(mut claims)) = (validity, raw_claims(token)) else {
        return Err(RenewError::NotRenewable);
    };
    let due = due_at(&validity);
    if now < due {
        return Err(RenewError::NotDue(due));
    }
    let (from, until) = (validity.from.as_second(), validity.until.as_second());
    // `nbf` stays, so that a verifier whose clock is behind accepts the successor at once.
    claims.insert("iat".to_owned(), due.as_second().into());
    claims.insert("exp".to_owned(), (until + due.as_second() - from).into());
    let key = ring.matching_signing_key(&credential.family, credential.serial, &credential.key);
    let key = key.map_err(IssueError::from)?;
    Ok(Successor {
        token: sign(&claims, credential.kind, key, credential.serial)?,
        family: credential.family,
        name,
    })
}

fn verify(
    token: &str,
    zone: &str,
    ring: &KeyRing,
    now: Timestamp,
) -> Result<(String, Credential), TokenError> {
    if unverified_kind(token) == Some(TokenKind::Zone) {
        let (claims, credential) =
            verify_with_credential::<ZoneClaims>(token, ring, &TokenFamily::Zone, now)?;
        claims
            .check(zone, ZoneScope::ControlPlane)
            .or_else(|_| claims.check_any_proxy(zone))?;
        return Ok((claims.zone, credential));
    }
    let verified = DataplaneToken::verify(token, ring, now)?;
    verified.check_zone(zone)?;
    let credential = Credential::clone(&verified.credential);
    Ok((verified.claims().name.clone(), credential))
}

/// Returns whether `candidate` has the ID of `token` and a later expiry. Verifies neither.
pub fn is_successor(candidate: &str, token: &str) -> bool {
    super::id(candidate) == super::id(token) && super::expiry(candidate) > super::expiry(token)
}

fn is_renewable(token: &str) -> bool {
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
    let renewable = Validity::from_token(current).filter(|_| is_renewable(current));
    // A working stream is kept until its token is due, even if the file has another one.
    let replaced = Validity::from_token(in_use).filter(|_| in_use != current);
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
    use crate::token::{self, DataplaneClaims};
    use crate::{Principal, SigningKey, UserClaims};

    const LIFETIME: Duration = Duration::from_secs(995);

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
        let original = ring.issue(&ZoneClaims::control_plane("east"), at(5), LIFETIME);
        let original = original.unwrap();
        let without_times = |token: &str| {
            let mut claims = raw_claims(token).unwrap();
            claims.retain(|name, _| name != "iat" && name != "exp");
            claims
        };
        let mut token = original.clone();
        for due in [500, 1000, 1500] {
            let early = renew(&token, "east", &ring, at(due - 1));
            assert!(matches!(early, Err(RenewError::NotDue(time)) if time == at(due)));
            let late = renew(&token, "east", &ring, at(due + 499)).unwrap().token;
            token = renew(&token, "east", &ring, at(due)).unwrap().token;
            assert_eq!(token, late);
            assert_eq!(token::expiry(&token), Some(at(due + 1000)));
            assert_eq!(without_times(&token), without_times(&original));
        }
        Principal::zone(&token, "east", &ring, at(2000)).unwrap();

        let id = token::id(&original).unwrap();
        secrets.push(secret(TokenFamily::Zone.revocations(), &id));
        let revoked = renew(&token, "east", &KeyRing::from_resources(&secrets), at(2000));
        assert!(matches!(
            revoked,
            Err(RenewError::Token(TokenError::Revoked { .. }))
        ));
    }

    #[test]
    fn only_valid_renewable_tokens_of_zone_and_its_proxies_are_renewed() {
        let ring = KeyRing::from_resources(&keys());
        let proxy = ring.issue(&proxy_claims(), at(5), LIFETIME).unwrap();
        assert_eq!(renew(&proxy, "east", &ring, at(600)).unwrap().name, "gw-1");
        let zone = ring.issue(&ZoneClaims::control_plane("east"), at(5), LIFETIME);
        let user = ring.issue(&UserClaims::admin(), at(5), LIFETIME);
        let last = ring.issue_without_renewal(&proxy_claims(), at(5), LIFETIME);
        for (case, token, zone, second) in [
            ("expired", &proxy, "east", 1000),
            ("proxy of another zone", &proxy, "west", 600),
            ("another zone", &zone.unwrap(), "west", 600),
            ("user", &user.unwrap(), "east", 600),
            ("without renewal", &last.unwrap(), "east", 600),
        ] {
            assert!(renew(token, zone, &ring, at(second)).is_err(), "{case}");
        }
    }

    #[test]
    fn holder_renews_or_reconnects_at_half_of_lifetime() {
        use RenewalStep::{Reconnect, Renew, Wait};

        let ring = KeyRing::from_resources(&keys());
        let old = ring.issue(&proxy_claims(), at(5), LIFETIME).unwrap();
        let new = ring.issue(&proxy_claims(), at(405), LIFETIME).unwrap();
        let last = ring.issue_without_renewal(&proxy_claims(), at(5), LIFETIME);
        let last = last.unwrap();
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
