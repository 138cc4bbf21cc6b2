//! Tokens: RS256 JWTs of users, zones, data planes and nodes to be (control-plane-api §10.2, kds §3.2), made and verified.
//!
//! Only RS256 with a `kid` of the key ring is accepted, whatever the header says. Every token must have an expiry and
//! an id, so that it can be revoked.

mod claims;
mod error;
mod file;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use jsonwebtoken::{Algorithm, Header};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::keyring::{KeyRing, NoSigningKey};
use crate::keys::{SigningKey, TokenFamily};
use crate::principal::Credential;

pub use self::claims::{Claims, DataplaneClaims, NodeClaims, UserClaims, ZoneClaims, ZoneScope};
pub use self::error::{TokenError, TokenKind};
pub use self::file::{TokenFileError, from_file, from_text};

/// Time by which tokens are dated back, for clocks that differ (kds §3.2).
const SLACK: Duration = Duration::from_secs(5);
/// Longer ones are not looked at.
const MAX_BYTES: usize = 16 * 1024;
/// Validity of the operator's token that first start makes (control-plane-api §8.5), and the default for those of zones and
/// data planes (control-plane-api §10.1).
pub const TEN_YEARS: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A token could not be made.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// Nothing to sign with.
    #[error(transparent)]
    NoSigningKey(#[from] NoSigningKey),
    /// The validity ends after all time.
    #[error("a validity of {0:?} ends later than any clock can say; ask for less")]
    TooLong(Duration),
    /// The key does not sign.
    #[error("the signing key of {0} tokens does not work; replace it")]
    Key(TokenKind),
}

#[derive(Serialize)]
struct Envelope<'a, C> {
    #[serde(flatten)]
    claims: &'a C,
    exp: i64,
    nbf: i64,
    iat: i64,
    jti: String,
}

/// A new token with these claims, signed by `key`, valid from 5 s before `now` until `valid_for` after it.
///
/// # Errors
/// When the end of the validity is out of range or the key does not sign.
pub fn issue<C: Claims>(
    claims: &C,
    key: &SigningKey,
    serial: u64,
    now: Timestamp,
    valid_for: Duration,
) -> Result<String, IssueError> {
    let start = now - SLACK;
    let end = now
        .checked_add(valid_for)
        .map_err(|_| IssueError::TooLong(valid_for))?;
    let mut header = Header::new(Algorithm::RS256);
    header.kid = Some(serial.to_string());
    let envelope = Envelope {
        claims,
        exp: end.as_second(),
        nbf: start.as_second(),
        iat: start.as_second(),
        jti: uuid::Uuid::new_v4().to_string(),
    };
    jsonwebtoken::encode(&header, &envelope, key.encoding()).map_err(|_| IssueError::Key(C::KIND))
}

impl KeyRing {
    /// A new token, signed with the newest key of its family.
    ///
    /// # Errors
    /// When there is no key to sign with, or as [`issue`].
    pub fn issue<C: Claims>(
        &self,
        claims: &C,
        now: Timestamp,
        valid_for: Duration,
    ) -> Result<String, IssueError> {
        let (serial, key) = self.signing_key(&claims.family())?;
        issue(claims, &key, serial, now, valid_for)
    }
}

/// Verifies a user's token.
///
/// # Errors
/// What is wrong with it and what to do, without any of it.
pub fn verify_user(token: &str, ring: &KeyRing, now: Timestamp) -> Result<UserClaims, TokenError> {
    verify(token, ring, &TokenFamily::User, now)
}

/// Verifies a zone's token. Whose it must be and for what is the caller's to check: [`ZoneClaims::check`].
///
/// # Errors
/// What is wrong with it and what to do, without any of it.
pub fn verify_zone(token: &str, ring: &KeyRing, now: Timestamp) -> Result<ZoneClaims, TokenError> {
    verify(token, ring, &TokenFamily::Zone, now)
}

/// Verifies a data plane's token with the keys of `mesh`, the mesh of the proxy's resource. Which proxy it must be is
/// the caller's to check: [`DataplaneClaims::check`].
///
/// # Errors
/// What is wrong with it and what to do, without any of it.
pub fn verify_dataplane(
    token: &str,
    mesh: &str,
    ring: &KeyRing,
    now: Timestamp,
) -> Result<DataplaneClaims, TokenError> {
    let family = TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    };
    verify(token, ring, &family, now)
}

/// Verifies the token of a machine that wants to become a node.
///
/// # Errors
/// What is wrong with it and what to do, without any of it.
pub fn verify_node(token: &str, ring: &KeyRing, now: Timestamp) -> Result<NodeClaims, TokenError> {
    verify(token, ring, &TokenFamily::User, now)
}

/// The id of a token, by which it can be revoked. Not verified.
pub fn id(token: &str) -> Option<String> {
    let claims = claims(token)?;
    claims.get("jti")?.as_str().map(str::to_owned)
}

/// Kind of a token, as it says itself. Not verified.
pub(crate) fn sort(token: &str) -> Option<TokenKind> {
    TokenKind::of(&claims(token)?)
}

/// Expiry of a token, as it says. Not verified.
pub fn expiry(token: &str) -> Option<Timestamp> {
    claims(token)?.get("exp")?.as_f64().map(when)
}

/// Time at which a token was made, as it says. Not verified.
pub fn issued(token: &str) -> Option<Timestamp> {
    claims(token)?.get("iat")?.as_f64().map(when)
}

/// Serial of the key that has signed a token, as it says. Not verified.
pub fn serial(token: &str) -> Option<u64> {
    if token.len() > MAX_BYTES {
        return None;
    }
    jsonwebtoken::decode_header(token).ok()?.kid?.parse().ok()
}

/// The claims of a token as it says them.
fn claims(token: &str) -> Option<Map<String, Value>> {
    if token.len() > MAX_BYTES {
        return None;
    }
    let claims = token.trim().split('.').nth(1)?;
    let claims = URL_SAFE_NO_PAD.decode(claims).ok()?;
    serde_json::from_slice(&claims).ok().map(lower_case)
}

/// Reads the claims of a token, for one who knows already that its signature is good.
pub fn read<C: Claims>(token: &str) -> Option<C> {
    C::from_claims(Value::Object(claims(token)?)).ok()
}

/// Reads the claims of a node's token, for the machine that was given it: it has no key to verify it with, and trusts who gave
/// it. Never for a server.
///
/// # Errors
/// [`TokenError::Malformed`] when it is no such token.
pub fn read_node(token: &str) -> Result<NodeClaims, TokenError> {
    let malformed = || TokenError::Malformed {
        kind: TokenKind::Node,
        reason: "it is not one that `torii global members add` has made",
    };
    let claims = claims(token).ok_or_else(malformed)?;
    NodeClaims::from_claims(Value::Object(claims)).map_err(|_| malformed())
}

fn verify<C: Claims>(
    token: &str,
    ring: &KeyRing,
    family: &TokenFamily,
    now: Timestamp,
) -> Result<C, TokenError> {
    verified(token, ring, family, now).map(|(claims, _)| claims)
}

/// The claims of a good token, and what it takes to look again whether it still is.
pub(crate) fn verified<C: Claims>(
    token: &str,
    ring: &KeyRing,
    family: &TokenFamily,
    now: Timestamp,
) -> Result<(C, Credential), TokenError> {
    let kind = C::KIND;
    let malformed = |reason| TokenError::Malformed { kind, reason };
    if token.is_empty() {
        return Err(TokenError::Missing { kind });
    }
    if token.len() > MAX_BYTES {
        return Err(malformed("it is longer than 16 KiB"));
    }
    let header = jsonwebtoken::decode_header(token)
        .map_err(|_| malformed("it is not a signed JWT with a readable header"))?;
    if header.alg != Algorithm::RS256 {
        return Err(malformed("it is not signed with RS256"));
    }
    let kid = header
        .kid
        .ok_or_else(|| malformed("its header has no `kid`"))?;
    let serial: u64 = kid
        .parse()
        .map_err(|_| malformed("its `kid` is not a number"))?;
    // What it says of itself is for the words only.
    let or_other_sort = |error| match claims(token).and_then(|claims| TokenKind::of(&claims)) {
        Some(found) if found != kind => TokenError::OtherSort { kind, found },
        _ => error,
    };
    let key = ring.public_key(family, serial).ok_or_else(|| {
        or_other_sort(TokenError::UnknownKey {
            kind,
            key: NoSigningKey::new(family, serial),
        })
    })?;
    let genuine = token.rsplit_once('.').is_some_and(|(message, signature)| {
        let signature = URL_SAFE_NO_PAD.decode(signature);
        signature.is_ok_and(|signature| key.verifies(message.as_bytes(), &signature))
    });
    if !genuine {
        return Err(or_other_sort(TokenError::BadSignature { kind }));
    }
    let claims = claims(token).ok_or_else(|| malformed("its claims are not a JSON object"))?;
    let expires = check_time(kind, &claims, now)?;
    let id = claims
        .get("jti")
        .and_then(Value::as_str)
        .filter(|id| !id.is_empty())
        .ok_or_else(|| malformed("it has no id (`jti`), so that it could not be revoked"))?;
    if ring.is_revoked(family, id) {
        return Err(TokenError::Revoked {
            kind,
            id: id.to_owned(),
        });
    }
    let credential = Credential {
        kind,
        family: family.clone(),
        serial,
        key: key.clone(),
        id: id.to_owned(),
        issued: claims
            .get("iat")
            .and_then(Value::as_f64)
            .map_or(expires, when),
        expires,
    };
    let claims = C::from_claims(Value::Object(claims))
        .map_err(|_| malformed("its claims are not those of such a token"))?;
    Ok((claims, credential))
}

/// The mesh that a data plane's token says it is for, and the serial of its key. Not verified.
pub(crate) fn mesh_and_serial(token: &str) -> Option<(String, u64)> {
    let serial = serial(token)?;
    let claims = claims(token)?;
    let mesh = claims.get("mesh").and_then(Value::as_str);
    Some((mesh.unwrap_or_default().to_owned(), serial))
}

/// Go reads names of claims in any case (control-plane-api §10.2).
fn lower_case(claims: Map<String, Value>) -> Map<String, Value> {
    let claims = claims.into_iter();
    claims
        .map(|(name, value)| (name.to_lowercase(), value))
        .collect()
}

/// Checks that a token is valid at this time, and returns its expiry.
fn check_time(
    kind: TokenKind,
    claims: &Map<String, Value>,
    now: Timestamp,
) -> Result<Timestamp, TokenError> {
    // Seconds since 1970, possibly with a fraction; f64 is exact far beyond every date.
    let now = now.as_second() as f64;
    let number = |name: &str| claims.get(name).and_then(Value::as_f64);
    let expiry = number("exp").ok_or(TokenError::Malformed {
        kind,
        reason: "it has no expiry (`exp`)",
    })?;
    if now >= expiry {
        return Err(TokenError::Expired {
            kind,
            at: when(expiry),
        });
    }
    match claims.get("nbf") {
        None | Some(Value::Null) => Ok(when(expiry)),
        Some(start) => match start.as_f64() {
            Some(start) if now >= start => Ok(when(expiry)),
            Some(start) => Err(TokenError::NotYetValid {
                kind,
                from: when(start),
            }),
            None => Err(TokenError::Malformed {
                kind,
                reason: "its `nbf` is not a number",
            }),
        },
    }
}

/// A date for an error; the ends of time for what no clock can say.
fn when(seconds: f64) -> Timestamp {
    // The cast saturates.
    Timestamp::from_second(seconds as i64).unwrap_or(if seconds < 0.0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    })
}

/// The token of an `Authorization` header as REST takes it: `Bearer `, case-sensitive, one blank (control-plane-api
/// §8.3). `None`: the header has another scheme.
pub fn bearer(header: &str) -> Option<&str> {
    header.strip_prefix("Bearer ").map(str::trim)
}

/// The token of gRPC metadata: with or without `Bearer ` or `bearer ` (kds §3.4, control-plane-api §12.2).
pub fn bearer_or_raw(value: &str) -> &str {
    let value = value.trim();
    value
        .strip_prefix("Bearer ")
        .or_else(|| value.strip_prefix("bearer "))
        .unwrap_or(value)
        .trim()
}

#[cfg(test)]
mod tests;
