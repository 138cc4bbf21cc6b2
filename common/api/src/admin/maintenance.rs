//! Upkeep of the store by operators: backups, its keys, its history.

use std::io;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, Method, StatusCode, header};
use tokio::sync::mpsc;
pub use torii_api_types::maintenance::StoreKeyList;
use torii_auth::Action;
use torii_resource::Revision;
use torii_store::{Outcome, backup};

use crate::authn::reauth::ended;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::{stamped, view};
use crate::server::problem::{Problem, title};
use crate::{server::http_errors, server::json};

/// Parts of a backup that wait for a slow reader.
const WAITING: usize = 4;
/// Bytes of a part.
const PART: usize = 256 << 10;

/// `GET /torii/snapshot`: a backup of the newest state, as a stream.
pub(crate) async fn snapshot(call: AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    save(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn save(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let view = view(call).await?;
    let revision = view.revision();
    let write =
        move |output: &mut dyn io::Write| backup::write_view(output, &view, jiff::Timestamp::now());
    Ok(streamed(call, revision, write))
}

/// Answers with what `write` writes of a revision, at the pace of the reader, and as long as he may read it.
pub fn streamed(
    call: &AuthenticatedRequest,
    revision: Revision,
    write: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
) -> Response {
    let (output, parts) = mpsc::channel(WAITING);
    // It ends when the reader goes away: the next part finds nobody.
    tokio::task::spawn_blocking(move || write_parts(write, output));
    let allowed = Box::pin(ended(call.proof.clone(), call.api.keys.clone()));
    let parts = stream::unfold(Some((parts, allowed)), |state| async move {
        let (mut parts, mut allowed) = state?;
        tokio::select! {
            biased;
            // An error: the reader must not take a part for the whole.
            why = &mut allowed => Some((Err(io::Error::other(why)), None)),
            part = parts.recv() => Some((part?, Some((parts, allowed)))),
        }
    });
    let mut response = Response::new(Body::from_stream(parts));
    let kind = HeaderValue::from_static("application/octet-stream");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    stamped(response, revision)
}

fn write_parts(
    write: impl FnOnce(&mut dyn io::Write) -> io::Result<()>,
    parts: mpsc::Sender<io::Result<Bytes>>,
) {
    let mut output = io::BufWriter::with_capacity(PART, Parts(&parts));
    if let Err(error) = write(&mut output) {
        drop(output);
        // The reader must not take a part for the whole; it may be gone itself.
        let _ = parts.blocking_send(Err(error));
    }
}

struct Parts<'a>(&'a mpsc::Sender<io::Result<Bytes>>);

impl io::Write for Parts<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part = Bytes::copy_from_slice(bytes);
        let sent = self.0.blocking_send(Ok(part));
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// `GET /torii/keys`, and `POST` for a new one.
pub(crate) async fn keys(call: AuthenticatedRequest) -> Response {
    let answer = match call.method {
        Method::GET => call.require(Action::ManageStore).map(|()| None),
        Method::POST => rotate(&call).await,
        _ => return http_errors::no_method("GET, POST"),
    };
    let numbers = || call.api.store.keys().into_iter();
    let keys = |warning: Option<String>| StoreKeyList {
        keys: numbers().map(|number| format!("{number:016x}")).collect(),
        warnings: warning.into_iter().collect(),
    };
    match answer {
        Ok(warning) => json::response(StatusCode::OK, &keys(warning)),
        Err(problem) => problem.into_response(),
    }
}

async fn rotate(call: &AuthenticatedRequest) -> Result<Option<String>, Problem> {
    call.require(Action::ManageStore)?;
    let key = format!("{:016x}", call.api.store.rotate_keys().await?);
    tracing::info!(key, by = %call.identity, "the store has a new key");
    Ok(call.note("StoreKey", &key, Outcome::Created).await)
}

/// `POST /torii/compact?before=REVISION`: forgets how everything was before it.
pub(crate) async fn compact(call: AuthenticatedRequest) -> Response {
    if call.method != Method::POST {
        return http_errors::no_method("POST");
    }
    compacted(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn compacted(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let before = call.parameter("before").and_then(|text| text.parse().ok());
    let before = before.ok_or_else(|| {
        Problem::invalid_field(title::REQUEST, "before", "must be a revision, a number")
    })?;
    let by = call.identity.to_string();
    call.api.store.compact(Revision(before), &by).await?;
    let (oldest, newest) = call.api.store.kept();
    let kept = serde_json::json!({"oldest": oldest, "newest": newest});
    Ok(stamped(json::response(StatusCode::OK, &kept), newest))
}
