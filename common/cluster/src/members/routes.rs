//! REST endpoints under `/torii/members`. Every node serves them.

use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::de::DeserializeOwned;

use torii_api::{AuthenticatedRequest, Problem, Routes, UrlPath};
use torii_api_types::members::FinalizeUpgradeResponse;
use torii_audit::{EventKind, note};
use torii_auth::bearer;
use torii_auth::rbac::{Action, Identity};
use utoipa_axum::routes;

use super::Members;
use super::api_types::{
    JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberList,
    RemoveMemberResponse,
};
use super::rpc::{MemberRequest, MemberResponse};
use crate::ClusterKind;
use crate::node_dir::is_node_name;

/// Returns the membership routes. They answer 409 without a [`Members`] extension.
pub fn routes(kind: ClusterKind) -> Routes {
    let common = Routes::new()
        .route(Action::ReadStatus, || routes!(list))
        .route(Action::ManageMembers, || routes!(issue_join_token))
        .route(Action::Join, || routes!(join))
        .route(Action::ManageMembers, || routes!(remove))
        .route(Action::ManageMembers, || routes!(transfer_leader));
    match kind {
        ClusterKind::Global => common.route(Action::ManageMembers, || routes!(finalize_upgrade)),
        ClusterKind::Zone => common,
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Members {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        parts.extensions.get::<Self>().cloned().ok_or_else(|| {
            Problem::conflict("this zone has no peer port: restart it with --raft to add nodes")
        })
    }
}

/// Lists the nodes.
#[utoipa::path(
    get, path = "/torii/members", operation_id = "listMembers", tag = "Cluster",
    responses(
        (status = 200, description = "The members.", body = MemberList),
        (status = 409, description = "The zone runs without `--raft`."),
    ),
)]
async fn list(members: Members, request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ReadStatus)?;
    Ok(Json(members.list().await).into_response())
}

/// Issues a token with which a new node joins the cluster.
#[utoipa::path(
    post, path = "/torii/members", operation_id = "issueJoinToken", tag = "Cluster",
    request_body = JoinTokenRequest,
    responses(
        (status = 200, description = "The token.", body = JoinTokenResponse),
        (status = 409, description = "The name or address is taken."),
    ),
)]
async fn issue_join_token(
    members: Members,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let params: JoinTokenRequest = parse_body(&request)?;
    if !is_node_name(&params.name) {
        let reason = "must contain only lowercase letters, digits and '-'";
        return Err(Problem::invalid_field("Invalid request", "name", reason));
    }
    Ok(Json(members.issue_join_token(&request, &params).await?).into_response())
}

/// Adds the calling node to the cluster, and returns its credentials.
#[utoipa::path(
    post, path = "/torii/members/join", operation_id = "joinCluster", tag = "Cluster",
    request_body = JoinRequest,
    security(("joinToken" = [])),
    responses(
        (status = 200, description = "The contents of the node's directory.", body = JoinResponse),
        (status = 409),
    ),
)]
async fn join(members: Members, request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::Join)?;
    let Identity::JoiningNode { name, address } = &request.identity else {
        return Err(Problem::denied("joining the cluster requires a join token"));
    };
    let token = request
        .headers
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok())
        .and_then(bearer);
    let token =
        token.ok_or_else(|| Problem::denied("joining the cluster requires a join token"))?;
    let response = members
        .accept_join(name, *address, &parse_body(&request)?, token)
        .await?;
    note::kind(EventKind::TokenIssued);
    Ok(Json(response).into_response())
}

/// Removes a node from the cluster.
#[utoipa::path(
    delete, path = "/torii/members/{name}", operation_id = "removeMember", tag = "Cluster",
    params(("name" = String, Path, description = "Name of the node.")),
    responses(
        (status = 200, description = "The node was removed.", body = RemoveMemberResponse),
        (status = 404, description = "The node is not a member."),
        (status = 409, description = "The node cannot be removed now."),
    ),
)]
async fn remove(
    members: Members,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let warnings = members
        .remove_member(&name, &request.identity.to_string())
        .await?;
    Ok(Json(RemoveMemberResponse { warnings }).into_response())
}

impl Members {
    /// Removes a node for the user `by`. Returns warnings about the keys that the node had.
    ///
    /// # Errors
    /// Fails if the node is not a member, or the cluster would lose its quorum.
    pub async fn remove_member(&self, name: &str, by: &str) -> Result<Vec<String>, Problem> {
        let rpc = MemberRequest::Remove {
            name: name.to_owned(),
            by: Some(by.to_owned()),
        };
        self.send_to_leader(rpc).await?;
        if self.kind() == ClusterKind::Zone {
            let warnings = vec![format!(
                "{name} had the zone's CA key, its token, its signing keys and all its Secrets. Erase its disk. If it may be compromised, revoke the zone's token and install the zone again"
            )];
            return Ok(warnings);
        }
        let keys_warning = format!(
            "{name} had the encryption keys for the store and its backups. Run `torii global keys --rotate` to generate a new key"
        );
        let ca_warning = format!(
            "{name} also had the cluster CA key and can impersonate a node to zones and users whose connections it intercepts. Run `torii global ca --rotate` to generate a new CA"
        );
        let secrets_warning = format!(
            "{name} also had the token signing keys, every mesh CA key and all other Secrets. If it may be compromised, run `torii tokens rotate` for user, zone and dataplane tokens, delete the old keys, and replace the mesh CAs and Secrets"
        );
        Ok(vec![keys_warning, ca_warning, secrets_warning])
    }
}

/// Makes a node the leader.
#[utoipa::path(
    post,
    path = "/torii/members/{name}/transfer-leader",
    operation_id = "transferLeader",
    tag = "Cluster",
    params(("name" = String, Path, description = "Name of the node.")),
    responses(
        (status = 204, description = "The node is the leader."),
        (status = 404, description = "The node is not a member."),
        (status = 409, description = "The node cannot become the leader now."),
    ),
)]
async fn transfer_leader(
    members: Members,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let by = Some(request.identity.to_string());
    members
        .send_to_leader(MemberRequest::TransferLeader { name, by })
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Raises the cluster version to the newest one that all nodes support.
#[utoipa::path(
    post, path = "/torii/upgrade/finalize", operation_id = "finalizeUpgrade", tag = "Cluster",
    responses(
        (status = 200, description = "The version is in effect.", body = FinalizeUpgradeResponse),
        (status = 409, description = "A node is unreachable or has not been upgraded."),
    ),
)]
async fn finalize_upgrade(
    members: Members,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let by = request.identity.to_string();
    let rpc = MemberRequest::FinalizeUpgrade { by };
    let MemberResponse::Version(cluster_version) = members.send_to_leader(rpc).await? else {
        return Err(Problem::unavailable(
            "the leader sent an unexpected response",
        ));
    };
    // A status request to this node must show the new version.
    members.store().linearizable().await?;
    Ok(Json(FinalizeUpgradeResponse { cluster_version }).into_response())
}

fn parse_body<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&request.body).map_err(|error| Problem::bad_request(error.to_string()))
}
