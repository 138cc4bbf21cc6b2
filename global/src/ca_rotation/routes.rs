//! `/torii/authorities`: what to trust, and the operator's word for another authority. Any node answers.

use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json};
use serde::de::DeserializeOwned;

use torii_api::tokens::token_records::tokens;
use torii_api::{AuthenticatedRequest, Problem, Routes};
use torii_auth::TrustBundle;
use torii_auth::rbac::Action;
use torii_auth::tls::{Ca, TlsError};
use torii_runtime::clock;
use torii_store::{Proposal, View};

use super::{CaRotationPhase, CaRotationRequest, CaStatus, TrustBundleAck, plan};
use crate::ca_state;
use crate::members::Members;
use crate::status::gossip::SharedStatus;

/// The routes; their handlers need the members and the soft state.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .at(
            "/torii/authorities",
            [
                (Method::GET, Action::ReadStatus),
                (Method::POST, Action::ManageMembers),
            ],
            get(show).post(advance),
        )
        .at(
            "/torii/authorities/learnt",
            [(Method::POST, Action::ReadStatus)],
            post(learnt),
        )
}

async fn show(
    Extension(members): Extension<Members>,
    Extension(shared): Extension<SharedStatus>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    let view = members.store().view();
    Ok(Json(document(&members, &shared, &call, &view)).into_response())
}

/// Does the next step, if everybody is ready for it. Asking again does no harm.
async fn advance(
    Extension(members): Extension<Members>,
    Extension(shared): Extension<SharedStatus>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageMembers)?;
    let CaRotationRequest {
        begin,
        cut_off,
        informed,
    } = body(&call)?;
    let store = members.store();
    let mut view = store.linearizable().await?;
    if let Some(proposal) = told(&shared, &call, &view, &informed)? {
        store.propose(proposal).await?;
        view = store.view();
    }
    let now = document(&members, &shared, &call, &view);
    let is_ready = now.nodes.is_empty() && (cut_off || now.others.is_empty());
    if let Some(proposal) = next(&members, &view, begin, is_ready)? {
        let by = call.identity.to_string();
        store.propose(Proposal { by, ..proposal }).await?;
    }
    Ok(Json(document(&members, &shared, &call, &store.view())).into_response())
}

/// Builds the marks of an operator's word about those who trust a file; of interest only while everybody learns what to trust.
fn told(
    shared: &SharedStatus,
    call: &AuthenticatedRequest,
    view: &View,
    informed: &[String],
) -> Result<Option<Proposal>, Problem> {
    let succession =
        ca_state::of(view).filter(|succession| succession.step == CaRotationPhase::Learn);
    let Some(succession) = succession.filter(|_| !informed.is_empty()) else {
        return Ok(None);
    };
    let zones = shared.of_resources(view);
    let tokens = tokens(view, &call.api.keys.load(), clock::now());
    let digest = succession.authorities.digest();
    let marks = plan::informed(&digest, informed, &zones, &tokens).map_err(|name| {
        Problem::bad_request(format!(
            "there is no zone or user {name:?}: `torii global authority` names those who are waited for"
        ))
    })?;
    let news = marks
        .iter()
        .any(|(name, value)| view.mark(name) != value.as_ref());
    Ok(news.then(|| Proposal {
        marks,
        by: call.identity.to_string(),
        ..Proposal::default()
    }))
}

fn next(
    members: &Members,
    view: &View,
    begin: bool,
    is_ready: bool,
) -> Result<Option<Proposal>, Problem> {
    let unreadable = |error: TlsError| Problem::conflict(error.to_string());
    let succession = ca_state::of(view);
    match succession.as_ref().map(|succession| succession.step) {
        None | Some(CaRotationPhase::Done) if begin => {
            let now = clock::now();
            let new = Ca::generate(&plan::name(now), now).map_err(unreadable)?;
            // Its key may be lost: that is a reason for another one.
            Ok(Some(plan::begin(view, &members.issuing(view), &new)))
        }
        Some(CaRotationPhase::Learn) if is_ready => {
            let issuing = succession.and_then(|succession| plan::issue(view, succession));
            let lost = "the key of the new authority is not in the store: it was deleted";
            issuing.map(Some).ok_or_else(|| Problem::conflict(lost))
        }
        Some(CaRotationPhase::Issue) if is_ready => succession
            .map(|succession| plan::end(view, succession))
            .transpose()
            .map_err(unreadable),
        _ => Ok(None),
    }
}

/// A user's context trusts other authorities now. Of interest only while everybody learns them.
async fn learnt(
    Extension(members): Extension<Members>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    let TrustBundleAck { digest } = body(&call)?;
    let view = members.store().view();
    let succession =
        ca_state::of(&view).filter(|succession| succession.step == CaRotationPhase::Learn);
    let is_present = succession.is_some_and(|succession| succession.authorities.digest() == digest);
    if let Some(token) = call.proof.token_id().filter(|_| is_present) {
        let (mark, value) = plan::user_mark(token, &digest);
        if view.mark(&mark) != Some(&value) {
            let proposal = Proposal {
                marks: [(mark, Some(value))].into(),
                ..Proposal::default()
            };
            members.store().propose(proposal).await?;
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn document(
    members: &Members,
    shared: &SharedStatus,
    call: &AuthenticatedRequest,
    view: &View,
) -> CaStatus {
    let Some(succession) = ca_state::of(view) else {
        return CaStatus {
            step: None,
            authorities: TrustBundle {
                trusted: vec![members.certificates()],
                ended: Vec::new(),
            },
            nodes: Vec::new(),
            others: Vec::new(),
        };
    };
    let (step, authorities) = (succession.step, succession.authorities.clone());
    let taken = succession.taken();
    let nodes = match step {
        CaRotationPhase::Done => Vec::new(),
        _ => plan::nodes(view, &taken, members.names().iter().map(String::as_str)),
    };
    let others = if step == CaRotationPhase::Learn && call.identity.is_admin() {
        let zones = shared.of_resources(view);
        let keys = call.api.keys.load();
        let mut tokens = tokens(view, &keys, clock::now());
        // Nobody comes with these any more, to learn anything.
        tokens.retain(|token| !token.has_lost_its_key(&keys));
        plan::others(view, &taken.digest, &zones, &tokens)
    } else {
        Vec::new()
    };
    CaStatus {
        step: Some(step),
        authorities,
        nodes,
        others,
    }
}

fn body<T: DeserializeOwned>(call: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&call.body).map_err(|error| Problem::bad_request(error.to_string()))
}
