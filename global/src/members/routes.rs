//! `/torii/members`: rights and documents; any node answers.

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

/// The routes.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .at(
            "/torii/members",
            [
                (Method::GET, Action::ReadStatus),
                (Method::POST, Action::ManageMembers),
            ],
            get(list).post(invite),
        )
        .at(
            "/torii/members/join",
            [(Method::POST, Action::Join)],
            post(join),
        )
        .at(
            "/torii/members/{name}",
            [(Method::DELETE, Action::ManageMembers)],
            delete(remove),
        )
        .at(
            "/torii/members/{name}/lead",
            [(Method::POST, Action::ManageMembers)],
            post(lead),
        )
}

async fn list(
    Extension(members): Extension<Members>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    Ok(Json(members.list().await).into_response())
}

async fn invite(
    Extension(members): Extension<Members>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageMembers)?;
    let invite: JoinTokenRequest = body(&call)?;
    if !is_node_name(&invite.name) {
        let reason = "a node's name has lower-case letters, digits and '-' only";
        return Err(Problem::invalid_field("Invalid request", "name", reason));
    }
    let invitation = members.invite(&invite).await?;
    // Nobody has the token yet: without a note there is no invitation.
    let by = call.identity.to_string();
    let deed = AdminOperation::new(by, "Invitation", &invite.name, Outcome::Created);
    call.api.store.note(deed).await?;
    Ok(Json(invitation).into_response())
}

async fn join(
    Extension(members): Extension<Members>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::Join)?;
    let Identity::Newcomer { name, address } = &call.identity else {
        return Err(Problem::denied("only an invited machine can join"));
    };
    let token = call.headers.get(AUTHORIZATION);
    let token = token.and_then(|value| value.to_str().ok()).and_then(bearer);
    let token = token.ok_or_else(|| Problem::denied("only an invited machine can join"))?;
    let admission = members.admit(name, *address, &body(&call)?, token).await?;
    Ok(Json(admission).into_response())
}

async fn remove(
    Extension(members): Extension<Members>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageMembers)?;
    let question = MemberRequest::Remove {
        name: name.clone(),
        by: Some(call.identity.to_string()),
    };
    members.at_leader(question).await?;
    let keys = format!(
        "{name} had the keys that the store's data and backups are encrypted with: `torii global keys --rotate` makes a new one"
    );
    let authority = format!(
        "{name} had the key of the cluster's CA too, and can pose as a node towards zones and users whose connections it gets: \
         `torii global authority --rotate` makes another one"
    );
    let warnings = vec![keys, authority];
    Ok(Json(RemoveMemberResponse { warnings }).into_response())
}

async fn lead(
    Extension(members): Extension<Members>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageMembers)?;
    let by = Some(call.identity.to_string());
    members.at_leader(MemberRequest::Lead { name, by }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn body<T: DeserializeOwned>(call: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&call.body).map_err(|error| Problem::bad_request(error.to_string()))
}
