//! Authenticates KDS clients (kds §3.4) by zone token or by the allowlist. Uses only the request
//! headers, before any message is read.

use std::net::IpAddr;

use axum::http::request::Parts;
use jiff::Timestamp;
use tonic::Status;
use tonic::metadata::MetadataMap;

use torii_api::authn::authn_layer::{Authenticator, AuthnRejection};
use torii_api::tokens::grace_period;
use torii_audit::{EventKind, note};
use torii_auth::rbac::{Action, check};
use torii_auth::token::{TokenError, TokenKind, ZoneClaims, renewal};
use torii_auth::{KeyRing, Principal, bearer_or_raw, token};
use torii_kds::kuma::{ZoneHeaders, header};
use torii_runtime::{PeerInfo, clock, untrusted};

use super::state::KdsServerState;
use crate::status::aggregate::describe_instance;
use crate::status::gossip::SharedStatus;
use crate::zone_allowlist::ZoneAllowlist;

/// The only method that accepts an expired token.
const RENEWAL_PATH: &str = "/torii.status.v1.ZoneStatus/RenewToken";

/// A zone that passed authentication.
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedZone {
    /// Zone name. It is verified by the token or, without one, by the allowlist.
    pub(crate) zone: String,
    /// The zone's self-reported metadata.
    pub(crate) headers: ZoneHeaders,
    /// The authenticated principal.
    pub(crate) principal: Principal,
}

impl AuthenticatedZone {
    /// Returns whether the zone authenticated with a token.
    pub(crate) fn has_token(&self) -> bool {
        self.principal.has_token()
    }

    /// Returns a reason to disconnect this zone if another zone with its name connected to another
    /// node first.
    pub(super) fn name_conflict(&self, shared: &SharedStatus) -> Option<String> {
        let process = self.headers.process.as_ref();
        let first = shared.conflicting_instance(&self.zone, process)?;
        Some(format!(
            "another zone named {} is already connected: the one {}",
            self.zone,
            describe_instance(first.as_ref())
        ))
    }
}

/// An error authenticating a zone.
#[derive(Debug)]
pub(crate) enum ZoneAuthError {
    /// The request has no `client-id` header.
    MissingName,
    /// The token is missing or invalid.
    Token { zone: String, error: TokenError },
}

impl Authenticator for KdsServerState {
    type Principal = AuthenticatedZone;

    fn authenticate(&self, head: &Parts) -> Result<AuthenticatedZone, Box<AuthnRejection>> {
        let metadata = MetadataMap::from_headers(head.headers.clone());
        let keys = self.keys.load();
        let from = head
            .extensions
            .get::<PeerInfo>()
            .map(|peer| peer.remote.ip());
        let mut time = clock::now();
        if head.uri.path() == RENEWAL_PATH
            && let Some(value) = metadata.get(header::AUTHORIZATION)
        {
            let token = bearer_or_raw(value.to_str().unwrap_or_default());
            time = renewal::verification_time(token, grace_period::load(&self.store.view()), time);
        }
        let zone_auth = authenticate_zone(&metadata, from, &self.allowlist, &keys, time);
        if let Ok(zone) = &zone_auth {
            note::caller(&zone.principal);
            if head.uri.path().ends_with("/GlobalToZoneSync") {
                note::kind(EventKind::Connected);
            }
        }
        zone_auth.map_err(|rejection| {
            if let Some(zone) = zone_of_expired_or_revoked_token(&metadata, &rejection) {
                self.shared.record_rejection(&zone, &rejection.to_string());
            }
            Box::new(AuthnRejection {
                label: rejection.metric_label(),
                reason: rejection.to_string(),
                response: rejection.status().into_http(),
            })
        })
    }
}

/// Authenticates a request by its headers or, if it has no token, by its source address `from`.
///
/// # Errors
/// Fails if the zone name is missing, or if the token is missing or invalid.
pub(crate) fn authenticate_zone(
    metadata: &MetadataMap,
    from: Option<IpAddr>,
    allowlist: &ZoneAllowlist,
    keys: &KeyRing,
    now: Timestamp,
) -> Result<AuthenticatedZone, ZoneAuthError> {
    let headers = ZoneHeaders::from_metadata(metadata).ok_or(ZoneAuthError::MissingName)?;
    let zone = headers.zone.clone();
    let principal = verify_credentials(metadata, &zone, from, allowlist, keys, now);
    match principal {
        Ok(principal) => Ok(AuthenticatedZone {
            zone,
            headers,
            principal,
        }),
        Err(error) => Err(ZoneAuthError::Token { zone, error }),
    }
}

fn verify_credentials(
    metadata: &MetadataMap,
    zone: &str,
    from: Option<IpAddr>,
    allowlist: &ZoneAllowlist,
    keys: &KeyRing,
    now: Timestamp,
) -> Result<Principal, TokenError> {
    let kind = TokenKind::Zone;
    let mut values = metadata.get_all(header::AUTHORIZATION).iter();
    let Some(value) = values.next() else {
        let is_allowed = |zone: &str| from.is_some_and(|from| allowlist.allows(zone, from));
        return Principal::tokenless_zone(zone, is_allowed).ok_or(TokenError::Missing { kind });
    };
    let malformed = |reason| TokenError::Malformed { kind, reason };
    if values.next().is_some() {
        return Err(malformed("multiple `authorization` headers"));
    }
    let token = value
        .to_str()
        .map(bearer_or_raw)
        .map_err(|_| malformed("the `authorization` header is not valid ASCII"))?;
    Principal::zone(token, zone, keys, now)
        .inspect_err(|error| note::rejected_token(Some(token), error))
}

impl ZoneAuthError {
    fn metric_label(&self) -> &'static str {
        match self {
            Self::MissingName => "no zone name",
            Self::Token { error, .. } => error.reason(),
        }
    }

    /// Returns the gRPC status to send to the client.
    pub(crate) fn status(&self) -> Status {
        match self {
            Self::MissingName => {
                Status::invalid_argument("missing client-id header with the zone name")
            }
            Self::Token { error, .. } if error.is_forbidden() => {
                Status::permission_denied(error.client_message())
            }
            Self::Token { error, .. } => Status::unauthenticated(error.client_message()),
        }
    }
}

/// Returns the zone named in an expired or revoked token. These are the only rejected clients whose
/// identity is known.
fn zone_of_expired_or_revoked_token(
    metadata: &MetadataMap,
    rejection: &ZoneAuthError,
) -> Option<String> {
    // These errors occur only after the signature has been verified.
    let ZoneAuthError::Token {
        error: TokenError::Expired { .. } | TokenError::Revoked { .. },
        ..
    } = rejection
    else {
        return None;
    };
    let value = metadata.get(header::AUTHORIZATION)?.to_str().ok()?;
    token::read_claims::<ZoneClaims>(bearer_or_raw(value)).map(|claims| claims.zone)
}

impl std::fmt::Display for ZoneAuthError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::MissingName => f.write_str("missing client-id header"),
            Self::Token { zone, error } => {
                write!(f, "zone {}: {error}", untrusted(zone))?;
                if matches!(error, TokenError::Missing { .. }) {
                    f.write_str(
                        ". For a Kuma zone, start the global control plane with --kds-unauthenticated-zone ZONE@CIDR",
                    )?;
                }
                Ok(())
            }
        }
    }
}

/// Checks that the zone's principal is permitted to use KDS.
pub(super) fn authorize_kds(client: &AuthenticatedZone) -> Result<(), Status> {
    check(client.principal.identity(), Action::Kds)
        .map_err(|denied| Status::permission_denied(denied.to_string()))
}

#[cfg(test)]
mod complexity_tests;
#[cfg(test)]
mod tests;
