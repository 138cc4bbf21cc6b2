//! Issues and verifies user, zone, dataplane and join tokens, which are JWTs
//! (control-plane-api §10.2, kds §3.2).
//!
//! A token must have a `kid` from the key ring, and that key's algorithm: RS256 or EdDSA. It must
//! also have an expiry and an ID, so that it can be revoked.

mod cipher;
mod claims;
mod error;
mod file;
mod login_id;
pub mod renewal;
mod role;
mod zone_key;
mod zone_scope;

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
use crate::validity::Validity;

pub use self::cipher::TokenCipher;
pub use self::claims::{
    Claims, DataplaneClaims, HostGrant, JoinClaims, NodeClaims, UserClaims, ZoneClaims,
};
pub use self::error::{TokenError, TokenKind};
pub use self::file::{TokenFileError, from_file, from_text};
pub use self::login_id::LoginId;
pub use self::role::DataplaneRole;
pub use self::zone_key::ZoneKey;
pub use self::zone_scope::ZoneScope;

/// Tokens are backdated by this much to tolerate clock skew (kds §3.2).
const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(5);
/// Longer tokens are rejected without being parsed.
const MAX_TOKEN_BYTES: usize = 16 * 1024;
/// Lifetime of the initial admin token (control-plane-api §8.5), and the default lifetime of zone
/// and dataplane tokens in Kuma's API (control-plane-api §10.1).
pub const TEN_YEARS: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// An error issuing a token.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// No signing key is available.
    #[error(transparent)]
    NoSigningKey(#[from] NoSigningKey),
    /// The expiry is out of range.
    #[error("token lifetime {0:?} is out of range; use a shorter lifetime")]
    TooLong(Duration),
    /// Signing failed.
    #[error("failed to sign {0} token; replace the signing key")]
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
    /// The only zone that accepts this user token.
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<&'a str>,
    /// Whether the token has no successors. See [`renewal`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    norenew: bool,
}

impl<'a, C> Envelope<'a, C> {
    /// Describes a new token that is valid from 5 s before `now` until `now + valid_for`.
    fn new(claims: &'a C, now: Timestamp, valid_for: Duration) -> Result<Self, IssueError> {
        let start = now - CLOCK_SKEW_ALLOWANCE;
        let end = now
            .checked_add(valid_for)
            .map_err(|_| IssueError::TooLong(valid_for))?;
        Ok(Self {
            claims,
            exp: end.as_second(),
            nbf: start.as_second(),
            iat: start.as_second(),
            jti: uuid::Uuid::new_v4().to_string(),
            aud: None,
            norenew: false,
        })
    }
}

/// Issues a token signed by `key` that is valid from 5 s before `now` until `now + valid_for`.
///
/// # Errors
/// Fails if the expiry is out of range or signing fails.
pub fn issue<C: Claims>(
    claims: &C,
    key: &SigningKey,
    serial: u64,
    now: Timestamp,
    valid_for: Duration,
) -> Result<String, IssueError> {
    sign(
        &Envelope::new(claims, now, valid_for)?,
        C::KIND,
        key,
        serial,
    )
}

/// Issues a copy of a user token that only `zone` accepts. The copy has the same ID, expiry and
/// signing key, so whatever invalidates the original also invalidates the copy.
pub(crate) fn copy_for_zone(
    claims: &UserClaims,
    original: &Credential,
    zone: &str,
    ring: &KeyRing,
) -> Result<String, IssueError> {
    let envelope = Envelope {
        claims,
        exp: original.expires_at.as_second(),
        nbf: original.issued_at.as_second(),
        iat: original.issued_at.as_second(),
        jti: original.id.clone(),
        aud: Some(zone),
        norenew: false,
    };
    let key = ring.matching_signing_key(&original.family, original.serial, &original.key)?;
    sign(&envelope, TokenKind::User, key, original.serial)
}

fn sign(
    claims: &impl Serialize,
    kind: TokenKind,
    key: &SigningKey,
    serial: u64,
) -> Result<String, IssueError> {
    let mut header = Header::new(key.algorithm());
    header.kid = Some(serial.to_string());
    jsonwebtoken::encode(&header, claims, key.encoding_key()).map_err(|_| IssueError::Key(kind))
}

impl KeyRing {
    /// Issues a token signed with the newest key of its family.
    ///
    /// # Errors
    /// Fails if there is no signing key, and in the same cases as [`issue`].
    pub fn issue<C: Claims>(
        &self,
        claims: &C,
        now: Timestamp,
        valid_for: Duration,
    ) -> Result<String, IssueError> {
        let (serial, key) = self.signing_key(&claims.family())?;
        issue(claims, &key, serial, now, valid_for)
    }

    /// Like [`issue`](Self::issue), but the token cannot be [renewed](renewal).
    ///
    /// # Errors
    /// See [`issue`](Self::issue).
    pub fn issue_without_renewal<C: Claims>(
        &self,
        claims: &C,
        now: Timestamp,
        valid_for: Duration,
    ) -> Result<String, IssueError> {
        let (serial, key) = self.signing_key(&claims.family())?;
        let envelope = Envelope {
            norenew: true,
            ..Envelope::new(claims, now, valid_for)?
        };
        sign(&envelope, C::KIND, &key, serial)
    }

    /// Issues the user token of a login, which expires when `id` says.
    ///
    /// # Errors
    /// Fails if there is no signing key or signing fails.
    pub fn issue_login(
        &self,
        claims: &UserClaims,
        id: LoginId,
        now: Timestamp,
    ) -> Result<String, IssueError> {
        let (serial, key) = self.signing_key(&claims.family())?;
        let start = (now - CLOCK_SKEW_ALLOWANCE).as_second();
        let envelope = Envelope {
            claims,
            exp: id.expires().as_second(),
            nbf: start,
            iat: start,
            jti: id.to_string(),
            aud: None,
            norenew: false,
        };
        sign(&envelope, TokenKind::User, &key, serial)
    }
}

/// Verifies a user token.
///
/// # Errors
/// Fails if the token is invalid. The error never contains the token.
pub fn verify_user(token: &str, ring: &KeyRing, now: Timestamp) -> Result<UserClaims, TokenError> {
    verify(token, ring, &TokenFamily::User, now)
}

/// Verifies a zone token. The caller must check the zone and scope with [`ZoneClaims::check`].
///
/// # Errors
/// Fails if the token is invalid. The error never contains the token.
pub fn verify_zone(token: &str, ring: &KeyRing, now: Timestamp) -> Result<ZoneClaims, TokenError> {
    verify(token, ring, &TokenFamily::Zone, now)
}

/// Verifies a dataplane token with the keys of `mesh`, the mesh of the proxy's Dataplane. The
/// caller must check the claims with [`DataplaneClaims::check`].
///
/// # Errors
/// Fails if the token is invalid. The error never contains the token.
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

/// Verifies the join token of a new node.
///
/// # Errors
/// Fails if the token is invalid. The error never contains the token.
pub fn verify_node(token: &str, ring: &KeyRing, now: Timestamp) -> Result<NodeClaims, TokenError> {
    verify(token, ring, &TokenFamily::User, now)
}

/// Returns the token ID (`jti`) used for revocation. Does not verify the token.
pub fn id(token: &str) -> Option<String> {
    let claims = decode_claims(token)?;
    claims.get("jti")?.as_str().map(str::to_owned)
}

/// Infers the token kind from its claims. Does not verify the token.
pub(crate) fn unverified_kind(token: &str) -> Option<TokenKind> {
    TokenKind::from_claims(&decode_claims(token)?)
}

/// Returns the token's expiry (`exp`). Does not verify the token.
pub fn expiry(token: &str) -> Option<Timestamp> {
    decode_claims(token)?.get("exp")?.as_f64().map(to_timestamp)
}

/// Returns when the token was issued (`iat`). Does not verify the token.
pub fn issued_at(token: &str) -> Option<Timestamp> {
    decode_claims(token)?.get("iat")?.as_f64().map(to_timestamp)
}

/// Returns the serial of the signing key (`kid`). Does not verify the token.
pub fn serial(token: &str) -> Option<u64> {
    if token.len() > MAX_TOKEN_BYTES {
        return None;
    }
    jsonwebtoken::decode_header(token).ok()?.kid?.parse().ok()
}

/// Decodes the claims without verifying the token.
fn decode_claims(token: &str) -> Option<Map<String, Value>> {
    raw_claims(token).map(lowercase_names)
}

/// Decodes the claims of any issuer's JWT, with their names unchanged. Does not verify the token.
pub fn raw_claims(token: &str) -> Option<Map<String, Value>> {
    if token.len() > MAX_TOKEN_BYTES {
        return None;
    }
    let claims = token.trim().split('.').nth(1)?;
    let claims = URL_SAFE_NO_PAD.decode(claims).ok()?;
    serde_json::from_slice(&claims).ok()
}

/// Decodes the claims of a token whose signature the caller has already verified.
pub fn read_claims<C: Claims>(token: &str) -> Option<C> {
    C::from_claims(Value::Object(decode_claims(token)?)).ok()
}

/// Decodes a join token without verifying it. This is for the joining node, which has no key yet
/// and trusts the operator who provided the token. Never use it to authenticate a caller.
///
/// # Errors
/// Returns [`TokenError::Malformed`] if this is not a join token.
pub fn read_node(token: &str) -> Result<NodeClaims, TokenError> {
    let malformed = || TokenError::Malformed {
        kind: TokenKind::Node,
        reason: "not issued by `torii global members add`",
    };
    let claims = decode_claims(token).ok_or_else(malformed)?;
    NodeClaims::from_claims(Value::Object(claims)).map_err(|_| malformed())
}

fn verify<C: Claims>(
    token: &str,
    ring: &KeyRing,
    family: &TokenFamily,
    now: Timestamp,
) -> Result<C, TokenError> {
    verify_with_credential(token, ring, family, now).map(|(claims, _)| claims)
}

/// Verifies a token and returns its claims, along with the credential needed to revalidate it
/// later.
pub(crate) fn verify_with_credential<C: Claims>(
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
    if token.len() > MAX_TOKEN_BYTES {
        return Err(malformed("longer than 16 KiB"));
    }
    let header = jsonwebtoken::decode_header(token)
        .map_err(|_| malformed("not a signed JWT with a valid header"))?;
    if !matches!(header.alg, Algorithm::RS256 | Algorithm::EdDSA) {
        return Err(malformed("not signed with RS256 or EdDSA"));
    }
    let kid = header
        .kid
        .ok_or_else(|| malformed("missing `kid` header"))?;
    let serial: u64 = kid
        .parse()
        .map_err(|_| malformed("`kid` header is not a number"))?;
    // The unverified claims are used only to improve the error message.
    let or_wrong_kind =
        |error| match decode_claims(token).and_then(|claims| TokenKind::from_claims(&claims)) {
            Some(found) if found != kind => TokenError::WrongKind { kind, found },
            _ => error,
        };
    if ring.public_key(family, serial).is_none() {
        let key = NoSigningKey::new(family, serial);
        return Err(or_wrong_kind(TokenError::UnknownKey { kind, key }));
    }
    let original = ring.original_of(token, family);
    let signed = original.as_deref().unwrap_or(token);
    let key = signed
        .rsplit_once('.')
        .and_then(|(message, signature)| {
            let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
            let mut keys = ring.verification_keys(family, serial);
            keys.find(|key| key.verifies(header.alg, message.as_bytes(), &signature))
        })
        .ok_or_else(|| or_wrong_kind(TokenError::BadSignature { kind }))?;
    let mut claims =
        decode_claims(signed).ok_or_else(|| malformed("claims are not a JSON object"))?;
    if original.is_some()
        && let Some(validity) = Validity::from_token(token)
    {
        renewal::set_validity(&mut claims, validity);
    }
    let id = claims
        .get("jti")
        .and_then(Value::as_str)
        .unwrap_or_default();
    // Before the expiry, so that a proxy that was off learns that it must stop.
    if ring.is_revoked(family, id) {
        return Err(TokenError::Revoked {
            kind,
            id: id.to_owned(),
        });
    }
    let expires_at = check_validity_period(kind, &claims, now)?;
    if id.is_empty() {
        return Err(malformed(
            "missing ID (`jti`), which is required for revocation",
        ));
    }
    let zone = claims.get("aud").and_then(Value::as_str);
    if let (Some(zone), TokenFamily::User) = (zone, family) {
        let zone = zone.to_owned();
        return Err(TokenError::OnlyForZone { zone });
    }
    let credential = Credential {
        kind,
        zone: zone.map(str::to_owned),
        family: family.clone(),
        serial,
        key: key.clone(),
        id: id.to_owned(),
        issued_at: claims
            .get("iat")
            .and_then(Value::as_f64)
            .map_or(expires_at, to_timestamp),
        expires_at,
        original_expires_at: original.as_deref().and_then(expiry),
    };
    let claims = C::from_claims(Value::Object(claims))
        .map_err(|_| malformed("claims do not match this kind of token"))?;
    Ok((claims, credential))
}

/// Returns the mesh claim and key serial of a dataplane token. Does not verify the token.
pub(crate) fn mesh_and_serial(token: &str) -> Option<(String, u64)> {
    let serial = serial(token)?;
    let claims = decode_claims(token)?;
    let mesh = claims.get("mesh").and_then(Value::as_str);
    Some((mesh.unwrap_or_default().to_owned(), serial))
}

/// Lowercases claim names, because Go matches them case-insensitively (control-plane-api §10.2).
fn lowercase_names(claims: Map<String, Value>) -> Map<String, Value> {
    claims
        .into_iter()
        .map(|(name, value)| (name.to_lowercase(), value))
        .collect()
}

/// Checks that a token is valid at `now` and returns its expiry.
fn check_validity_period(
    kind: TokenKind,
    claims: &Map<String, Value>,
    now: Timestamp,
) -> Result<Timestamp, TokenError> {
    // Claims are Unix seconds and can be fractional. `f64` is exact for any realistic date.
    let now = now.as_second() as f64;
    let number = |name: &str| claims.get(name).and_then(Value::as_f64);
    let expiry = number("exp").ok_or(TokenError::Malformed {
        kind,
        reason: "missing expiry (`exp`)",
    })?;
    if now >= expiry {
        return Err(TokenError::Expired {
            kind,
            at: to_timestamp(expiry),
        });
    }
    match claims.get("nbf") {
        None | Some(Value::Null) => Ok(to_timestamp(expiry)),
        Some(start) => match start.as_f64() {
            Some(start) if now >= start => Ok(to_timestamp(expiry)),
            Some(start) => Err(TokenError::NotYetValid {
                kind,
                from: to_timestamp(start),
            }),
            None => Err(TokenError::Malformed {
                kind,
                reason: "`nbf` is not a number",
            }),
        },
    }
}

/// Converts Unix seconds to a timestamp, clamping values that are out of range.
fn to_timestamp(seconds: f64) -> Timestamp {
    // The cast saturates.
    Timestamp::from_second(seconds as i64).unwrap_or(if seconds < 0.0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    })
}

/// Extracts the token from a REST `Authorization` header. The prefix must be exactly `Bearer `
/// (control-plane-api §8.3). Returns `None` for other schemes.
pub fn bearer(header: &str) -> Option<&str> {
    header.strip_prefix("Bearer ").map(str::trim)
}

/// Extracts the token from gRPC metadata, where a `Bearer ` or `bearer ` prefix is optional
/// (kds §3.4, control-plane-api §12.2).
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
