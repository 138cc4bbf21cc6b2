//! A data plane proxy whose token fits its Dataplane. What holds state for proxies asks for one.

use bytes::Bytes;
use prost::Message as _;

use torii_auth::rbac::{Action, check};
use torii_auth::{Principal, ProxyToken, TokenError, TokenKind, ZoneScope};
use torii_mesh::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::{AdmissionContext, CompactMap, Mode, ParsedResource};

/// Only [`prove`](Self::prove) makes one.
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedProxy {
    id: ProxyId,
    token: ProxyToken,
    proof: Principal,
}

/// Why a token is not that of a proxy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyAuthError {
    /// Token that does not fit.
    #[error("{}", .0.told())]
    Token(#[from] TokenError),
    /// Identity without the right to ADS.
    #[error(transparent)]
    Denied(#[from] torii_auth::PermissionDenied),
    /// Dataplane that cannot be read, so that no token fits it.
    #[error("the Dataplane cannot be read: {0}")]
    Dataplane(#[from] prost::DecodeError),
}

/// Whether a proxy may use the token at all, whatever it is stored as: to be asked before that is looked up, so that the answer
/// does not tell whether there is such a proxy.
///
/// # Errors
/// Whose the token is.
pub(crate) fn may_be(token: &ProxyToken, id: &ProxyId) -> Result<(), TokenError> {
    match token {
        ProxyToken::Dataplane(token) if !id.is_of_zone() => token.may_be(&id.mesh, &id.name),
        ProxyToken::Zone(token) if id.is_of_zone() => token.proof(scope(id), &id.name).map(drop),
        _ => Err(of_other_sort(id)),
    }
}

/// Scope that the token of a proxy of the zone itself needs.
fn scope(id: &ProxyId) -> ZoneScope {
    if id.is_egress() {
        ZoneScope::Egress
    } else {
        ZoneScope::Ingress
    }
}

/// The token is one of a data plane for a proxy of the zone, or the other way round.
fn of_other_sort(id: &ProxyId) -> TokenError {
    let (kind, found) = if id.is_of_zone() {
        (TokenKind::Zone, TokenKind::Dataplane)
    } else {
        (TokenKind::Dataplane, TokenKind::Zone)
    };
    TokenError::OtherSort { kind, found }
}

impl AuthenticatedProxy {
    /// Holds a genuine token against the Dataplane of a proxy.
    ///
    /// # Errors
    /// Why it is not that proxy's.
    pub(crate) fn prove(
        token: &ProxyToken,
        id: &ProxyId,
        spec: &Bytes,
        labels: &CompactMap,
    ) -> Result<Self, ProxyAuthError> {
        let proof = match token {
            ProxyToken::Dataplane(token) if !id.is_of_zone() => {
                let dataplane = Dataplane::decode(spec.clone())?;
                token.proof(&id.mesh, &id.name, labels, &dataplane)?
            }
            ProxyToken::Zone(token) if id.is_of_zone() => token.proof(scope(id), &id.name)?,
            _ => return Err(of_other_sort(id).into()),
        };
        check(proof.identity(), Action::Ads)?;
        Ok(Self {
            id: id.clone(),
            token: token.clone(),
            proof,
        })
    }

    /// The same of a proxy that brings the Dataplane itself to the control plane `mode`. `by_name`: whether a token without a
    /// service is enough.
    ///
    /// # Errors
    /// Why it is not that proxy's, or may not be.
    pub(crate) fn bring(
        token: &ProxyToken,
        id: &ProxyId,
        resource: &ParsedResource,
        (mode, by_name): (&Mode, bool),
    ) -> Result<Self, ProxyAuthError> {
        if let ProxyToken::Dataplane(token) = token
            && !by_name
        {
            token.may_bring(&Dataplane::decode(resource.spec.clone())?)?;
        }
        // As it will be stored: in which zone it is, is not for the proxy to say.
        let place = AdmissionContext {
            mode,
            mesh: &id.mesh,
            name: &id.name,
            create: false,
        };
        let spec = resource.kind.judge(&resource.spec, &place)?.spec;
        Self::prove(token, id, &spec.into(), &resource.labels)
    }

    /// Id of the proxy.
    pub(crate) fn id(&self) -> &ProxyId {
        &self.id
    }

    /// Proof that its token has given.
    pub(crate) fn proof(&self) -> &Principal {
        &self.proof
    }

    /// Looks again, when the Dataplane is another.
    ///
    /// # Errors
    /// Why the token is not that proxy's any more.
    pub(crate) fn fits(&self, spec: &Bytes, labels: &CompactMap) -> Result<(), ProxyAuthError> {
        Self::prove(&self.token, &self.id, spec, labels).map(drop)
    }
}
