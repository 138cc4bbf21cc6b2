//! The hosts of `torii run`: invitations, joining, replacement and removal (decision 042).
//!
//! A host is a zone, and perhaps a node, with one name. Its record has the IDs of its tokens, so that they end
//! with it.

mod calls;
mod record;

use std::time::Duration;

use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::de::DeserializeOwned;
use torii_api::resources::{host_files, write};
use torii_api::tokens::hosts as tokens;
use torii_api::tokens::token_records::{self, TokenRecord};
use torii_api::{AuthenticatedRequest, Precondition, Problem, Routes, UrlPath};
use torii_api_types::hosts::{
    HostCredentials, HostList, HostRequest, InvitationRequest, ReportedHost, StoreRole,
};
use torii_api_types::members::RemoveMemberResponse;
use torii_auth::rbac::{Action, Identity};
use torii_auth::{HostGrant, TokenKind, token};
use torii_cluster::members::Members;
use torii_cluster::node_dir::is_node_name;
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_runtime::clock;
use torii_store::{Change, Proposal, View};
use utoipa_axum::routes;

use crate::status::gossip::SharedStatus;
pub(crate) use calls::call_missing_hosts;
use record::Host;
pub(crate) use record::{ca_certificate, has_tokens, names, record_keys, store_addresses};

/// Time in which a zone whose token is revoked is disconnected, and every node knows it.
const DISCONNECT_TIME: Duration = Duration::from_secs(10);

pub(crate) fn routes() -> Routes {
    Routes::new()
        .route(Action::ManageMembers, || routes!(invite))
        .route(Action::ReadStatus, || routes!(list))
        .route(Action::Join, || routes!(join))
        .route(Action::ManageMembers, || routes!(put))
        .route(Action::ManageMembers, || routes!(remove))
}

/// Issues a token with which any number of hosts join, until it expires or is revoked.
#[utoipa::path(
    post, path = "/torii/invitations", operation_id = "issueInvitation", tag = "Cluster",
    request_body = InvitationRequest,
    responses(
        (status = 200, description = "The token.", body = String, content_type = "text/plain"),
        (status = 404), (status = 409),
    ),
)]
async fn invite(request: AuthenticatedRequest) -> Result<String, Problem> {
    request.require(Action::ManageMembers)?;
    tokens::invitation(&request, &parse_body(&request)?).await
}

/// Lists the hosts as this node knows them. It needs no quorum.
#[utoipa::path(
    get, path = "/torii/hosts", operation_id = "listHosts", tag = "Cluster",
    responses((status = 200, description = "The hosts.", body = HostList)),
)]
async fn list(
    Extension(node): Extension<Members>,
    Extension(shared): Extension<SharedStatus>,
    request: AuthenticatedRequest,
) -> Result<Json<HostList>, Problem> {
    request.require(Action::ReadStatus)?;
    let view = request.api.store.view();
    let members = request.api.store.members().borrow().clone();
    let mut hosts = Vec::new();
    for (name, host) in Host::all(&view) {
        let nodes = members.nodes.iter().filter(|node| node.name == name);
        let store = match nodes.map(|node| node.voter).max() {
            Some(true) => StoreRole::Voter,
            Some(false) => StoreRole::Learner,
            None if host.holds_store => StoreRole::Joining,
            None => StoreRole::None,
        };
        hosts.push(ReportedHost {
            name: name.to_owned(),
            address: host.address,
            store,
            connected: shared.zone_address(name).is_some(),
        });
    }
    let epoch = view.epoch();
    Ok(Json(HostList {
        epoch,
        hosts,
        callers: node.strangers(),
    }))
}

/// Adds the calling host. If it replaces one with the same name, that one's tokens are revoked.
#[utoipa::path(
    post, path = "/torii/hosts/{name}/join", operation_id = "joinHost", tag = "Cluster",
    params(("name" = String, Path, description = "Name of the host.")),
    request_body = HostRequest,
    security(("joinToken" = [])),
    responses(
        (status = 200, description = "The host's tokens.", body = HostCredentials),
        (status = 404),
        (status = 409, description = "The name is taken."),
    ),
)]
async fn join(
    members: Members,
    Extension(shared): Extension<SharedStatus>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<HostCredentials>, Problem> {
    request.require(Action::Join)?;
    let Identity::JoiningHost { grant, .. } = request.identity else {
        return Err(Problem::denied(
            "a host needs an invitation from `torii host invite`",
        ));
    };
    let body: HostRequest = parse_body(&request)?;
    check_name(&name)?;
    let view = request.api.store.linearizable().await?;
    if let Some(address) = shared.zone_address(&name) {
        return Err(Problem::conflict(format!(
            "the host {name} is running at {address}. To add the one at {}, give it another --name. To replace the first, stop it",
            body.address
        )));
    }
    // An invitation must not take over what was installed in another way, or a host with more rights.
    let is_replaceable = match Host::load(&view, &name) {
        Some(earlier) => !earlier.holds_store || grant == HostGrant::Store,
        None => view.get(&zone_key(&name)).is_none() && !members.names().contains(&name),
    };
    if !is_replaceable {
        return Err(Problem::conflict(format!(
            "{name} is the name of a zone, a node or a host that this invitation cannot replace. Choose another --name, or remove that one first"
        )));
    }
    let admin_token = match grant {
        HostGrant::Store => Some(tokens::admin_token(&request).await?),
        HostGrant::Gateway => None,
    };
    let admin_id = admin_token.as_deref().and_then(token::id);
    let zone_token = register(&request, &members, &name, &body, admin_id).await?;
    Ok(Json(HostCredentials {
        zone_token,
        admin_token,
    }))
}

/// Records a host that holds the store already, because it has created or restored it.
///
/// The caller's token becomes that of the host, and the host's earlier tokens are revoked.
#[utoipa::path(
    put, path = "/torii/hosts/{name}", operation_id = "putHost", tag = "Cluster",
    params(("name" = String, Path, description = "Name of the host.")),
    request_body = HostRequest,
    responses(
        (status = 200, description = "The token of the host's zone.", body = HostCredentials),
        (status = 404), (status = 409),
    ),
)]
async fn put(
    members: Members,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<HostCredentials>, Problem> {
    request.require(Action::ManageMembers)?;
    let body = parse_body(&request)?;
    if !members.names().contains(&name) {
        return Err(Problem::conflict(format!("{name} is not a member")));
    }
    let caller = request.principal.token_id().map(str::to_owned);
    Ok(Json(HostCredentials {
        zone_token: register(&request, &members, &name, &body, caller).await?,
        admin_token: None,
    }))
}

/// Stores the record of a host, and returns a new token for its zone.
async fn register(
    request: &AuthenticatedRequest,
    members: &Members,
    name: &str,
    body: &HostRequest,
    admin_token_id: Option<String>,
) -> Result<String, Problem> {
    let zone_token = tokens::zone_token(request, name).await?;
    let host = Host {
        address: body.address,
        holds_store: admin_token_id.is_some(),
        zone_token_id: token::id(&zone_token),
        admin_token_id,
    };
    update(request, |view| {
        let mut replaced = Host::load(view, name).map(Host::tokens).unwrap_or_default();
        replaced.retain(|token| Some(&token.id) != host.admin_token_id.as_ref());
        let mut changes = tokens::revocations(view, &replaced);
        changes.push(host.save(view, name));
        changes.push(record::save_ca_certificate(&members.issuing_ca_pem(view)));
        changes
    })
    .await?;
    Ok(zone_token)
}

/// Removes a host with its node and its zone. Revokes its tokens, and all invitations, because it may have one.
#[utoipa::path(
    delete, path = "/torii/hosts/{name}", operation_id = "removeHost", tag = "Cluster",
    params(("name" = String, Path, description = "Name of the host.")),
    responses(
        (status = 200, description = "The host was removed.", body = RemoveMemberResponse),
        (status = 404, description = "There is no such host."),
        (status = 409, description = "The host cannot be removed now."),
    ),
)]
async fn remove(
    members: Members,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<RemoveMemberResponse>, Problem> {
    request.require(Action::ManageMembers)?;
    let view = request.api.store.linearizable().await?;
    let host = Host::load(&view, &name).ok_or_else(|| {
        let detail = format!("{name} is not a host: `torii host list` shows them");
        Problem::new(StatusCode::NOT_FOUND, "Host not found", detail)
    })?;
    if host.admin_token_id.as_deref() == request.principal.token_id() {
        return Err(Problem::conflict(format!(
            "{name} cannot remove itself: run the command on another host that holds the store"
        )));
    }
    if members.name() == name {
        // This status makes the client try its next address.
        return Err(Problem::unavailable(format!(
            "{name} cannot remove itself: send the request to another host that holds the store"
        )));
    }
    // Each step can be repeated, and the record goes last.
    let mut warnings = Vec::new();
    if members.names().contains(&name) {
        let by = request.identity.to_string();
        warnings = members.remove_member(&name, &by).await?;
    }
    update(&request, |view| {
        let mut revoked = invitations(&request, view);
        let mut stored = Host::load(view, &name).unwrap_or_else(|| host.clone());
        revoked.extend(stored.clone().tokens());
        (stored.zone_token_id, stored.admin_token_id) = (None, None);
        let mut changes = tokens::revocations(view, &revoked);
        changes.push(stored.save(view, &name));
        changes
    })
    .await?;
    delete_zone(&request, &name).await?;
    update(&request, |view| {
        let mut changes = vec![record::delete(&name)];
        changes.extend(host_files::give_up(view, &name));
        changes
    })
    .await?;
    Ok(Json(RemoveMemberResponse { warnings }))
}

fn invitations(request: &AuthenticatedRequest, view: &View) -> Vec<TokenRecord> {
    let mut all = token_records::unexpired_tokens(view, &request.api.keys.load(), clock::now());
    let kinds = [TokenKind::Join, TokenKind::Node].map(|kind| kind.to_string());
    all.retain(|token| kinds.contains(&token.kind));
    all
}

/// Deletes a zone as soon as the revocation of its token has disconnected it.
async fn delete_zone(request: &AuthenticatedRequest, name: &str) -> Result<(), Problem> {
    let deadline = tokio::time::Instant::now() + DISCONNECT_TIME;
    loop {
        let AuthenticatedRequest { api, principal, .. } = request;
        match write::delete(api, principal, zone_key(name), Precondition::None, None).await {
            Ok(_) => return Ok(()),
            Err(problem) if problem.status == StatusCode::NOT_FOUND => return Ok(()),
            Err(problem) if tokio::time::Instant::now() > deadline => return Err(problem),
            Err(_) => tokio::time::sleep(DISCONNECT_TIME / 50).await,
        }
    }
}

async fn update(
    request: &AuthenticatedRequest,
    plan: impl Fn(&View) -> Vec<Change>,
) -> Result<(), Problem> {
    let by = request.identity.to_string();
    let updated = request.api.store.update(&by, |view| {
        let proposal = Proposal {
            changes: plan(view),
            ..Proposal::default()
        };
        (vec![proposal], ())
    });
    Ok(updated.await.map(drop)?)
}

fn zone_key(name: &str) -> ResourceKey {
    ResourceKey::of::<Zone>("", name)
}

fn check_name(name: &str) -> Result<(), Problem> {
    if is_node_name(name) && name.trim_matches('-') == name {
        return Ok(());
    }
    let reason = "must contain only lowercase letters, digits and inner '-'";
    Err(Problem::invalid_field("Invalid request", "name", reason))
}

fn parse_body<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&request.body).map_err(|error| Problem::bad_request(error.to_string()))
}
