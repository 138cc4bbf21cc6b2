//! Issues and revokes the tokens of hosts and nodes, and invitations.

use std::collections::BTreeMap;
use std::time::Duration;

use torii_api_types::hosts::InvitationRequest;
use torii_api_types::tokens::ZoneTokenRequest;
use torii_auth::token::TEN_YEARS;
use torii_auth::{HostGrant, JoinClaims, NodeClaims, TokenFamily, UserClaims, ZoneScope};
use torii_resource::Violations;
use torii_runtime::clock;
use torii_store::{Change, KeyPrecondition, Op, View};

use super::token_lifecycle::with_revocations;
use super::token_records::{self, TokenRecord};
use super::{parse_lifetime, reject_violations, sign};
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;

const MAX_INVITATION_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// Returns the signed part of an invitation.
///
/// # Errors
/// Fails if the lifetime is invalid, or the token cannot be recorded.
pub async fn invitation(
    request: &AuthenticatedRequest,
    body: &InvitationRequest,
) -> Result<String, Problem> {
    let mut violations = Violations::new();
    let lifetime = parse_lifetime(&body.valid_for, None, &mut violations);
    if lifetime > MAX_INVITATION_LIFETIME {
        violations.add("validFor", "must be at most 8760h (one year)");
    }
    reject_violations(violations)?;
    let (join, permission) = if body.holds_store {
        (HostGrant::Store, "store")
    } else {
        (HostGrant::Gateway, "gateway")
    };
    let subject = ("invitation", "", vec![permission.to_owned()]);
    sign::issue(request, &JoinClaims { join }, lifetime, true, subject).await
}

/// Returns the token with which a node joins its cluster. The caller must have authorized the request.
///
/// # Errors
/// Fails if the token cannot be recorded.
pub async fn node_token(
    request: &AuthenticatedRequest,
    claims: &NodeClaims,
    lifetime: Duration,
) -> Result<String, Problem> {
    let subject = (claims.node.as_str(), "", Vec::new());
    sign::issue(request, claims, lifetime, true, subject).await
}

/// Returns a token for the zone of a host. It ends with the host, however long that is off. The caller must have authorized the request.
///
/// # Errors
/// Fails if the token cannot be recorded.
pub async fn zone_token(request: &AuthenticatedRequest, host: &str) -> Result<String, Problem> {
    let body = ZoneTokenRequest {
        zone: host.to_owned(),
        scope: Some(vec![ZoneScope::ControlPlane.as_str().to_owned()]),
        ..ZoneTokenRequest::default()
    };
    sign::zone_token(request, body, TEN_YEARS).await
}

/// Returns an administrator's token for a host that holds the store, and so has the signing keys anyway. The
/// caller must have authorized the request.
///
/// # Errors
/// Fails if the token cannot be recorded.
pub async fn admin_token(request: &AuthenticatedRequest) -> Result<String, Problem> {
    let claims = UserClaims::admin();
    let subject = (claims.name.as_str(), "", claims.groups.clone());
    sign::issue(request, &claims, TEN_YEARS, false, subject).await
}

/// Returns the changes that revoke `tokens` in the global store.
pub fn revocations(view: &View, tokens: &[TokenRecord]) -> Vec<Change> {
    let mut by_family: BTreeMap<TokenFamily, Vec<&str>> = BTreeMap::new();
    for token in tokens {
        by_family.entry(token.family()).or_default().push(&token.id);
    }
    let rollout_tokens = token_records::rollout_tokens(view);
    let mut changes = Vec::new();
    for (family, ids) in by_family {
        let key = family.revocations();
        let stored = view.get(&key).map(|stored| &**stored);
        let Some(spec) = with_revocations(stored, &ids, &rollout_tokens, clock::earliest()) else {
            continue;
        };
        changes.push(Change {
            key,
            expect: stored.map_or(KeyPrecondition::Absent, |stored| {
                KeyPrecondition::Modified(stored.modified.revision)
            }),
            op: Op::Put {
                labels: stored
                    .map(|stored| stored.labels.clone())
                    .unwrap_or_default(),
                spec,
                created: None,
            },
        });
    }
    changes
}
