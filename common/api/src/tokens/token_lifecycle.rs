//! `/torii/tokens`: what becomes of tokens after they were made: they are listed, revoked, and their keys changed.

use std::collections::BTreeMap;

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use jiff::Timestamp;
use prost::Message as _;
pub use torii_api_types::tokens::{RevokeRequest, RotateRequest, RotateResponse, TokenList};
use torii_auth::keys::{KeySecretRole, OF_ZONES};
use torii_auth::{Action, TokenFamily};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::{ParsedResource, ResourceKey, registry};
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp, require_mesh};
use crate::resources::precondition::Precondition;
use crate::resources::write::{self, MetadataUpdates};
use crate::server::problem::{Problem, title};
use crate::tokens::token_records::{self, TokenRecord};
use crate::{resources::read, server::http_errors, server::json, tokens::sign};

/// Retries of a revocation when others have changed the same list meanwhile.
const RACES: usize = 5;

/// `GET /torii/tokens`.
pub(crate) async fn list(call: AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    let listed = async {
        call.require(Action::ReadAudit)?;
        let view = read::view(&call).await?;
        let tokens = token_records::tokens(&view, &call.api.keys.load(), Timestamp::now());
        Ok(json::response(StatusCode::OK, &TokenList { tokens }))
    };
    listed.await.unwrap_or_else(problem)
}

/// `POST /torii/tokens/revoke`.
pub(crate) async fn revoke(call: AuthenticatedRequest) -> Response {
    if call.method != Method::POST {
        return http_errors::no_method("POST");
    }
    revoked(&call).await.unwrap_or_else(problem)
}

/// `POST /torii/tokens/keys`.
pub(crate) async fn rotate(call: AuthenticatedRequest) -> Response {
    if call.method != Method::POST {
        return http_errors::no_method("POST");
    }
    rotated(&call).await.unwrap_or_else(problem)
}

fn problem(problem: Problem) -> Response {
    problem.into_response()
}

async fn revoked(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::GenerateUserToken)?;
    let asked: RevokeRequest = body(call)?;
    for _ in 0..RACES {
        match revoke_now(call, &asked).await {
            // Somebody else has changed the same list meanwhile.
            Err(problem) if problem.status == StatusCode::PRECONDITION_FAILED => {}
            answer => return answer,
        }
    }
    revoke_now(call, &asked).await
}

async fn revoke_now(
    call: &AuthenticatedRequest,
    asked: &RevokeRequest,
) -> Result<Response, Problem> {
    let view = call.api.store.linearizable().await?;
    let known = token_records::tokens(&view, &call.api.keys.load(), Timestamp::now());
    let chosen = choose(asked, known)?;
    let mut lists: BTreeMap<TokenFamily, Vec<&str>> = BTreeMap::new();
    for token in &chosen {
        lists.entry(token.family()).or_default().push(&token.id);
    }
    let intents: Vec<WriteIntent> = lists
        .iter()
        .filter_map(|(family, ids)| with(&view, &family.revocations_in(&call.api.mode), ids))
        .collect();
    write::all(
        &call.api,
        &call.proof,
        &intents,
        None,
        &MetadataUpdates::new(),
    )
    .await
    .map_err(write::first)?;
    let tokens = chosen.into_iter();
    let tokens = tokens
        .map(|token| TokenRecord {
            revoked: true,
            ..token
        })
        .collect();
    Ok(json::response(StatusCode::OK, &TokenList { tokens }))
}

/// The tokens that are meant.
fn choose(asked: &RevokeRequest, known: Vec<TokenRecord>) -> Result<Vec<TokenRecord>, Problem> {
    let wrong = |field, reason: String| Problem::invalid_field(title::REQUEST, field, reason);
    if asked.ids.is_empty() && asked.name.is_empty() {
        return Err(wrong("ids", "give ids of tokens, or a name".to_owned()));
    }
    if !asked.kind.is_empty() {
        family(&asked.kind, &asked.mesh)?;
    }
    let fits = |token: &TokenRecord| {
        (asked.kind.is_empty() || token.kind == asked.kind)
            && (asked.mesh.is_empty() || token.mesh == asked.mesh)
    };
    let (mut chosen, others): (Vec<_>, Vec<_>) = known.into_iter().partition(|token| {
        fits(token)
            && (!asked.name.is_empty() && token.name == asked.name || asked.ids.contains(&token.id))
    });
    if chosen.is_empty() && !asked.name.is_empty() {
        let reason = format!(
            "no token of {:?} is known here that is still good",
            asked.name
        );
        return Err(wrong("name", reason));
    }
    for id in &asked.ids {
        if chosen.iter().any(|token| token.id == *id) {
            continue;
        }
        if asked.kind.is_empty() || others.iter().any(|token| token.id == *id) {
            return Err(wrong(
                "ids",
                format!(
                    "no such token is known here: {id:?}; of one that was made elsewhere say whose it is: user, zone or dataplane, \
                     and the mesh"
                ),
            ));
        }
        // The list is separated by commas.
        if id.is_empty()
            || id.len() > 128
            || !id
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && byte != b',')
        {
            return Err(wrong("ids", format!("{id:?} is no id of a token")));
        }
        chosen.push(TokenRecord {
            id: id.clone(),
            kind: asked.kind.clone(),
            name: String::new(),
            mesh: asked.mesh.clone(),
            rights: Vec::new(),
            expires: Timestamp::MAX,
            key: None,
            by: String::new(),
            revoked: false,
        });
    }
    Ok(chosen)
}

/// The revocation list with these ids; `None`: it has them.
fn with(view: &View, key: &ResourceKey, ids: &[&str]) -> Option<WriteIntent> {
    let stored = view.get(key);
    let data = stored
        .and_then(|stored| Secret::decode(stored.spec.clone()).ok()?.data)
        .unwrap_or_default();
    let text = String::from_utf8_lossy(&data);
    let mut list: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|id| !id.is_empty())
        .collect();
    let before = list.len();
    for id in ids {
        if !list.contains(id) {
            list.push(id);
        }
    }
    if list.len() == before {
        return None;
    }
    let secret = Secret {
        data: Some(list.join(",").into_bytes()),
    };
    Some(WriteIntent {
        what: WriteOp::Put(Box::new(ParsedResource {
            kind: registry::by_name(key.kind.as_str())?,
            key: key.clone(),
            labels: stored
                .map(|stored| stored.labels.clone())
                .unwrap_or_default(),
            spec: secret.encode_to_vec().into(),
        })),
        // Others may add to it at the same time.
        precondition: stored.map_or(Precondition::Absent, |stored| {
            Precondition::Modified(stored.modified.revision)
        }),
        created: None,
    })
}

async fn rotated(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::GenerateUserToken)?;
    let RotateRequest { kind, mesh } = body(call)?;
    let family = family(&kind, &mesh)?;
    let view = call.api.store.linearizable().await?;
    // Users and zones are of no mesh, whatever the caller says.
    let first_key = family.signing_key(1);
    require_mesh(&view, &first_key.mesh)?;
    let mut older: Vec<(u64, String)> = view
        .list_in(first_key.kind.as_str(), &first_key.mesh)
        .filter_map(|secret| match TokenFamily::of_resource(&secret.key)? {
            (of, KeySecretRole::Signing(serial)) if of == family => {
                Some((serial, secret.key.to_string()))
            }
            _ => None,
        })
        .collect();
    older.sort_unstable();
    let first = match (&*call.api.mode, &family) {
        (torii_resource::Mode::Zone(_), TokenFamily::Dataplane { .. }) => OF_ZONES,
        _ => 1,
    };
    let next = older
        .last()
        .map_or(first, |(newest, _)| (newest + 1).max(first));
    sign::add_key(call, &family, next).await?;
    let rotated = RotateResponse {
        key: family.signing_key(next).to_string(),
        older: older.into_iter().map(|(_, key)| key).collect(),
    };
    Ok(json::response(StatusCode::OK, &rotated))
}

fn family(kind: &str, mesh: &str) -> Result<TokenFamily, Problem> {
    let wrong = |field, reason| Err(Problem::invalid_field(title::REQUEST, field, reason));
    match (kind, mesh) {
        ("user", _) => Ok(TokenFamily::User),
        ("zone", _) => Ok(TokenFamily::Zone),
        ("dataplane", "") => wrong("mesh", "cannot be empty for tokens of data planes"),
        ("dataplane", mesh) => Ok(TokenFamily::Dataplane {
            mesh: mesh.to_owned(),
        }),
        _ => wrong("kind", "must be one of [\"user\", \"zone\", \"dataplane\"]"),
    }
}

fn body<T: serde::de::DeserializeOwned>(call: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&call.body).map_err(|error| Problem::bad_request(error.to_string()))
}
