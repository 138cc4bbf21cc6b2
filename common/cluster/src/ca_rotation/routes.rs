//! REST endpoints under `/torii/ca`, which return the trust bundle and drive a CA rotation. Every
//! node serves them.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::de::DeserializeOwned;

use torii_api::tokens::token_records::unexpired_tokens;
use torii_api::{AuthenticatedRequest, Problem, Routes};
use torii_api_types::ca::{CaRotationPhase, CaRotationRequest, CaStatus, TrustBundleAck};
use torii_auth::TrustBundle;
use torii_auth::rbac::Action;
use torii_auth::tls::{Ca, TlsError};
use torii_runtime::clock;
use torii_store::{Proposal, View};
use utoipa_axum::routes;

use super::{CaClient, CaNode, plan};
use crate::ca_state;

type ListClients = dyn Fn(&View) -> Vec<CaClient> + Send + Sync;

/// What the routes need to drive a rotation. Cheap to clone.
#[derive(Clone)]
pub struct CaRotator {
    /// This node.
    pub node: CaNode,
    /// Lists the zones or proxies that must trust a new CA.
    pub clients: Arc<ListClients>,
    /// The name and the content of a GlobalSecret that a rotation stores when it begins, because the
    /// content derives from the key of the first CA.
    pub derived_secret: Option<(&'static str, String)>,
}

impl std::fmt::Debug for CaRotator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CaRotator").finish_non_exhaustive()
    }
}

/// Returns the routes. The handlers need the [`CaRotator`] extension.
pub fn routes() -> Routes {
    Routes::new()
        .route(Action::ReadScopedStatus, || routes!(get_status))
        .route(Action::ManageMembers, || routes!(advance))
        .route(Action::ReadScopedStatus, || routes!(ack_trust_bundle))
}

/// Returns the trusted CAs and the phase of a CA rotation.
#[utoipa::path(
    get, path = "/torii/ca", operation_id = "getCaStatus", tag = "Cluster",
    responses((status = 200, description = "The CA status.", body = CaStatus)),
)]
async fn get_status(
    Extension(rotator): Extension<CaRotator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let view = request.api.store.view();
    Ok(Json(ca_status(&rotator, &request, &view)).into_response())
}

/// Starts a CA rotation, or advances it by one phase if all nodes and clients are ready.
#[utoipa::path(
    post, path = "/torii/ca", operation_id = "rotateCa", tag = "Cluster",
    request_body = CaRotationRequest,
    responses(
        (status = 200, description = "The CA status afterward.", body = CaStatus),
        (status = 409),
    ),
)]
async fn advance(
    Extension(rotator): Extension<CaRotator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageMembers)?;
    let CaRotationRequest {
        begin,
        force,
        assume_trusted,
    } = parse_body(&request)?;
    let store = &request.api.store;
    let mut view = store.linearizable().await?;
    if let Some(proposal) = assume_trusted_proposal(&rotator, &request, &view, &assume_trusted)? {
        store.propose(proposal).await?;
        view = store.view();
    }
    let status = ca_status(&rotator, &request, &view);
    let is_ready = status.nodes.is_empty() && (force || status.pending_clients.is_empty());
    if let Some(proposal) = next_phase_proposal(&rotator, &view, begin, is_ready)? {
        let by = request.identity.to_string();
        store.propose(Proposal { by, ..proposal }).await?;
    }
    Ok(Json(ca_status(&rotator, &request, &store.view())).into_response())
}

/// Returns a proposal that records the clients and users whose CA file the operator has updated.
/// Applies only to the `Trust` phase.
fn assume_trusted_proposal(
    rotator: &CaRotator,
    request: &AuthenticatedRequest,
    view: &View,
    assume_trusted: &[String],
) -> Result<Option<Proposal>, Problem> {
    let kind = rotator.node.kind;
    if assume_trusted.is_empty() {
        return Ok(None);
    }
    let rotation =
        ca_state::load(view, kind).filter(|rotation| rotation.phase == CaRotationPhase::Trust);
    let Some(rotation) = rotation else {
        return Ok(None);
    };
    let clients = (rotator.clients)(view);
    let tokens = unexpired_tokens(view, &request.api.keys.load(), clock::now());
    let digest = rotation.trust_bundle.digest();
    let metadata = plan::assume_trusted(&digest, assume_trusted, &clients, &tokens).map_err(|name| {
        Problem::bad_request(format!(
            "client {name:?} not found. Run `torii {kind} ca` to list the clients that the rotation is waiting for"
        ))
    })?;
    let changed = metadata
        .iter()
        .any(|(name, value)| view.metadata_value(name) != value.as_ref());
    Ok(changed.then(|| Proposal {
        metadata,
        by: request.identity.to_string(),
        ..Proposal::default()
    }))
}

fn next_phase_proposal(
    rotator: &CaRotator,
    view: &View,
    begin: bool,
    is_ready: bool,
) -> Result<Option<Proposal>, Problem> {
    let kind = rotator.node.kind;
    let conflict = |error: TlsError| Problem::conflict(error.to_string());
    let rotation = ca_state::load(view, kind);
    match rotation.as_ref().map(|rotation| rotation.phase) {
        None | Some(CaRotationPhase::Complete) if begin => {
            let now = clock::now();
            let new = Ca::generate(&plan::next_ca_name(now), now).map_err(conflict)?;
            // Use only the current CA's certificate. Losing its key is one reason to rotate.
            let current = ca_state::issuing_ca_pem(view, kind, &rotator.node.initial_ca_pem);
            let mut proposal = plan::start_trust_phase(view, kind, &current, &new);
            if let Some((name, content)) = &rotator.derived_secret {
                let secret = plan::put_secret(view, name, content.clone().into_bytes());
                proposal.changes.extend(secret);
            }
            Ok(Some(proposal))
        }
        Some(CaRotationPhase::Trust) if is_ready => {
            let proposal =
                rotation.and_then(|rotation| plan::start_reissue_phase(view, kind, rotation));
            let message = "the key of the new CA was deleted from the store";
            proposal.map(Some).ok_or_else(|| Problem::conflict(message))
        }
        Some(CaRotationPhase::Reissue) if is_ready => rotation
            .map(|rotation| plan::complete_rotation(view, kind, rotation))
            .transpose()
            .map_err(conflict),
        _ => Ok(None),
    }
}

/// Records that the caller trusts the new CA. Applies only to the first phase of a rotation.
#[utoipa::path(
    post, path = "/torii/ca/ack", operation_id = "acknowledgeTrustBundle", tag = "Cluster",
    request_body = TrustBundleAck,
    responses((status = 204, description = "The request was processed.")),
)]
async fn ack_trust_bundle(
    Extension(rotator): Extension<CaRotator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let TrustBundleAck { digest } = parse_body(&request)?;
    let view = request.api.store.view();
    let rotation = ca_state::load(&view, rotator.node.kind)
        .filter(|rotation| rotation.phase == CaRotationPhase::Trust);
    let is_current = rotation.is_some_and(|rotation| rotation.trust_bundle.digest() == digest);
    if is_current && let Some(token) = request.principal.token_id() {
        let (metadata_key, value) = plan::user_ack(token, &digest);
        if view.metadata_value(&metadata_key) != Some(&value) {
            let proposal = Proposal {
                metadata: [(metadata_key, Some(value))].into(),
                ..Proposal::default()
            };
            request.api.store.propose(proposal).await?;
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn ca_status(rotator: &CaRotator, request: &AuthenticatedRequest, view: &View) -> CaStatus {
    let kind = rotator.node.kind;
    let (names, _) = rotator.node.names();
    let Some(rotation) = ca_state::load(view, kind) else {
        return CaStatus {
            phase: None,
            trust_bundle: TrustBundle {
                trusted: vec![rotator.node.initial_ca_pem.to_string()],
                retired: Vec::new(),
            },
            nodes: Vec::new(),
            pending_clients: Vec::new(),
        };
    };
    let phase = rotation.phase;
    let trust_bundle = rotation.trust_bundle.clone();
    let applied = rotation.into_applied();
    let nodes = match phase {
        CaRotationPhase::Complete => Vec::new(),
        _ => plan::pending_nodes(view, &applied, names.iter().map(String::as_str)),
    };
    let pending_clients = if phase == CaRotationPhase::Trust && request.permissions().is_admin() {
        let clients = (rotator.clients)(view);
        let keys = request.api.keys.load();
        let mut tokens = unexpired_tokens(view, &keys, clock::now());
        // A token whose signing key is gone cannot authenticate, so its holder will never
        // acknowledge the bundle.
        tokens.retain(|token| !token.is_key_deleted(&keys));
        plan::pending_clients(view, kind, &applied.digest, &clients, &tokens)
    } else {
        Vec::new()
    };
    CaStatus {
        phase: Some(phase),
        trust_bundle,
        nodes,
        pending_clients,
    }
}

fn parse_body<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<T, Problem> {
    serde_json::from_slice(&request.body).map_err(|error| Problem::bad_request(error.to_string()))
}
