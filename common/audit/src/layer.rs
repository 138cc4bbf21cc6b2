//! The middleware that turns requests and their responses into audit events.

use axum::body::{Body, HttpBody as _};
use axum::extract::{Query, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::{BoxError, Json, Router};
use futures::{StreamExt as _, stream};
use torii_api_types::problem::ProblemDocument;
use torii_runtime::PeerInfo;

use crate::event::{AuditEvent, AuditedResource, EventKind, Via};
use crate::log::{AuditLog, AuditUnavailable};
use crate::note::{self, Notes, SharedNotes};

/// The query parameters that are recorded. Others may hold a secret, as an OIDC callback does.
const RECORDED_PARAMETERS: [&str; 4] = ["before", "dryRun", "revision", "zone"];

/// Request extension with which the console refreshes an open page. The secrets in the response get
/// no event, because opening the page had one and they do not leave the process.
#[derive(Clone, Copy, Debug)]
pub struct RepeatedRead;

impl AuditLog {
    /// Records the requests to `router`. Add it outside of authentication and timeouts.
    pub fn layer(&self, router: Router, via: Via) -> Router {
        router.layer(middleware::from_fn_with_state((self.clone(), via), audit))
    }
}

/// A request without a response yet. If the client leaves, a write may still be committed, so
/// dropping this records it.
struct PendingRequest {
    log: AuditLog,
    notes: SharedNotes,
    /// The fields that come from the request. `None` once there is a response.
    event: Option<AuditEvent>,
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let notes = std::mem::take(&mut *self.notes.lock());
        if let (Some(event), Some(kind)) = (self.event.take(), notes.kind) {
            submit(
                &self.log,
                AuditEvent {
                    kind,
                    reason: "the client left before the response, so the outcome is unknown"
                        .to_owned(),
                    ..with_notes(event, notes)
                },
            );
        }
    }
}

async fn audit(
    State((log, via)): State<(AuditLog, Via)>,
    request: Request,
    next: Next,
) -> Response {
    let request_event = describe_request(&request, via);
    let is_repeated = request.extensions().get::<RepeatedRead>().is_some();
    let mut pending = PendingRequest {
        log: log.clone(),
        notes: SharedNotes::default(),
        event: Some(request_event.clone()),
    };
    let response = pending.notes.collect(next.run(request)).await;
    pending.event = None;
    let notes = std::mem::take(&mut *pending.notes.lock());
    let status = effective_status(&response);
    let kind = classify(status, &notes);
    // The console calls the REST router in process, and only the latter authenticates.
    note::with(|outer| {
        if notes.caller.actor.is_some() {
            outer.caller.clone_from(&notes.caller);
        }
        outer.is_rejection_recorded |= is_rejection(status);
    });
    let revision = response.headers().get("x-torii-revision");
    let mut event = AuditEvent {
        status: Some(status.as_u16()),
        revision: revision.and_then(|value| value.to_str().ok()?.parse().ok()),
        ..with_notes(request_event, notes)
    };
    // The details of other errors can quote the request's body.
    if !is_rejection(status) && !status.is_server_error() {
        event.reason.clear();
    }
    let log = if is_repeated && status.is_success() {
        AuditLog::default()
    } else {
        log
    };
    let Some(kind) = kind else {
        return audit_stream(log, event, response);
    };
    event.kind = kind;
    if !kind.discloses_secret() || status.is_client_error() || status.is_server_error() {
        submit(&log, event);
        return response;
    }
    match log.record(event.clone()).await {
        Ok(()) => audit_stream(log, event, response),
        Err(error) => {
            log.submit_limited(AuditEvent {
                status: Some(StatusCode::SERVICE_UNAVAILABLE.as_u16()),
                reason: error.to_string(),
                ..event
            });
            unavailable(error)
        }
    }
}

/// Queues the event of a request. Any client can repeat a request that changes no resource, so
/// those events are limited.
fn submit(log: &AuditLog, event: AuditEvent) {
    let mut resources = event.resources.iter();
    if resources.any(|resource| resource.outcome.is_some()) {
        log.submit(event);
    } else {
        log.submit_limited(event);
    }
}

/// Returns the fields of an event that come from the request.
fn describe_request(request: &Request, via: Via) -> AuditEvent {
    let query = Query::<Vec<(String, String)>>::try_from_uri(request.uri())
        .map(|query| query.0)
        .unwrap_or_default();
    let recorded = RECORDED_PARAMETERS.into_iter().filter_map(|name| {
        let (_, value) = query.iter().find(|(key, _)| key == name)?;
        Some((name, value.clone()))
    });
    let extensions = request.extensions();
    AuditEvent {
        source: extensions.get::<PeerInfo>().map(|peer| peer.remote),
        via: Some(extensions.get().copied().unwrap_or(via)),
        method: request.method().to_string(),
        path: request.uri().path().to_owned(),
        query: recorded.collect(),
        ..AuditEvent::new(EventKind::Admin)
    }
}

fn with_notes(event: AuditEvent, notes: Notes) -> AuditEvent {
    let secrets = notes
        .secrets
        .iter()
        .map(|key| AuditedResource::new(key, None));
    AuditEvent {
        caller: notes.caller,
        reason: notes.reason,
        zone: notes.zone,
        issued_token_id: notes.issued_token_id,
        resources: notes.changes.into_iter().chain(secrets).collect(),
        ..event
    }
}

/// Returns the status of a response. gRPC rejects a call with status 200 and a header.
fn effective_status(response: &Response) -> StatusCode {
    let grpc_status = response.headers().get("grpc-status");
    match grpc_status.map(|value| value.as_bytes()) {
        Some(b"16") => StatusCode::UNAUTHORIZED,
        Some(b"7") => StatusCode::FORBIDDEN,
        _ => response.status(),
    }
}

fn is_rejection(status: StatusCode) -> bool {
    matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
}

/// Returns the kind of a request's event, or `None` if it gets none.
fn classify(status: StatusCode, notes: &Notes) -> Option<EventKind> {
    if !notes.secrets.is_empty() && !is_rejection(status) {
        return Some(EventKind::SecretRead);
    }
    match status {
        _ if is_rejection(status) && notes.is_rejection_recorded => None,
        StatusCode::FORBIDDEN if notes.caller.actor.is_some() => Some(EventKind::Denied),
        _ if is_rejection(status) => Some(EventKind::AuthenticationFailed),
        _ => notes.kind,
    }
}

/// Records the secrets in each part of a streamed response before that part is sent. The stream
/// fails if they cannot be recorded.
fn audit_stream(log: AuditLog, request: AuditEvent, response: Response) -> Response {
    // A gRPC response has trailers, which a stream of data would lose.
    let content_type = response.headers().get(CONTENT_TYPE);
    let is_grpc =
        content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
    if is_grpc || response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        let state = Box::new((body.into_data_stream(), log, request));
        Body::from_stream(stream::try_unfold(state, |mut state| async move {
            let (parts, log, request) = &mut *state;
            let notes = SharedNotes::default();
            let part = notes.collect(parts.next()).await.transpose()?;
            let secrets = std::mem::take(&mut notes.lock().secrets);
            if !secrets.is_empty() {
                let resources = secrets.iter().map(|key| AuditedResource::new(key, None));
                let event = AuditEvent {
                    kind: EventKind::SecretRead,
                    revision: None,
                    resources: resources.collect(),
                    ..request.clone()
                };
                log.record(event).await?;
            }
            Ok::<_, BoxError>(part.map(|part| (part, state)))
        }))
    })
}

/// Returns 503, which makes a client try another node.
fn unavailable(error: AuditUnavailable) -> Response {
    let status = StatusCode::SERVICE_UNAVAILABLE;
    let problem = ProblemDocument {
        r#type: "/std-errors".to_owned(),
        status: status.as_u16(),
        title: "Service unavailable".to_owned(),
        detail: error.to_string(),
        details: error.to_string(),
        ..ProblemDocument::default()
    };
    (status, [(RETRY_AFTER, "1")], Json(problem)).into_response()
}
