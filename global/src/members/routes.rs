//! REST endpoints under `/torii/members`. Every node serves them.

use axum::extract::Path;
use axum::http::header::AUTHORIZATION;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Json};
use serde::de::DeserializeOwned;

use torii_api::{AuthenticatedRequest, Problem, Routes};
use torii_auth::bearer;
use torii_auth::rbac::{Action, Identity};
use torii_store::{AdminOperation, Outcome};

use super::Members;
use super::api_types::{JoinTokenRequest, RemoveMemberResponse};
use super::rpc::MemberRequest;
use crate::node_dir::is_node_name;

/// Returns the membership routes.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .route(
            "/torii/members",
            [
                (Method::GET, Action::ReadStatus),
                (Method::POST, Action::ManageMembers),
            ],
            get(list).post(issue_join_token),
        )
        .route(
            "/torii/members/join",
            [(Method::POST, Action::Join)],
            post(join),
        )
        .route(
            "/torii/members/{name}",
            [(Method::DELETE, Action::ManageMembers)],
            delete(remove),
        )
        .route(
            "/torii/members/{name}/transfer-leader",
            [(Method::POST, Action::ManageMembers)],
            post(transfer_leader),
        )
}

async fn list(
    Extension(members): Extension<Members>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadStatus)?;
    Ok(Json(members.list().await).into_response())
}

async fn issue_join_token(
    Extension(members): Extension<Members>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let params: JoinTokenRequest = parse_body(&request)?;
    if !is_node_name(&params.name) {
        let reason = "must contain only lowercase letters, digits and '-'";
        return Err(Problem::invalid_field("Invalid request", "name", reason));
    }
    let response = members.issue_join_token(&params).await?;
    // Write the audit record before returning the token, so that no token exists without a record.
    let by = request.identity.to_string();
    let operation = AdminOperation::new(by, "Invitation", &params.name, Outcome::Created);
    request.api.store.record_audit(operation).await?;
    Ok(Json(response).into_response())
}

async fn join(
    Extension(members): Extension<Members>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::Join)?;
    let Identity::JoiningNode { name, address } = &request.identity else {
        return Err(Problem::denied("joining the cluster requires a join token"));
    };
    let token = request.headers.get(AUTHORIZATION);
    let token = token.and_then(|value| value.to_str().ok()).and_then(bearer);
    let token =
        token.ok_or_else(|| Problem::denied("joining the cluster requires a join token"))?;
    let response = members
        .accept_join(name, *address, &parse_body(&request)?, token)
        .await?;
    Ok(Json(response).into_response())
}

async fn remove(
    Extension(members): Extension<Members>,
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let rpc = MemberRequest::Remove {
        name: name.clone(),
        by: Some(request.identity.to_string()),
    };
    members.send_to_leader(rpc).await?;
    let keys_warning = format!(
        "{name} had the encryption keys for the store and its backups. Run `torii global keys --rotate` to generate a new key"
    );
    let ca_warning = format!(
        "{name} also had the cluster CA key and can impersonate a node to zones and users whose connections it intercepts. Run `torii global ca --rotate` to generate a new CA"
    );
    let warnings = vec![keys_warning, ca_warning];
    Ok(Json(RemoveMemberResponse { warnings }).into_response())
}

async fn transfer_leader(
    Extension(members): Extension<Members>,
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let by = Some(request.identity.to_string());
    members
        .send_to_leader(MemberRequest::TransferLeader { name, by })
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn parse_body<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&request.body).map_err(|error| Problem::bad_request(error.to_string()))
}
