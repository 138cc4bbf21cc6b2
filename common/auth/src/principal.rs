//! Proofs: a caller who has shown who he is. Functions that act on behalf of a caller ask for one, and only the
//! verifications of this file make one, so that nothing can be done for a caller who has not.
//!
//! A proof also holds what it takes to look again later: keys go, tokens end and are revoked.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::CompactMap;
use torii_resource::tags::ZONE;

use crate::keyring::{KeyRing, NoSigningKey};
use crate::keys::{OF_ZONES, PublicKey, TokenFamily};
use crate::rbac::Identity;
use crate::token::{
    self, DataplaneClaims, NodeClaims, TokenError, TokenKind, UserClaims, ZoneClaims, ZoneScope,
};
use crate::validity::Validity;

/// Meshes whose keys are tried for a token that does not say its mesh: the cost of a stranger's call has an end.
const MESHES: usize = 16;

/// A caller who has proved who he is. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Principal {
    identity: Identity,
    /// `None`: it was an operator's word that let the caller in, and it stands as long as the process.
    credential: Option<Arc<Credential>>,
}

/// Facts that are remembered of a token that was good.
#[derive(Clone)]
pub(crate) struct Credential {
    pub(crate) kind: TokenKind,
    pub(crate) family: TokenFamily,
    pub(crate) serial: u64,
    pub(crate) key: PublicKey,
    pub(crate) id: String,
    pub(crate) issued: Timestamp,
    pub(crate) expires: Timestamp,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} token {}, until {}", self.kind, self.id, self.expires)
    }
}

impl Credential {
    fn holds(&self, ring: &KeyRing, now: Timestamp) -> Result<(), TokenError> {
        let kind = self.kind;
        if now >= self.expires {
            let at = self.expires;
            return Err(TokenError::Expired { kind, at });
        }
        let key = ring.public_key(&self.family, self.serial);
        if !key.is_some_and(|key| key.is(&self.key)) {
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
    /// A user, or a machine that was invited to become a node, by the token that it sends.
    ///
    /// # Errors
    /// What is wrong with the token.
    pub fn user(token: &str, ring: &KeyRing, now: Timestamp) -> Result<Self, TokenError> {
        let user = token::verified::<UserClaims>(token, ring, &TokenFamily::User, now);
        match user {
            Ok((claims, credential)) if !claims.name.is_empty() => {
                Ok(Self::by(claims.identity(), credential))
            }
            // A node's token is signed with the users' keys too; what is wrong with it has words of its own.
            _ if token::read_node(token).is_ok() => {
                let (claims, credential) =
                    token::verified::<NodeClaims>(token, ring, &TokenFamily::User, now)?;
                Ok(Self::by(claims.identity(), credential))
            }
            Ok(_) => Err(TokenError::Malformed {
                kind: TokenKind::User,
                reason: "it has no name",
            }),
            Err(error) => Err(error),
        }
    }

    /// The control plane of `zone`, by its token.
    ///
    /// # Errors
    /// What is wrong with the token, or whose it is.
    pub fn zone(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let (claims, credential) =
            token::verified::<ZoneClaims>(token, ring, &TokenFamily::Zone, now)?;
        claims.check(zone, ZoneScope::ControlPlane)?;
        let identity = Identity::Zone {
            name: zone.to_owned(),
        };
        Ok(Self::by(identity, credential))
    }

    /// The control plane of a zone that sends no token, if an operator lets it in. `None`: nobody did.
    pub fn named_zone(zone: &str, admitted: impl FnOnce(&str) -> bool) -> Option<Self> {
        admitted(zone).then(|| Self {
            identity: Identity::Zone {
                name: zone.to_owned(),
            },
            credential: None,
        })
    }

    fn by(identity: Identity, credential: Credential) -> Self {
        Self {
            identity,
            credential: Some(Arc::new(credential)),
        }
    }

    /// Identity of the caller.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Whether a token has shown it, not an operator's word.
    pub fn by_token(&self) -> bool {
        self.credential.is_some()
    }

    /// The id of its token, by which that can be revoked; `None`: there is none.
    pub fn token_id(&self) -> Option<&str> {
        Some(&self.credential.as_ref()?.id)
    }

    /// From when until when its token is good; `None`: there is none.
    pub fn validity(&self) -> Option<Validity> {
        self.credential.as_ref().map(|credential| Validity {
            from: credential.issued,
            until: credential.expires,
        })
    }

    /// Expiry; `None`: the proof does not end by itself.
    pub fn expires(&self) -> Option<Timestamp> {
        self.credential
            .as_ref()
            .map(|credential| credential.expires)
    }

    /// Looks again: whether the caller would still be let in with the keys and revocations that there are now.
    ///
    /// # Errors
    /// Why he would not.
    pub fn holds(&self, ring: &KeyRing, now: Timestamp) -> Result<(), TokenError> {
        self.credential
            .as_ref()
            .map_or(Ok(()), |credential| credential.holds(ring, now))
    }
}

/// A genuine token of a data plane. Whose it is shows only when it is held against a Dataplane: [`proof`](Self::proof).
#[derive(Clone)]
pub struct DataplaneToken {
    mesh: String,
    text: Arc<str>,
    claims: Arc<DataplaneClaims>,
    credential: Arc<Credential>,
}

impl fmt::Debug for DataplaneToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of mesh {}", self.credential, self.mesh)
    }
}

impl DataplaneToken {
    /// The mesh whose key has signed it.
    pub fn mesh(&self) -> &str {
        &self.mesh
    }

    /// The token itself, if the global has made it: `None` for one that a zone has made with a key of its own.
    pub fn of_global(&self) -> Option<&Arc<str>> {
        (self.credential.serial < OF_ZONES).then_some(&self.text)
    }

    /// Whether a proxy in this zone may use the token at all, whatever its Dataplane says.
    ///
    /// # Errors
    /// When it is for other zones.
    pub fn may_be_in(&self, zone: &str) -> Result<(), TokenError> {
        match self.claims.tags.get(ZONE) {
            Some(zones) if !zones.contains(zone) => Err(TokenError::WrongTags {
                tag: ZONE.to_owned(),
                allowed: zones.iter().cloned().collect(),
                found: vec![zone.to_owned()],
            }),
            _ => Ok(()),
        }
    }

    /// Verifies a token before anything is known of the proxy: the mesh whose key has to have signed it is the one that
    /// the token says. For one that says none (control-plane-api §10.5) the keys of the first 16 meshes are tried.
    ///
    /// # Errors
    /// What is wrong with the token.
    pub fn verify(token: &str, ring: &KeyRing, now: Timestamp) -> Result<Self, TokenError> {
        let Some((mesh, serial)) = token::mesh_and_serial(token) else {
            return Self::of_mesh(token, "", ring, now);
        };
        if !mesh.is_empty() {
            return Self::of_mesh(token, &mesh, ring, now);
        }
        let mut refused = None;
        for mesh in ring.meshes_with(serial).take(MESHES) {
            match Self::of_mesh(token, mesh, ring, now) {
                Err(error @ TokenError::BadSignature { .. }) => refused = Some(error),
                verified => return verified,
            }
        }
        Err(refused.unwrap_or(TokenError::BadSignature {
            kind: TokenKind::Dataplane,
        }))
    }

    /// Verifies a token with the keys of this mesh.
    ///
    /// # Errors
    /// What is wrong with the token.
    pub fn of_mesh(
        token: &str,
        mesh: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let family = TokenFamily::Dataplane {
            mesh: mesh.to_owned(),
        };
        let (claims, credential) = token::verified(token, ring, &family, now)?;
        Ok(Self {
            mesh: mesh.to_owned(),
            text: Arc::from(token),
            claims: Arc::new(claims),
            credential: Arc::new(credential),
        })
    }

    /// Whether a proxy of this mesh and name may use the token at all, whatever its Dataplane says: to be asked before
    /// one is looked up, so that the answer does not tell whether there is one.
    ///
    /// # Errors
    /// Whose the token is.
    pub fn may_be(&self, mesh: &str, name: &str) -> Result<(), TokenError> {
        if self.mesh != mesh {
            return Err(TokenError::WrongMesh {
                token: self.mesh.clone(),
                mesh: mesh.to_owned(),
            });
        }
        if !self.claims.name.is_empty() && self.claims.name != name {
            return Err(TokenError::WrongName {
                token: self.claims.name.clone(),
                name: name.to_owned(),
            });
        }
        Ok(())
    }

    /// Whether a proxy with this token may bring the Dataplane itself, see [`DataplaneClaims::check_brought`].
    ///
    /// # Errors
    /// When the token does not say which service the proxy may be.
    pub fn may_bring(&self, dataplane: &Dataplane) -> Result<(), TokenError> {
        self.claims.check_brought(dataplane)
    }

    /// The proxy of this Dataplane, if the token fits it.
    ///
    /// # Errors
    /// The first claim that does not fit.
    pub fn proof(
        &self,
        mesh: &str,
        name: &str,
        labels: &CompactMap,
        dataplane: &Dataplane,
    ) -> Result<Principal, TokenError> {
        self.may_be(mesh, name)?;
        self.claims.check(mesh, name, labels, dataplane)?;
        let identity = Identity::Dataplane {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        };
        Ok(Principal {
            identity,
            credential: Some(Arc::clone(&self.credential)),
        })
    }
}

/// A genuine token of a zone's ingress or egress.
#[derive(Clone, Debug)]
pub struct ZoneProxyToken {
    zone: Arc<str>,
    claims: Arc<ZoneClaims>,
    credential: Arc<Credential>,
}

impl ZoneProxyToken {
    /// Verifies a token in the control plane of `zone`.
    ///
    /// # Errors
    /// What is wrong with the token, or that it is for no proxy of the zone.
    pub fn verify(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        let (claims, credential) =
            token::verified::<ZoneClaims>(token, ring, &TokenFamily::Zone, now)?;
        // That of a control plane is good for no proxy.
        claims.check_any_proxy(zone)?;
        Ok(Self {
            zone: Arc::from(zone),
            claims: Arc::new(claims),
            credential: Arc::new(credential),
        })
    }

    /// The proxy of this sort and name, if the token is one for such proxies of the zone.
    ///
    /// # Errors
    /// What else it is for.
    pub fn proof(&self, scope: ZoneScope, name: &str) -> Result<Principal, TokenError> {
        self.claims.check(&self.zone, scope)?;
        let identity = Identity::ZoneProxy {
            scope,
            name: name.to_owned(),
        };
        Ok(Principal {
            identity,
            credential: Some(Arc::clone(&self.credential)),
        })
    }
}

/// A genuine token of any proxy that a zone configures.
#[derive(Clone, Debug)]
pub enum ProxyToken {
    /// A token of a mesh.
    Dataplane(DataplaneToken),
    /// A token of the zone itself.
    Zone(ZoneProxyToken),
}

impl ProxyToken {
    /// Verifies a token in the control plane of `zone`, as what it says it is.
    ///
    /// # Errors
    /// What is wrong with the token.
    pub fn verify(
        token: &str,
        zone: &str,
        ring: &KeyRing,
        now: Timestamp,
    ) -> Result<Self, TokenError> {
        if token::sort(token) == Some(TokenKind::Zone) {
            ZoneProxyToken::verify(token, zone, ring, now).map(Self::Zone)
        } else {
            DataplaneToken::verify(token, ring, now).map(Self::Dataplane)
        }
    }
}

#[cfg(test)]
mod tests;
