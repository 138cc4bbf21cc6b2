//! The verified tokens of proxies.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::CompactMap;
use torii_resource::edge::{Confirmations, OnUnprotected};
use torii_resource::tags::ZONE;

use super::{Credential, Principal};
use crate::keyring::KeyRing;
use crate::keys::{FIRST_ZONE_SERIAL, TokenFamily};
use crate::rbac::Identity;
use crate::token;
use crate::token::{DataplaneClaims, TokenError, TokenKind, ZoneClaims, ZoneScope};

/// Maximum number of meshes whose keys are tried for a token without a mesh claim. Bounds the cost
/// of an unauthenticated request.
const MAX_CANDIDATE_MESHES: usize = 16;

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
            confirmations: Confirmations::default(),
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
            confirmations: Confirmations::default(),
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
