//! Authenticated callers.
//!
//! Functions that act on behalf of a caller take a [`Principal`], and only this module can
//! construct one, so authentication cannot be skipped by accident.
//!
//! A principal retains enough of its token to be revalidated later, because keys can be deleted and
//! tokens can expire or be revoked.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use torii_resource::edge::OnUnprotected;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::CompactMap;
use torii_resource::tags::ZONE;

use crate::keyring::{KeyRing, NoSigningKey};
use crate::keys::{FIRST_ZONE_SERIAL, PublicKey, TokenFamily};
use crate::rbac::Identity;
use crate::token::{
    self, DataplaneClaims, IssueError, JoinClaims, NodeClaims, TokenError, TokenKind, UserClaims,
    ZoneClaims, ZoneScope,
};
use crate::validity::Validity;

/// Maximum number of meshes whose keys are tried for a token without a mesh claim. Bounds the cost
/// of an unauthenticated request.
const MAX_CANDIDATE_MESHES: usize = 16;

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
                let (JoinClaims { join: name, .. }, credential) =
                    token::verify_with_credential(token, ring, &TokenFamily::User, now)?;
                let identity = Identity::JoiningHost { name };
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

    fn with_credential(identity: Identity, credential: Credential) -> Self {
        Self {
            identity,
            credential: Some(Arc::new(credential)),
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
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

/// A verified dataplane token. Call [`authenticate`](Self::authenticate) to check its claims
/// against a Dataplane.
#[derive(Clone)]
pub struct DataplaneToken {
    mesh: String,
    raw: Arc<str>,
    claims: Arc<DataplaneClaims>,
    credential: Arc<Credential>,
}

impl fmt::Debug for DataplaneToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} for mesh {}", self.credential, self.mesh)
    }
}

impl DataplaneToken {
    /// Returns the mesh whose key signed the token.
    pub fn mesh(&self) -> &str {
        &self.mesh
    }

    /// Returns the original token if the global control plane issued it, or `None` if a zone signed it
    /// with its own key.
    pub fn global_token(&self) -> Option<&Arc<str>> {
        (self.credential.serial < FIRST_ZONE_SERIAL).then_some(&self.raw)
    }

    /// Checks that the token can be used in `zone`, independently of any Dataplane.
    ///
    /// # Errors
    /// Fails if the token is restricted to other zones.
    pub fn check_zone(&self, zone: &str) -> Result<(), TokenError> {
        match self.claims.tags.get(ZONE) {
            Some(zones) if !zones.contains(zone) => Err(TokenError::WrongTags {
                tag: ZONE.to_owned(),
                allowed: zones.iter().cloned().collect(),
                found: vec![zone.to_owned()],
            }),
            _ => Ok(()),
        }
    }

    /// Verifies a token before the proxy is known, using the keys of the mesh in the token. If the
    /// token has no mesh claim (control-plane-api §10.5), the keys of the first 16 meshes are
    /// tried.
    ///
    /// # Errors
    /// Fails if the token is invalid.
    pub fn verify(token: &str, ring: &KeyRing, now: Timestamp) -> Result<Self, TokenError> {
        let Some((mesh, serial)) = token::mesh_and_serial(token) else {
            return Self::verify_for_mesh(token, "", ring, now);
        };
        if !mesh.is_empty() {
            return Self::verify_for_mesh(token, &mesh, ring, now);
        }
        let mut last_error = None;
        for mesh in ring.meshes_with_serial(serial).take(MAX_CANDIDATE_MESHES) {
            match Self::verify_for_mesh(token, mesh, ring, now) {
                Err(error @ TokenError::BadSignature { .. }) => last_error = Some(error),
                verified => return verified,
            }
        }
        Err(last_error.unwrap_or(TokenError::BadSignature {
            kind: TokenKind::Dataplane,
        }))
    }

    /// Verifies a token with the keys of `mesh`.
    ///
    /// # Errors
    /// Fails if the token is invalid.
    pub fn verify_for_mesh(
        token: &str,
        mesh: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let family = TokenFamily::Dataplane {
            mesh: mesh.to_owned(),
        };
        let (claims, credential) = token::verify_with_credential(token, ring, &family, now)?;
        Ok(Self {
            mesh: mesh.to_owned(),
            raw: Arc::from(ring.original_of(token, &family).as_deref().unwrap_or(token)),
            claims: Arc::new(claims),
            credential: Arc::new(credential),
        })
    }

    /// Checks the token's mesh and name claims. Call this before looking up the Dataplane, so that
    /// the response does not reveal whether it exists.
    ///
    /// # Errors
    /// Fails if the token was issued for another mesh or proxy.
    pub fn check_proxy(&self, mesh: &str, name: &str) -> Result<(), TokenError> {
        if self.mesh != mesh {
            return Err(TokenError::WrongMesh {
                claimed: self.mesh.clone(),
                mesh: mesh.to_owned(),
            });
        }
        if !self.claims.name.is_empty() && self.claims.name != name {
            return Err(TokenError::WrongName {
                claimed: self.claims.name.clone(),
                name: name.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the verified claims.
    pub fn claims(&self) -> &DataplaneClaims {
        &self.claims
    }

    /// Checks the token's claims against a Dataplane and returns the proxy's principal.
    ///
    /// # Errors
    /// Returns an error for the first claim that does not match.
    pub fn authenticate(
        &self,
        mesh: &str,
        name: &str,
        labels: &CompactMap,
        dataplane: &Dataplane,
    ) -> Result<Principal, TokenError> {
        self.check_proxy(mesh, name)?;
        self.claims.check(mesh, name, labels, dataplane)?;
        let identity = Identity::Dataplane {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        };
        Ok(Principal {
            identity,
            credential: Some(Arc::clone(&self.credential)),
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
        })
    }
}

/// A verified token of a zone ingress or zone egress.
#[derive(Clone, Debug)]
pub struct ZoneProxyToken {
    zone: Arc<str>,
    claims: Arc<ZoneClaims>,
    credential: Arc<Credential>,
}

impl ZoneProxyToken {
    /// Verifies a token presented to the control plane of `zone`.
    ///
    /// # Errors
    /// Fails if the token is invalid or is not for an ingress or egress of this zone.
    pub fn verify(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let (claims, credential) =
            token::verify_with_credential::<ZoneClaims>(token, ring, &TokenFamily::Zone, now)?;
        // Proxies cannot use a control plane token.
        claims.check_any_proxy(zone)?;
        Ok(Self {
            zone: Arc::from(zone),
            claims: Arc::new(claims),
            credential: Arc::new(credential),
        })
    }

    /// Returns the principal of the zone proxy with this scope and name.
    ///
    /// # Errors
    /// Fails if the token does not have `scope` or was issued for another zone.
    pub fn authenticate(&self, scope: ZoneScope, name: &str) -> Result<Principal, TokenError> {
        self.claims.check(&self.zone, scope)?;
        let identity = Identity::ZoneProxy {
            scope,
            name: name.to_owned(),
        };
        Ok(Principal {
            identity,
            credential: Some(Arc::clone(&self.credential)),
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
        })
    }
}

/// A verified token of any proxy that a zone configures.
#[derive(Clone, Debug)]
pub enum ProxyToken {
    /// A dataplane token.
    Dataplane(DataplaneToken),
    /// A zone token for an ingress or egress.
    Zone(ZoneProxyToken),
}

impl ProxyToken {
    /// Returns the token's ID, which a renewal keeps.
    pub fn id(&self) -> &str {
        match self {
            Self::Dataplane(token) => &token.credential.id,
            Self::Zone(token) => &token.credential.id,
        }
    }

    /// Verifies a token presented to the control plane of `zone`. The token's claims determine its
    /// kind.
    ///
    /// # Errors
    /// Fails if the token is invalid.
    pub fn verify(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        if token::unverified_kind(token) == Some(TokenKind::Zone) {
            ZoneProxyToken::verify(token, zone, ring, now).map(Self::Zone)
        } else {
            DataplaneToken::verify(token, ring, now).map(Self::Dataplane)
        }
    }
}

#[cfg(test)]
mod tests;
