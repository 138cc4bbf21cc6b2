//! Join tokens: the record that makes each usable once, and the endpoints of those for zones and
//! proxies. The global control plane has the endpoints for its nodes.
//!
//! The record is metadata in the replicated state, so restoring a backup does not change it.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use torii_api_types::tokens::{HostJoinRequest, JoinGrant};
use torii_auth::token::TEN_YEARS;
use torii_auth::{Identity, JoinClaims, token};
use torii_resource::{Mode, Violations};
use torii_runtime::clock;
use torii_store::{Error as StoreError, IdempotencyKey, Proposal, Store, View};

use super::{parse_lifetime, reject_violations, respond, sign};
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::{Problem, title};

/// Metadata key prefix, followed by a join token ID. The value is the key that redeemed the token,
/// and the token's expiry in Unix seconds.
const PREFIX: &str = "invitation/";
/// Replaces the key in a join token's entry once the node is a member.
const CONSUMED: &str = "served";
const MAX_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// State of a join token with respect to one key, which identifies the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinTokenState {
    /// The token has not been redeemed.
    Unused,
    /// This key has redeemed the token. It may repeat that, because the response may have been lost.
    Redeemed,
    /// Another key redeemed the token, or the node has become a member. The token cannot be used
    /// again.
    Consumed,
}

/// Returns the state of the join token with this ID for the host that holds `key`.
pub fn state(view: &View, id: &str, key: &str) -> JoinTokenState {
    let entry = view.metadata_value(&format!("{PREFIX}{id}"));
    match entry.and_then(parse_entry) {
        None => JoinTokenState::Unused,
        Some((redeemed_by, _)) if redeemed_by == key => JoinTokenState::Redeemed,
        Some(_) => JoinTokenState::Consumed,
    }
}

/// Records that `key` has redeemed a verified join token if that is unused, and returns its state
/// before. Also deletes the entries of expired tokens.
///
/// # Errors
/// Fails if the store does not accept the write.
pub async fn redeem(
    store: &Store,
    token: &str,
    key: &str,
    by: &str,
) -> Result<JoinTokenState, Problem> {
    let (id, expires) = token::id(token)
        .zip(token::expiry(token))
        .ok_or_else(|| Problem::bad_request("invalid join token: missing ID or expiry"))?;
    let view = store.linearizable().await?;
    let before = state(&view, &id, key);
    if before != JoinTokenState::Unused {
        return Ok(before);
    }
    let now = clock::earliest().as_second();
    let expired = view.metadata().filter(|(name, value)| {
        name.starts_with(PREFIX) && parse_entry(value).is_none_or(|(_, expires)| expires < now)
    });
    let deletes = expired.map(|(name, _)| (name.to_owned(), None));
    let mut metadata: BTreeMap<_, _> = deletes.collect();
    metadata.extend([entry(&id, key, expires.as_second())]);
    let proposal = Proposal {
        metadata,
        by: by.to_owned(),
        ..Proposal::default()
    };
    // The idempotency key rejects one of two hosts that redeem the token concurrently.
    let idempotency_key = IdempotencyKey::new(&format!("invitation {id}"), &[key.as_bytes()])?;
    match store.propose_idempotent(&idempotency_key, proposal).await {
        Ok(_) => Ok(JoinTokenState::Unused),
        Err(StoreError::Rejected(_)) => Ok(JoinTokenState::Consumed),
        Err(error) => Err(error.into()),
    }
}

/// Returns the metadata update that consumes a token once its node is a member, so that a removed
/// node cannot rejoin with it. `expires` is in Unix seconds.
pub fn consume(id: &str, expires: i64) -> [(String, Option<Bytes>); 1] {
    [entry(id, CONSUMED, expires)]
}

fn entry(id: &str, key: &str, expires: i64) -> (String, Option<Bytes>) {
    let value = format!("{key} {expires}");
    (format!("{PREFIX}{id}"), Some(value.into()))
}

fn parse_entry(value: &Bytes) -> Option<(&str, i64)> {
    let (key, expires) = std::str::from_utf8(value).ok()?.rsplit_once(' ')?;
    Some((key, expires.parse().ok()?))
}

/// Issues a token that a new host exchanges once for the token of a zone or a proxy.
#[utoipa::path(
    post, path = "/torii/tokens/join", operation_id = "issueHostJoinToken", tag = "Tokens",
    request_body = HostJoinRequest,
    responses(
        (status = 200, description = "The join token.", body = String, content_type = "text/plain"),
        (status = 415),
        (status = 400, description = "The request is invalid."),
        (status = 409, description = "The other kind of control plane issues this token."),
    ),
)]
pub(crate) async fn issue(request: AuthenticatedRequest) -> Response {
    respond(&request, async {
        let body: HostJoinRequest = serde_json::from_slice(&request.body)
            .map_err(|error| Problem::bad_request(error.to_string()))?;
        let mut violations = Violations::new();
        let lifetime = parse_lifetime(&body.valid_for, None, &mut violations);
        if lifetime > MAX_LIFETIME {
            violations.add("validFor", "must be at most 24h");
        }
        reject_violations(violations)?;
        let (name, mesh, kind) = match (&body.grant, &*request.api.mode) {
            (JoinGrant::Zone(zone), Mode::Global) => {
                super::check_zone_request(&request, zone)?;
                (&zone.zone, "", "zone")
            }
            (JoinGrant::Dataplane(proxy), Mode::Zone(_)) => {
                super::check_dataplane_request(&request, proxy)?;
                (&proxy.name, proxy.mesh.as_str(), "proxy")
            }
            (JoinGrant::Zone(_), Mode::Zone(_)) => {
                return Err(Problem::conflict(
                    "a zone joins the global control plane: select its context with --context",
                ));
            }
            (JoinGrant::Dataplane(_), Mode::Global) => {
                return Err(Problem::conflict(
                    "a proxy joins a zone: select the zone's context with --context",
                ));
            }
        };
        let grant = serde_json::to_value(&body.grant);
        let claims = JoinClaims {
            join: name.clone(),
            grant: grant.map_err(|_| Problem::internal(title::REQUEST))?,
        };
        let subject = (name.as_str(), mesh, vec![kind.to_owned()]);
        let issued = sign::issue(&request, &claims, lifetime, true, subject);
        issued.await.map(Some)
    })
    .await
}

/// Exchanges the caller's join token for the token of its zone or proxy.
#[utoipa::path(
    post, path = "/torii/tokens/redeem", operation_id = "redeemJoinToken", tag = "Tokens",
    security(("joinToken" = [])),
    responses(
        (status = 200, description = "The token.", body = String, content_type = "text/plain"),
        (status = 400, description = "The join token is for a global node."),
        (status = 404, description = "The mesh or signing key does not exist."),
        (status = 409, description = "The join token was already used."),
    ),
)]
pub(crate) async fn exchange(request: AuthenticatedRequest) -> Result<String, Problem> {
    let (token, grant) = presented_grant(&request).ok_or_else(|| {
        Problem::bad_request("the join token is for a global node, not for a zone or a proxy")
    })?;
    // Every request has its own key. One that could be repeated would outlast a revocation of its result.
    let key = uuid::Uuid::new_v4();
    let by = request.identity.to_string();
    if redeem(&request.api.store, token, &key.to_string(), &by).await? != JoinTokenState::Unused {
        return Err(Problem::conflict(
            "the join token was already used. If you did not expect this, find the token that it was exchanged for with `torii tokens list`, and revoke it. Issue a new join token with `torii generate join-token`",
        ));
    }
    // The grant was validated when the join token was issued.
    let lifetime = |text: &str| parse_lifetime(text, Some(TEN_YEARS), &mut Violations::new());
    match grant {
        JoinGrant::Zone(zone) => {
            let lifetime = lifetime(&zone.valid_for);
            sign::zone_token(&request, zone, lifetime).await
        }
        JoinGrant::Dataplane(proxy) => {
            let lifetime = lifetime(&proxy.valid_for);
            sign::dataplane_token(&request, proxy, lifetime).await
        }
    }
}

/// Returns the join token that has authenticated the request, and what it grants.
fn presented_grant(request: &AuthenticatedRequest) -> Option<(&str, JoinGrant)> {
    let Identity::JoiningHost { .. } = request.identity else {
        return None;
    };
    let token = token::bearer(request.headers.get(AUTHORIZATION)?.to_str().ok()?)?;
    let claims: JoinClaims = token::read_claims(token)?;
    Some((token, serde_json::from_value(claims.grant).ok()?))
}
