//! Proof that a proxy's token matches its Dataplane. Components that hold per-proxy state require
//! an [`AuthenticatedProxy`].

use bytes::Bytes;
use prost::Message as _;

use torii_auth::rbac::{Action, check};
use torii_auth::{Principal, ProxyToken, TokenError, TokenKind, ZoneScope};
use torii_mesh::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::{AdmissionContext, CompactMap, Mode, ParsedResource};

/// A proxy whose token matches its Dataplane. Created only by [`authorize`](Self::authorize).
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedProxy {
    id: ProxyId,
    token: ProxyToken,
    principal: Principal,
}

/// Why a token does not authorize a proxy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyAuthError {
    /// The token does not match the proxy.
    #[error("{}", .0.client_message())]
    Token(#[from] TokenError),
    /// The principal has no permission to use ADS.
    #[error(transparent)]
    Denied(#[from] torii_auth::PermissionDenied),
    /// The Dataplane cannot be decoded, so no token can match it.
    #[error("failed to decode Dataplane: {0}")]
    Dataplane(#[from] prost::DecodeError),
}

/// Checks the token against the proxy id alone. Call this before looking up the Dataplane, so that
/// the response does not reveal whether the proxy exists.
///
/// # Errors
/// Fails if the token was issued for a different proxy or proxy type.
pub(crate) fn check_token_subject(token: &ProxyToken, id: &ProxyId) -> Result<(), TokenError> {
    match token {
        ProxyToken::Dataplane(token) if !id.is_zone_proxy() => {
            token.check_proxy(&id.mesh, &id.name)
        }
        ProxyToken::Zone(token) if id.is_zone_proxy() => {
            token.authenticate(required_scope(id), &id.name).map(drop)
        }
        _ => Err(wrong_token_kind(id)),
    }
}

/// Returns the zone token scope that an ingress or egress requires.
fn required_scope(id: &ProxyId) -> ZoneScope {
    if id.is_egress() {
        ZoneScope::Egress
    } else {
        ZoneScope::Ingress
    }
}

/// Returns the error for a dataplane token used by a zone proxy, or the reverse.
fn wrong_token_kind(id: &ProxyId) -> TokenError {
    let (kind, found) = if id.is_zone_proxy() {
        (TokenKind::Zone, TokenKind::Dataplane)
    } else {
        (TokenKind::Dataplane, TokenKind::Zone)
    };
    TokenError::WrongKind { kind, found }
}

impl AuthenticatedProxy {
    /// Checks a verified token against a proxy's Dataplane.
    ///
    /// # Errors
    /// Fails if the token does not match the Dataplane or does not permit ADS.
    pub(crate) fn authorize(
        token: &ProxyToken,
        id: &ProxyId,
        spec: &Bytes,
        labels: &CompactMap,
    ) -> Result<Self, ProxyAuthError> {
        let principal = match token {
            ProxyToken::Dataplane(token) if !id.is_zone_proxy() => {
                let dataplane = Dataplane::decode(spec.clone())?;
                token.authenticate(&id.mesh, &id.name, labels, &dataplane)?
            }
            ProxyToken::Zone(token) if id.is_zone_proxy() => {
                token.authenticate(required_scope(id), &id.name)?
            }
            _ => return Err(wrong_token_kind(id).into()),
        };
        check(principal.identity(), Action::Ads)?;
        Ok(Self {
            id: id.clone(),
            token: token.clone(),
            principal,
        })
    }

    /// Checks a verified token against a submitted Dataplane. `allow_name_only` accepts tokens that
    /// name no service.
    ///
    /// # Errors
    /// Fails if the token does not match the Dataplane or does not allow self-registration.
    pub(crate) fn authorize_submitted(
        token: &ProxyToken,
        id: &ProxyId,
        resource: &ParsedResource,
        (mode, allow_name_only): (&Mode, bool),
    ) -> Result<Self, ProxyAuthError> {
        if let ProxyToken::Dataplane(token) = token
            && !allow_name_only
        {
            token.check_self_registration(&Dataplane::decode(resource.spec.clone())?)?;
        }
        // Check the spec as it will be stored, because the control plane sets the zone tag.
        let context = AdmissionContext {
            mode,
            mesh: &id.mesh,
            name: &id.name,
            create: false,
        };
        let spec = resource.kind.validate(&resource.spec, &context)?.spec;
        Self::authorize(token, id, &spec.into(), &resource.labels)
    }

    /// Returns the proxy id.
    pub(crate) fn id(&self) -> &ProxyId {
        &self.id
    }

    /// Returns the authenticated principal.
    pub(crate) fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Checks the token again after the Dataplane has changed.
    ///
    /// # Errors
    /// Fails if the token no longer matches.
    pub(crate) fn reauthorize(
        &self,
        spec: &Bytes,
        labels: &CompactMap,
    ) -> Result<(), ProxyAuthError> {
        Self::authorize(&self.token, &self.id, spec, labels).map(drop)
    }
}
