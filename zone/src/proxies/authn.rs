//! Proof that a proxy's token matches its Dataplane. Components that hold per-proxy state require
//! an [`AuthenticatedProxy`].

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use prost::Message as _;

use torii_api_types::tokens::REVOKED_HEADER;
use torii_auth::rbac::{Action, check};
use torii_auth::{
    DataplaneClaims, DataplaneRole, Principal, ProxyToken, TokenError, TokenKind, ZoneScope,
};
use torii_index::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::gateway_api::GATEWAY_TAG;
use torii_resource::kinds::{self, MeshGateway};
use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags, match_rank};
use torii_resource::{AdmissionContext, CompactMap, Kind as _, Mode, ParsedResource, Resource};
use torii_store::View;

/// A proxy whose token matches its Dataplane. Created only by [`authorize`](Self::authorize).
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedProxy {
    id: ProxyId,
    token: ProxyToken,
    principal: Principal,
    rules: TokenRules,
}

/// What a dataplane token allows beyond what it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenRules {
    /// Nothing.
    Strict,
    /// If it has no proxy type, what Kuma allows, except for the tags of a builtin gateway.
    NameOnly,
    /// What Kuma allows, which does not include the keys of a Gateway.
    Kuma,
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

/// Adds the header that tells an agent that its token is revoked, if that is the error.
pub(crate) fn mark_if_revoked(headers: &mut HeaderMap, error: &TokenError) {
    if matches!(error, TokenError::Revoked { .. }) {
        headers.insert(REVOKED_HEADER, HeaderValue::from_static("true"));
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

/// Checks what Kuma does not: that a token is good for no more than it names. `self_registered` is
/// whether a proxy submitted the Dataplane.
fn check_privileges(
    claims: &DataplaneClaims,
    dataplane: &Dataplane,
    self_registered: bool,
    rules: TokenRules,
) -> Result<(), TokenError> {
    let is_builtin = DataplaneRole::of(dataplane) == DataplaneRole::BuiltinGateway;
    // This tag gives a proxy the keys of a Gateway, so permission to write a Dataplane is not enough.
    if is_builtin
        && !claims.tags.contains_key(GATEWAY_TAG)
        && kinds::Dataplane::tags(dataplane).contains_key(GATEWAY_TAG)
    {
        let tag = GATEWAY_TAG.to_owned();
        return Err(TokenError::UnlistedTag { tag });
    }
    if rules == TokenRules::Kuma {
        return Ok(());
    }
    if rules == TokenRules::NameOnly && claims.is_untyped() {
        return if is_builtin && claims.tags.contains_key(SERVICE) {
            claims.check_least_privilege(dataplane)
        } else {
            Ok(())
        };
    }
    if self_registered {
        claims.check_self_registration(dataplane)?;
    }
    claims.check_least_privilege(dataplane)
}

/// Checks the namespace label of a proxy that registers itself, if its token lists namespaces.
/// The label decides which policies and client keys the proxy receives.
fn check_namespace(claims: &DataplaneClaims, labels: &CompactMap) -> Result<(), TokenError> {
    let found = labels.get(label::NAMESPACE);
    // Unlike a pod's token, one for a service may be for a host outside Kubernetes.
    let is_exempt = found.is_none() && claims.tags.contains_key(SERVICE);
    match claims.tags.get(label::NAMESPACE) {
        Some(allowed) if !is_exempt && !found.is_some_and(|found| allowed.contains(found)) => {
            Err(TokenError::WrongTags {
                tag: label::NAMESPACE.to_owned(),
                allowed: allowed.iter().cloned().collect(),
                found: found.into_iter().map(str::to_owned).collect(),
            })
        }
        _ => Ok(()),
    }
}

/// Returns the MeshGateway that may select a builtin gateway with `tags` without naming its service.
fn wildcard_gateway<'a>(view: &'a View, mesh: &'a str, tags: &Tags) -> Option<&'a Resource> {
    let gateways = view.list_in(MeshGateway::DESCRIPTOR.name, mesh);
    let matching = gateways.filter_map(|gateway| {
        let selectors = gateway.decode::<MeshGateway>().ok()?.selectors;
        let mut selectors = selectors.iter().map(|selector| &selector.r#match);
        // The first matching selector ranks a MeshGateway (gateway-xds §1).
        let rank = selectors
            .clone()
            .find_map(|selector| match_rank(selector, tags))?;
        let names_service = selectors.any(|selector| {
            selector.get(SERVICE) == tags.get(SERVICE) && match_rank(selector, tags).is_some()
        });
        // Among equal ranks, assume that the wildcard wins.
        Some(((rank, !names_service), &**gateway))
    });
    let ((_, is_wildcard), gateway) = matching.max_by_key(|(order, _)| *order)?;
    is_wildcard.then_some(gateway)
}

impl AuthenticatedProxy {
    /// Checks a verified token against a proxy's Dataplane alone.
    ///
    /// # Errors
    /// Fails if the token does not match the Dataplane or does not permit ADS.
    pub(crate) fn authorize(
        token: &ProxyToken,
        id: &ProxyId,
        spec: &Bytes,
        labels: &CompactMap,
        rules: TokenRules,
    ) -> Result<Self, ProxyAuthError> {
        let principal = match token {
            ProxyToken::Dataplane(token) if !id.is_zone_proxy() => {
                let dataplane = Dataplane::decode(spec.clone())?;
                let principal = token.authenticate(&id.mesh, &id.name, labels, &dataplane)?;
                let self_registered = labels.contains_key(label::REGISTERED);
                if self_registered {
                    check_namespace(token.claims(), labels)?;
                }
                check_privileges(token.claims(), &dataplane, self_registered, rules)?;
                principal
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
            rules,
        })
    }

    /// Checks a verified token against a stored Dataplane and the MeshGateways in `view`.
    ///
    /// # Errors
    /// Fails if the token does not authorize the proxy.
    pub(crate) fn authorize_stored(
        token: &ProxyToken,
        id: &ProxyId,
        stored: &Resource,
        view: &View,
        rules: TokenRules,
    ) -> Result<Self, ProxyAuthError> {
        let proxy = Self::authorize(token, id, &stored.spec, &stored.labels, rules)?;
        proxy.check_gateway_selection(&stored.spec, view)?;
        Ok(proxy)
    }

    /// Checks a verified token against a submitted Dataplane and the MeshGateways in `view`.
    ///
    /// # Errors
    /// Fails if the token does not authorize the proxy or does not allow self-registration.
    pub(crate) fn authorize_submitted(
        token: &ProxyToken,
        id: &ProxyId,
        resource: &ParsedResource,
        mode: &Mode,
        view: &View,
        rules: TokenRules,
    ) -> Result<Self, ProxyAuthError> {
        // Check the Dataplane as it will be stored: with the zone tag and the registration label.
        let context = AdmissionContext {
            mode,
            mesh: &id.mesh,
            name: &id.name,
            create: false,
        };
        let spec = resource
            .kind
            .validate(&resource.spec, &context)?
            .spec
            .into();
        let mut labels = resource.labels.clone();
        labels.insert(label::REGISTERED, "true");
        let proxy = Self::authorize(token, id, &spec, &labels, rules)?;
        proxy.check_gateway_selection(&spec, view)?;
        Ok(proxy)
    }

    /// Returns whether the token names no proxy type, so that MeshGateways affect what it allows.
    pub(crate) fn has_untyped_token(&self) -> bool {
        matches!(&self.token, ProxyToken::Dataplane(token) if token.claims().is_untyped())
    }

    /// A token without a proxy type may have been issued for a sidecar. It can therefore serve only
    /// a MeshGateway that names its service, which shows that the service is a gateway.
    fn check_gateway_selection(&self, spec: &Bytes, view: &View) -> Result<(), ProxyAuthError> {
        if !self.has_untyped_token() || self.rules == TokenRules::Kuma {
            return Ok(());
        }
        let dataplane = Dataplane::decode(spec.clone())?;
        if DataplaneRole::of(&dataplane) != DataplaneRole::BuiltinGateway {
            return Ok(());
        }
        let gateway = dataplane.networking.unwrap_or_default().gateway;
        match wildcard_gateway(view, &self.id.mesh, &gateway.unwrap_or_default().tags) {
            Some(gateway) => {
                let gateway = gateway.key.name.clone();
                Err(TokenError::UntypedGateway { gateway }.into())
            }
            None => Ok(()),
        }
    }

    /// Returns the proxy id.
    pub(crate) fn id(&self) -> &ProxyId {
        &self.id
    }

    /// Returns the authenticated principal.
    pub(crate) fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Checks the token again after the Dataplane or a MeshGateway has changed.
    ///
    /// # Errors
    /// Fails if the token no longer authorizes the proxy.
    pub(crate) fn reauthorize(&self, stored: &Resource, view: &View) -> Result<(), ProxyAuthError> {
        Self::authorize_stored(&self.token, &self.id, stored, view, self.rules).map(drop)
    }
}
