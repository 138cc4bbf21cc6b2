//! Callers of the KDS port (kds §3.4): a zone with its own token, or one that an operator named. Judged by the headers,
//! before any message is read.

use std::net::IpAddr;

use axum::http::request::Parts;
use jiff::Timestamp;
use tonic::Status;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use torii_api::authn::authn_layer::{Authenticator, AuthnRejection};
use torii_auth::rbac::{Action, check};
use torii_auth::token::{TokenError, TokenKind, ZoneClaims};
use torii_auth::{KeyRing, Principal, bearer_or_raw, token};
use torii_kds::kuma::{ZoneHeaders, header};
use torii_runtime::{PeerInfo, clock, foreign};

use super::state::KdsServerState;
use crate::status::gossip::SharedStatus;
use crate::zone_allowlist::ZoneAllowlist;

/// A zone that was let in.
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedZone {
    /// Name of the zone; an operator's word stands for it when `proof` has no token.
    pub(crate) zone: String,
    /// Headers in which the zone says more of itself.
    pub(crate) headers: ZoneHeaders,
    /// Proof that it is this zone.
    pub(crate) proof: Principal,
}

impl AuthenticatedZone {
    /// Whether the zone has proven its name with a token.
    pub(crate) fn authenticated(&self) -> bool {
        self.proof.by_token()
    }

    /// Why the zone has to go although it has a place: another one of its name came to another node before.
    pub(super) fn rival(&self, shared: &SharedStatus) -> Option<String> {
        let process = self.headers.process.as_ref();
        let first = shared.elsewhere(&self.zone, process)?;
        Some(format!(
            "another zone named {} is connected, at {}",
            self.zone, first.address
        ))
    }
}

/// Why a zone is not let in.
#[derive(Debug)]
pub(crate) enum ZoneAuthError {
    /// Call without the name of a zone.
    Nameless,
    /// Token that is missing, or not good.
    Token { zone: String, error: TokenError },
}

impl Authenticator for KdsServerState {
    type Proof = AuthenticatedZone;

    fn prove(&self, head: &Parts) -> Result<AuthenticatedZone, Box<AuthnRejection>> {
        let metadata = MetadataMap::from_headers(head.headers.clone());
        let keys = self.keys.load();
        let from = head.extensions.get::<PeerInfo>();
        let from = from.map(|peer| peer.remote.ip());
        let now = clock::now();
        let accepted = accept(&metadata, from, &self.unauthenticated, &keys, now);
        accepted.map_err(|refused| {
            if let Some(zone) = formerly(&metadata, &refused) {
                self.shared.turned_away(&zone, &refused.to_string());
            }
            Box::new(AuthnRejection {
                word: refused.word(),
                reason: refused.to_string(),
                answer: refused.status().into_http(),
            })
        })
    }
}

/// Checks the headers of a call, and where it is `from` when they have no token.
///
/// # Errors
/// Why the zone is not let in.
pub(crate) fn accept(
    metadata: &MetadataMap,
    from: Option<IpAddr>,
    unauthenticated: &ZoneAllowlist,
    keys: &KeyRing,
    now: Timestamp,
) -> Result<AuthenticatedZone, ZoneAuthError> {
    let headers = ZoneHeaders::read(metadata).ok_or(ZoneAuthError::Nameless)?;
    let zone = headers.zone.clone();
    let proof = prove(metadata, &zone, from, unauthenticated, keys, now);
    match proof {
        Ok(proof) => Ok(AuthenticatedZone {
            zone,
            headers,
            proof,
        }),
        Err(error) => Err(ZoneAuthError::Token { zone, error }),
    }
}

fn prove(
    metadata: &MetadataMap,
    zone: &str,
    from: Option<IpAddr>,
    unauthenticated: &ZoneAllowlist,
    keys: &KeyRing,
    now: Timestamp,
) -> Result<Principal, TokenError> {
    let kind = TokenKind::Zone;
    let mut values = metadata.get_all(header::AUTHORIZATION).iter();
    let Some(value) = values.next() else {
        let admitted = |zone: &str| from.is_some_and(|from| unauthenticated.admits(zone, from));
        return Principal::named_zone(zone, admitted).ok_or(TokenError::Missing { kind });
    };
    let malformed = |reason| TokenError::Malformed { kind, reason };
    if values.next().is_some() {
        return Err(malformed("there is more than one `authorization` header"));
    }
    let token = value
        .to_str()
        .map(bearer_or_raw)
        .map_err(|_| malformed("the `authorization` header is not text"))?;
    Principal::zone(token, zone, keys, now)
}

impl ZoneAuthError {
    fn word(&self) -> &'static str {
        match self {
            Self::Nameless => "no zone named",
            Self::Token { error, .. } => error.word(),
        }
    }

    /// Returns the status with which the caller is refused.
    pub(crate) fn status(&self) -> Status {
        match self {
            Self::Nameless => {
                Status::invalid_argument("the header client-id with the zone's name is missing")
            }
            Self::Token { error, .. } if error.is_forbidden() => {
                Status::permission_denied(error.told())
            }
            Self::Token { error, .. } => Status::unauthenticated(error.told()),
        }
    }
}

/// The zone whose own token was good once and is not any more: the only callers that are not let in and yet known.
fn formerly(metadata: &MetadataMap, refused: &ZoneAuthError) -> Option<String> {
    // Told only of a token with a good signature.
    let ZoneAuthError::Token {
        error: TokenError::Expired { .. } | TokenError::Revoked { .. },
        ..
    } = refused
    else {
        return None;
    };
    let value = metadata.get(header::AUTHORIZATION)?.to_str().ok()?;
    token::read::<ZoneClaims>(bearer_or_raw(value)).map(|claims| claims.zone)
}

impl std::fmt::Display for ZoneAuthError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Nameless => f.write_str("the header client-id is missing"),
            Self::Token { zone, error } => {
                write!(f, "zone {}: {error}", foreign(zone))?;
                if matches!(error, TokenError::Missing { .. }) {
                    f.write_str(
                        ", or, for a Kuma zone, start the global with --kds-unauthenticated-zone ZONE@RANGE",
                    )?;
                }
                Ok(())
            }
        }
    }
}

/// Refuses a zone because another process has its name.
pub(super) fn taken(reason: String) -> Status {
    let mut status = Status::unavailable(reason);
    let yes = AsciiMetadataValue::from_static("true");
    status.metadata_mut().insert(header::TAKEN, yes);
    status
}

/// Whether a zone may synchronise at all, by the one table of rights.
pub(super) fn may_synchronise(accepted: &AuthenticatedZone) -> Result<(), Status> {
    check(accepted.proof.identity(), Action::Kds)
        .map_err(|denied| Status::permission_denied(denied.to_string()))
}

#[cfg(test)]
mod complexity_tests;
#[cfg(test)]
mod tests;
