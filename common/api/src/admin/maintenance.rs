//! Store maintenance endpoints: backup, encryption key rotation and history compaction.

use std::io;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, StatusCode, header};
use tokio::sync::mpsc;
use torii_api_types::maintenance::RetainedRevisions;
pub use torii_api_types::maintenance::StoreKeyList;
use torii_api_types::parameters::{ConsistencyParameter, RevisionParameter};
use torii_audit::{EventKind, note};
use torii_auth::Action;
use torii_resource::{Mode, Revision};
use torii_store::{Outcome, backup};

use super::last_backup;
use crate::authn::reauth::wait_until_invalid;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::{requested_view, with_revision};
use crate::server::json;
use crate::server::problem::{Problem, title};

/// Number of backup chunks buffered for a slow client.
const MAX_BUFFERED_CHUNKS: usize = 4;
/// Size of a backup chunk in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// Streams a backup of the store.
#[utoipa::path(
    get, path = "/torii/snapshot", operation_id = "saveBackup", tag = "Maintenance",
    params(
        ConsistencyParameter, RevisionParameter,
        (
            "record" = Option<bool>, Query,
            description = "With `false`, the download does not count as the last backup in status and metrics."
        ),
    ),
    responses(
        (status = 200, description = "The backup.", content_type = "application/octet-stream"),
        (status = 410),
    ),
)]
pub(crate) async fn snapshot(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let view = requested_view(&request).await?;
    let revision = view.revision();
    // A backup of a past revision lacks the latest changes.
    let is_recorded = *request.api.mode == Mode::Global
        && request.parameter("revision").is_none()
        && request.parameter("record") != Some("false");
    let store = is_recorded.then(|| request.api.store.clone());
    let write = move |output: &mut dyn io::Write| {
        let time = jiff::Timestamp::now();
        backup::write_view(&mut *output, &view, time, None)?;
        output.flush()?;
        if let Some(store) = store {
            tokio::spawn(last_backup::record(store, time));
        }
        Ok(())
    };
    Ok(stream_backup(&request, revision, write))
}

/// Streams the output of `write` with backpressure. The stream fails if the caller's token expires
/// or is revoked.
fn stream_backup(
    request: &AuthenticatedRequest,
    revision: Revision,
    write: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
) -> Response {
    note::kind(EventKind::Backup);
    let (output, chunks) = mpsc::channel(MAX_BUFFERED_CHUNKS);
    // The task ends when the client disconnects, because sending the next chunk fails.
    tokio::task::spawn_blocking(move || write_chunks(write, output));
    let invalidated = Box::pin(wait_until_invalid(
        request.principal.clone(),
        request.api.keys.clone(),
    ));
    let chunks = stream::unfold(Some((chunks, invalidated)), |state| async move {
        let (mut chunks, mut invalidated) = state?;
        tokio::select! {
            biased;
            // End with an error, so that the client does not mistake a truncated backup for a
            // complete one.
            reason = &mut invalidated => Some((Err(io::Error::other(reason)), None)),
            chunk = chunks.recv() => Some((chunk?, Some((chunks, invalidated)))),
        }
    });
    let mut response = Response::new(Body::from_stream(chunks));
    let content_type = HeaderValue::from_static("application/octet-stream");
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    with_revision(response, revision)
}

fn write_chunks(
    write: impl FnOnce(&mut dyn io::Write) -> io::Result<()>,
    chunks: mpsc::Sender<io::Result<Bytes>>,
) {
    let mut output = io::BufWriter::with_capacity(CHUNK_BYTES, ChunkWriter(&chunks));
    if let Err(error) = write(&mut output) {
        drop(output);
        // Forward the error, so that the client does not mistake a truncated backup for a complete
        // one. It may have disconnected already.
        let _ = chunks.blocking_send(Err(error));
    }
}

struct ChunkWriter<'a>(&'a mpsc::Sender<io::Result<Bytes>>);

impl io::Write for ChunkWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = Bytes::copy_from_slice(bytes);
        let sent = self.0.blocking_send(Ok(chunk));
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Lists the store's encryption keys.
#[utoipa::path(
    get, path = "/torii/keys", operation_id = "listStoreKeys", tag = "Maintenance",
    responses((status = 200, description = "The key ids.", body = StoreKeyList)),
)]
pub(crate) async fn list_keys(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    Ok(keys_response(&request, None))
}

/// Adds an encryption key to the store and makes it the active key.
#[utoipa::path(
    post, path = "/torii/keys", operation_id = "rotateStoreKey", tag = "Maintenance",
    responses(
        (status = 200, description = "The key ids after the rotation.", body = StoreKeyList),
        (status = 409, description = "A node is unreachable."),
    ),
)]
pub(crate) async fn rotate_keys(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let key = format!("{:016x}", request.api.store.rotate_keys().await?);
    tracing::info!(key, by = %request.identity, "rotated store encryption key");
    let warning = request.audit("StoreKey", &key, Outcome::Created).await;
    Ok(keys_response(&request, warning))
}

fn keys_response(request: &AuthenticatedRequest, warning: Option<String>) -> Response {
    let key_ids = request.api.store.key_ids().into_iter();
    let list = StoreKeyList {
        keys: key_ids.map(|id| format!("{id:016x}")).collect(),
        warnings: warning.into_iter().collect(),
    };
    json::response(StatusCode::OK, &list)
}

/// Discards the history before a revision.
#[utoipa::path(
    post, path = "/torii/compact", operation_id = "compactHistory", tag = "Maintenance",
    params(("before" = u64, Query, description = "The oldest revision to keep.")),
    responses(
        (status = 200, description = "The revisions that remain.", body = RetainedRevisions),
    ),
)]
pub(crate) async fn compact(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let before = request
        .parameter("before")
        .and_then(|text| text.parse().ok());
    let before = before.ok_or_else(|| {
        Problem::invalid_field(title::REQUEST, "before", "must be a revision number")
    })?;
    let actor = request.identity.to_string();
    request.api.store.compact(Revision(before), &actor).await?;
    let (oldest, newest) = request.api.store.retained_range();
    let retained = RetainedRevisions { oldest, newest };
    Ok(with_revision(
        json::response(StatusCode::OK, &retained),
        newest,
    ))
}

/// Records why `torii-kube` cannot save the control plane's state to its Secret.
///
/// Status shows the reason as a warning, until an empty string clears it.
#[utoipa::path(
    put, path = "/torii/recovery-failure", operation_id = "putRecoveryFailure", tag = "Maintenance",
    request_body(content((String = "application/json"))),
    responses((status = 204, description = "The reason is stored.")),
)]
pub(crate) async fn put_recovery_failure(
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    put_text(
        request,
        last_backup::RECOVERY_FAILURE_KEY,
        ("Recovery", "failure"),
    )
    .await
}

/// Stores the JSON string in the body as the metadata `key`, or removes that if the string is empty. A change
/// gets an audit record with this `kind` and `name`.
pub(super) async fn put_text(
    request: AuthenticatedRequest,
    key: &str,
    (kind, name): (&str, &str),
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let text: String = serde_json::from_slice(&request.body).map_err(|error| {
        Problem::bad_request(format!("the body must be a JSON string: {error}"))
    })?;
    let value = (!text.is_empty()).then(|| text.into());
    let store = &request.api.store;
    if store.linearizable().await?.metadata_value(key) != value.as_ref() {
        let proposal = torii_store::Proposal {
            metadata: [(key.to_owned(), value)].into(),
            ..torii_store::Proposal::default()
        };
        store.propose(proposal).await?;
        // Unlike metadata, the record has a revision, which makes a zone send its status.
        request.audit(kind, name, Outcome::Updated).await;
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}
