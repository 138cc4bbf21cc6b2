//! Authenticated callers.
//!
//! Functions that act on behalf of a caller take a [`Principal`], and only this module can
//! construct one, so authentication cannot be skipped by accident.
//!
//! A principal retains enough of its token to be revalidated later, because keys can be deleted and
//! tokens can expire or be revoked.

mod proxy;

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use torii_resource::edge::{Confirmations, OnUnprotected};

use crate::keyring::{KeyRing, NoSigningKey};
use crate::keys::{PublicKey, TokenFamily};
use crate::rbac::Identity;
use crate::token::{
    self, IssueError, JoinClaims, NodeClaims, TokenError, TokenKind, UserClaims, ZoneClaims,
    ZoneScope,
};
use crate::validity::Validity;
pub use proxy::{DataplaneToken, ProxyToken, ZoneProxyToken};

/// An authenticated caller. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Principal {
    identity: Identity,
    /// `None` if an operator allowed the caller to connect without a token. That approval lasts as
    /// long as the process. Also `None` for the author of a rollout.
    credential: Option<Arc<Credential>>,
    /// The reason that the caller gives for skipping a required rollout.
    emergency: Option<Arc<str>>,
    on_unprotected: OnUnprotected,
    confirmations: Confirmations,
}

/// The parts of a verified token that are needed to revalidate it.
#[derive(Clone)]
pub(crate) struct Credential {
    pub(crate) kind: TokenKind,
    /// The only zone that accepts the token, if it is restricted to one.
    pub(crate) zone: Option<String>,
    pub(crate) family: TokenFamily,
    pub(crate) serial: u64,
    pub(crate) key: PublicKey,
    pub(crate) id: String,
    pub(crate) issued_at: Timestamp,
    pub(crate) expires_at: Timestamp,
    /// Set for a successor from this zone.
    pub(crate) original_expires_at: Option<Timestamp>,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} token {}, expires {}",
            self.kind, self.id, self.expires_at
        )
    }
}

impl Credential {
    fn revalidate(&self, ring: &KeyRing, now: Timestamp) -> Result<(), TokenError> {
        let kind = self.kind;
        if now >= self.expires_at {
            let at = self.expires_at;
            return Err(TokenError::Expired { kind, at });
        }
        let mut keys = ring.verification_keys(&self.family, self.serial);
        if !keys.any(|key| key.is_same_key(&self.key)) {
            let key = NoSigningKey::new(&self.family, self.serial);
            return Err(TokenError::UnknownKey { kind, key });
        }
        if ring.is_revoked(&self.family, &self.id) {
            let id = self.id.clone();
            return Err(TokenError::Revoked { kind, id });
        }
        Ok(())
    }
}

impl Principal {
    /// Authenticates a user token or a join token.
    ///
    /// # Errors
    /// Fails if the token is invalid.
    pub fn user(token: &str, ring: &KeyRing, now: Timestamp) -> Result<Self, TokenError> {
        let user =
            token::verify_with_credential::<UserClaims>(token, ring, &TokenFamily::User, now);
        match user {
            Ok((claims, credential)) if !claims.name.is_empty() => {
                Ok(Self::with_credential(claims.identity(), credential))
            }
            // Join tokens are also signed with the user token keys. Verify again so that errors
            // name the right token kind.
            _ if token::read_node(token).is_ok() => {
                let (claims, credential) = token::verify_with_credential::<NodeClaims>(
                    token,
                    ring,
                    &TokenFamily::User,
                    now,
                )?;
                Ok(Self::with_credential(claims.identity(), credential))
            }
            _ if token::unverified_kind(token) == Some(TokenKind::Join) => {
                let (JoinClaims { join: grant }, credential) =
                    token::verify_with_credential(token, ring, &TokenFamily::User, now)?;
                let identity = Identity::JoiningHost {
                    invitation: credential.id.clone(),
                    grant,
                };
                Ok(Self::with_credential(identity, credential))
            }
            Ok(_) => Err(TokenError::Malformed {
                kind: TokenKind::User,
                reason: "missing user name",
            }),
            Err(error) => Err(error),
        }
    }

    /// Authenticates a user of `zone`, with a token of that zone or of its global control plane.
    ///
    /// # Errors
    /// Fails if the token is invalid or restricted to another zone.
    pub fn user_in_zone(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        match Self::user(token, ring, now) {
            Err(TokenError::UnknownKey { .. } | TokenError::BadSignature { .. }) => {}
            result => return result,
        }
        let family = TokenFamily::GlobalUser;
        let (claims, credential) =
            token::verify_with_credential::<UserClaims>(token, ring, &family, now)?;
        // Join tokens are signed with the same keys.
        if claims.name.is_empty() {
            return Err(TokenError::Malformed {
                kind: TokenKind::User,
                reason: "missing user name",
            });
        }
        match &credential.zone {
            Some(only) if only != zone => Err(TokenError::OnlyForZone { zone: only.clone() }),
            _ => Ok(Self::with_credential(claims.identity(), credential)),
        }
    }

    /// Issues a copy of this user's token that only `zone` accepts, so that a compromised zone
    /// cannot use it anywhere else. The copy expires and is revoked together with the original.
    /// Returns `None` if the caller is not a user.
    ///
    /// # Errors
    /// Fails if this control plane does not have the token's private signing key.
    pub fn token_for_zone(&self, zone: &str, ring: &KeyRing) -> Result<Option<String>, IssueError> {
        let (Identity::User { name, groups }, Some(credential)) =
            (&self.identity, &self.credential)
        else {
            return Ok(None);
        };
        let claims = UserClaims {
            name: name.clone(),
            groups: groups.clone(),
        };
        token::copy_for_zone(&claims, credential, zone, ring).map(Some)
    }

    /// Returns whether the caller's token was signed by the key with this family and serial.
    pub fn is_signed_by(&self, family: &TokenFamily, serial: u64) -> bool {
        let credential = self.credential.as_ref();
        credential
            .is_some_and(|credential| credential.family == *family && credential.serial == serial)
    }

    /// Authenticates the control plane of `zone` with a zone token.
    ///
    /// # Errors
    /// Fails if the token is invalid, or was issued for another zone or scope.
    pub fn zone(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let (claims, credential) =
            token::verify_with_credential::<ZoneClaims>(token, ring, &TokenFamily::Zone, now)?;
        claims.check(zone, ZoneScope::ControlPlane)?;
        let identity = Identity::Zone {
            name: zone.to_owned(),
        };
        Ok(Self::with_credential(identity, credential))
    }

    /// Admits a zone control plane without a token. Returns `None` unless `is_allowed` reports that
    /// an operator allowed this zone.
    pub fn tokenless_zone(zone: &str, is_allowed: impl FnOnce(&str) -> bool) -> Option<Self> {
        is_allowed(zone).then(|| Self {
            identity: Identity::Zone {
                name: zone.to_owned(),
            },
            credential: None,
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
            confirmations: Confirmations::default(),
        })
    }

    /// Returns the user who was authenticated with the token `token_id` when they started a rollout, or
    /// `None` if it has been revoked. A rollout can take longer than a token is valid.
    pub fn rollout_author(
        name: &str,
        groups: &[String],
        token_id: &str,
        ring: &KeyRing,
    ) -> Option<Self> {
        let families = [TokenFamily::User, TokenFamily::GlobalUser];
        let is_revoked = families
            .iter()
            .any(|family| ring.is_revoked(family, token_id));
        (!is_revoked).then(|| Self {
            identity: Identity::user(name.to_owned(), groups.to_vec()),
            credential: None,
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
            confirmations: Confirmations::default(),
        })
    }

    /// Sets the reason that the caller gives for skipping a required rollout.
    #[must_use]
    pub fn with_emergency(self, reason: Option<&str>) -> Self {
        Self {
            emergency: reason.map(Arc::from),
            ..self
        }
    }

    /// Returns the reason that the caller gives for skipping a required rollout.
    pub fn emergency(&self) -> Option<&str> {
        self.emergency.as_deref()
    }

    /// Sets what the caller's writes do if requests would lose a restriction.
    #[must_use]
    pub fn with_unprotected(self, on_unprotected: OnUnprotected) -> Self {
        Self {
            on_unprotected,
            ..self
        }
    }

    /// Returns what the caller's writes do if requests would lose a restriction.
    pub const fn on_unprotected(&self) -> OnUnprotected {
        self.on_unprotected
    }

    /// Sets the side effects that the caller accepts.
    #[must_use]
    pub fn with_confirmations(self, confirmations: Confirmations) -> Self {
        Self {
            confirmations,
            ..self
        }
    }

    /// Returns the side effects that the caller accepts.
    pub const fn confirmations(&self) -> &Confirmations {
        &self.confirmations
    }

    fn with_credential(identity: Identity, credential: Credential) -> Self {
        Self {
            identity,
            credential: Some(Arc::new(credential)),
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
            confirmations: Confirmations::default(),
        }
    }

    /// Returns the caller's identity.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns whether the caller authenticated with a token rather than by operator approval.
    pub fn has_token(&self) -> bool {
        self.credential.is_some()
    }

    /// Returns the token ID used for revocation, or `None` if the caller has no token.
    pub fn token_id(&self) -> Option<&str> {
        Some(&self.credential.as_ref()?.id)
    }

    /// Returns the token's validity period, or `None` if the caller has no token.
    pub fn validity(&self) -> Option<Validity> {
        self.credential.as_ref().map(|credential| Validity {
            from: credential.issued_at,
            until: credential.expires_at,
        })
    }

    /// Returns the expiry of the token in a proxy's file, if the proxy has presented a successor.
    pub fn original_expires(&self) -> Option<Timestamp> {
        self.credential.as_ref()?.original_expires_at
    }

    /// Returns when the token expires, or `None` if the caller has no token.
    pub fn expires(&self) -> Option<Timestamp> {
        self.credential
            .as_ref()
            .map(|credential| credential.expires_at)
    }

    /// Checks that the caller's token is still valid with the current keys and revocation lists.
    ///
    /// # Errors
    /// Fails if the token has expired or was revoked, or if its signing key was removed or
    /// replaced.
    pub fn revalidate(&self, ring: &KeyRing, now: Timestamp) -> Result<(), TokenError> {
        self.credential
            .as_ref()
            .map_or(Ok(()), |credential| credential.revalidate(ring, now))
    }
}

#[cfg(test)]
mod tests;
