//! `/torii/tokens`: lists and revokes issued tokens, and rotates their signing keys.

use std::collections::BTreeMap;

use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use jiff::Timestamp;
use prost::Message as _;
use torii_api_types::parameters::{ConsistencyParameter, RevisionParameter};
pub use torii_api_types::tokens::{RevokeRequest, RotateRequest, RotateResponse, TokenList};
use torii_auth::keys::{FIRST_ZONE_SERIAL, KeySecretRole};
use torii_auth::token::LoginId;
use torii_auth::{Action, TokenFamily};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::{ParsedResource, Resource, ResourceKey, registry};
use torii_runtime::clock;
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp, require_mesh};
use crate::resources::precondition::Precondition;
use crate::resources::write::{self, MetadataUpdates};
use crate::server::problem::{Problem, title};
use crate::tokens::token_records::{self, TokenRecord};
use crate::{resources::read, server::json, tokens::sign};

/// Number of times that a revocation is retried after a concurrent change to the revocation list.
pub(crate) const MAX_CONFLICT_RETRIES: usize = 5;

/// Lists the unexpired and the renewable tokens that this control plane issued.
#[utoipa::path(
    get, path = "/torii/tokens", operation_id = "listTokens", tag = "Tokens",
    params(ConsistencyParameter, RevisionParameter),
    responses(
        (status = 200, description = "The token records.", body = TokenList),
        (status = 410),
    ),
)]
pub(crate) async fn list(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ReadAudit)?;
    let view = read::requested_view(&request).await?;
    let keys = request.api.keys.load();
    let mut tokens = token_records::unexpired_tokens(&view, &keys, Timestamp::now());
    for token in &mut tokens {
        token.revoked |= token.is_key_deleted(&keys);
    }
    Ok(json::response(StatusCode::OK, &TokenList { tokens }))
}

/// Revokes tokens.
#[utoipa::path(
    post, path = "/torii/tokens/revoke", operation_id = "revokeTokens", tag = "Tokens",
    request_body = RevokeRequest,
    responses(
        (status = 200, description = "The revoked tokens.", body = TokenList),
        (status = 404), (status = 405), (status = 409), (status = 412),
    ),
)]
pub(crate) async fn revoke(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageTokens)?;
    let selector: RevokeRequest = parse_body(&request)?;
    for _ in 0..MAX_CONFLICT_RETRIES {
        match try_revoke(&request, &selector).await {
            // The revocation list was modified concurrently.
            Err(problem) if problem.status == StatusCode::PRECONDITION_FAILED => {}
            result => return result,
        }
    }
    try_revoke(&request, &selector).await
}

async fn try_revoke(
    request: &AuthenticatedRequest,
    selector: &RevokeRequest,
) -> Result<Response, Problem> {
    let view = request.api.store.linearizable().await?;
    let mut records =
        token_records::unexpired_tokens(&view, &request.api.keys.load(), Timestamp::now());
    for token in token_records::rollout_tokens(&view) {
        if records.iter().all(|record| record.id != token.id) {
            records.push(token);
        }
    }
    let selected = select_tokens(selector, records)?;
    let mut ids_by_family: BTreeMap<TokenFamily, Vec<&str>> = BTreeMap::new();
    for token in &selected {
        ids_by_family
            .entry(token.family())
            .or_default()
            .push(&token.id);
    }
    let intents: Vec<WriteIntent> = ids_by_family
        .iter()
        .filter_map(|(family, ids)| {
            add_revocations(&view, &family.revocations_for_mode(&request.api.mode), ids)
        })
        .collect();
    write::commit_all(
        &request.api,
        &request.principal,
        &intents,
        None,
        None,
        &MetadataUpdates::new(),
    )
    .await
    .map_err(write::first_problem)?;
    let tokens = selected
        .into_iter()
        .map(|token| TokenRecord {
            revoked: true,
            ..token
        })
        .collect();
    Ok(json::response(StatusCode::OK, &TokenList { tokens }))
}

/// Returns the tokens that the request selects.
fn select_tokens(
    selector: &RevokeRequest,
    records: Vec<TokenRecord>,
) -> Result<Vec<TokenRecord>, Problem> {
    let invalid = |field, reason: String| Problem::invalid_field(title::REQUEST, field, reason);
    if selector.ids.is_empty() && selector.name.is_empty() {
        return Err(invalid("ids", "specify token ids or a name".to_owned()));
    }
    if !selector.kind.is_empty() {
        parse_family(&selector.kind, &selector.mesh)?;
    }
    let matches_scope = |token: &TokenRecord| {
        (selector.kind.is_empty() || token.kind == selector.kind)
            && (selector.mesh.is_empty() || token.mesh == selector.mesh)
    };
    let (mut selected, others): (Vec<_>, Vec<_>) = records.into_iter().partition(|token| {
        matches_scope(token)
            && (!selector.name.is_empty() && token.name == selector.name
                || selector.ids.contains(&token.id))
    });
    if selected.is_empty() && !selector.name.is_empty() {
        let reason = format!(
            "no unexpired or renewable token found for {:?}",
            selector.name
        );
        return Err(invalid("name", reason));
    }
    for id in &selector.ids {
        if selected.iter().any(|token| token.id == *id) {
            continue;
        }
        if selector.kind.is_empty() || others.iter().any(|token| token.id == *id) {
            return Err(invalid(
                "ids",
                format!(
                    "token {id:?} not found. For a token issued elsewhere, specify its kind (user, zone or dataplane) and its mesh"
                ),
            ));
        }
        // The revocation list is comma-separated.
        if id.is_empty()
            || id.len() > 128
            || !id
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && byte != b',')
        {
            return Err(invalid("ids", format!("invalid token id {id:?}")));
        }
        selected.push(TokenRecord {
            id: id.clone(),
            kind: selector.kind.clone(),
            name: String::new(),
            mesh: selector.mesh.clone(),
            expires: Timestamp::MAX,
            ..TokenRecord::default()
        });
    }
    Ok(selected)
}

/// Returns the spec of a revocation list with `ids` added, or `None` if it already contains them.
/// Drops the IDs of logins that have expired, unless they are among `rollout_tokens`.
pub(crate) fn with_revocations(
    stored: Option<&Resource>,
    ids: &[&str],
    rollout_tokens: &[TokenRecord],
    now: Timestamp,
) -> Option<Bytes> {
    let data = stored
        .and_then(|stored| Secret::decode(stored.spec.clone()).ok()?.data)
        .unwrap_or_default();
    let text = String::from_utf8_lossy(&data);
    let mut list: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|id| !id.is_empty())
        .collect();
    let original_len = list.len();
    for id in ids {
        if !list.contains(id) {
            list.push(id);
        }
    }
    if list.len() == original_len {
        return None;
    }
    list.retain(|id| {
        !LoginId::parse(id).is_some_and(|id| id.is_obsolete(now))
            || rollout_tokens.iter().any(|record| record.id == *id)
    });
    let secret = Secret {
        data: Some(list.join(",").into_bytes()),
    };
    Some(secret.encode_to_vec().into())
}

/// Returns a write that adds `ids` to a revocation list, or `None` if the list already contains
/// them.
fn add_revocations(view: &View, key: &ResourceKey, ids: &[&str]) -> Option<WriteIntent> {
    let stored = view.get(key).map(|stored| &**stored);
    let rollout_tokens = token_records::rollout_tokens(view);
    let spec = with_revocations(stored, ids, &rollout_tokens, clock::earliest())?;
    Some(WriteIntent {
        op: WriteOp::Put(Box::new(ParsedResource {
            kind: registry::by_name(key.kind.as_str())?,
            key: key.clone(),
            labels: stored
                .map(|stored| stored.labels.clone())
                .unwrap_or_default(),
            spec,
        })),
        // Guards against concurrent additions.
        precondition: stored.map_or(Precondition::Absent, |stored| {
            Precondition::Modified(stored.modified.revision)
        }),
        created: None,
    })
}

/// Adds a token signing key, which signs all new tokens of its kind.
#[utoipa::path(
    post, path = "/torii/tokens/keys", operation_id = "rotateSigningKey", tag = "Tokens",
    request_body = RotateRequest,
    responses(
        (status = 200, description = "The new and the previous keys.", body = RotateResponse),
        (status = 404), (status = 409),
    ),
)]
pub(crate) async fn rotate(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageTokens)?;
    let RotateRequest { kind, mesh } = parse_body(&request)?;
    let family = parse_family(&kind, &mesh)?;
    let view = request.api.store.linearizable().await?;
    // User and zone keys are global-scoped, so the request's mesh is ignored for them.
    let first_key = family.signing_key(1);
    require_mesh(&view, &first_key.mesh)?;
    let mut older: Vec<(u64, String)> = view
        .list_in(first_key.kind.as_str(), &first_key.mesh)
        .filter_map(
            |secret| match TokenFamily::from_resource_key(&secret.key)? {
                (key_family, KeySecretRole::Signing(serial)) if key_family == family => {
                    Some((serial, secret.key.to_string()))
                }
                _ => None,
            },
        )
        .collect();
    older.sort_unstable();
    let first_serial = match (&*request.api.mode, &family) {
        (torii_resource::Mode::Zone(_), TokenFamily::Dataplane { .. }) => FIRST_ZONE_SERIAL,
        _ => 1,
    };
    let next_serial = older
        .last()
        .map_or(first_serial, |(newest, _)| (newest + 1).max(first_serial));
    sign::add_key(&request, &family, next_serial).await?;
    let response = RotateResponse {
        key: family.signing_key(next_serial).to_string(),
        older: older.into_iter().map(|(_, key)| key).collect(),
    };
    Ok(json::response(StatusCode::OK, &response))
}

fn parse_family(kind: &str, mesh: &str) -> Result<TokenFamily, Problem> {
    let invalid = |field, reason| Err(Problem::invalid_field(title::REQUEST, field, reason));
    match (kind, mesh) {
        ("user", _) => Ok(TokenFamily::User),
        ("zone", _) => Ok(TokenFamily::Zone),
        ("dataplane", "") => invalid("mesh", "cannot be empty for dataplane tokens"),
        ("dataplane", mesh) => Ok(TokenFamily::Dataplane {
            mesh: mesh.to_owned(),
        }),
        _ => invalid("kind", "must be one of [\"user\", \"zone\", \"dataplane\"]"),
    }
}

fn parse_body<T: serde::de::DeserializeOwned>(
    request: &AuthenticatedRequest,
) -> Result<T, Problem> {
    serde_json::from_slice(&request.body).map_err(|error| Problem::bad_request(error.to_string()))
}
