//! `GET /torii/watch`: streams committed changes as newline-delimited JSON.
//!
//! Each watcher reads the store's bounded ring buffer at its own speed. A watcher that falls too
//! far behind receives a `resync` event and the stream ends. Each event is encoded once for all
//! watchers with the same filter. A change of the watcher's permissions also ends the stream with a
//! `resync` event, because it changes which resources they have.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, header};
use tokio::time::{Instant, timeout_at};
pub use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_auth::{AccessVerb, Permissions};
use torii_resource::redact::RedactionMode;
use torii_resource::{Access, Resource, ResourceKey, Revision, registry};
use torii_store::{Batch, StoreEvent, Watch};

use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::{Problem, title};
use crate::{authn::authz, resources::read, resources::redact};

/// Number of encoded events cached for other watchers.
const CACHE_CAPACITY: usize = 32;
/// Minimum time between an event and a following progress event. Progress is sent only if changes
/// were filtered out.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Cache of the most recently encoded events.
#[derive(Debug, Default)]
pub(crate) struct WatchEventCache(Mutex<VecDeque<(Position, WatchFilter, Option<Bytes>)>>);

/// Epoch and revision.
type Position = (u64, Revision);

impl WatchEventCache {
    /// Returns the encoded event for a batch, or `None` if no change matches the filter.
    fn get_or_encode(
        &self,
        batch: &Batch,
        filter: &WatchFilter,
    ) -> Result<Option<Bytes>, serde_json::Error> {
        let position = (batch.epoch, batch.revision);
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = lines
            .iter()
            .rev()
            .find(|(cached_position, cached_filter, _)| {
                *cached_position == position && cached_filter == filter
            });
        if let Some((_, _, line)) = cached {
            return Ok(line.clone());
        }
        let line = to_event(batch, filter);
        let line = (!line.changes.is_empty())
            .then(|| encode(&line))
            .transpose()?;
        if !torii_audit::note::has_secrets() {
            lines.push_back((position, filter.clone(), line.clone()));
        }
        if lines.len() > CACHE_CAPACITY {
            lines.pop_front();
        }
        Ok(line)
    }
}

/// Streams committed changes, one revision per line.
#[utoipa::path(
    get, path = "/torii/watch", operation_id = "watchResources", tag = "Changes",
    params(
        ("after" = Option<u64>, Query, description = "Starts after this revision, not now."),
        ("kind" = Option<Vec<String>>, Query, description = "Includes only these kinds."),
    ),
    responses(
        (
            status = 200, description = "A stream that ends only after a `resync` event.",
            body = [WatchEvent], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(crate) async fn watch(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let permissions = request.permissions();
    let (filter, watch) = start_watch(&request, &permissions)?;
    let api = request.api.clone();
    let identity = request.identity.clone();
    let initial_event = resync_if_rolled_back(&request, watch.last_revision()).await;
    let reader = Reader {
        initial_event,
        is_filter_current: Box::new(move || api.permissions(&identity) == permissions),
        ..Reader::new(watch, filter, Arc::clone(&request.api.watch_cache))
    };
    let lines = stream::unfold(Some(reader), |reader| async {
        let mut reader = reader?;
        let line = reader.next().await?;
        Some((line, (!reader.ended).then_some(reader)))
    });
    let mut response = Response::new(Body::from_stream(request.while_authenticated(lines)));
    let content_type = HeaderValue::from_static("application/x-ndjson");
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    Ok(read::with_revision(
        response,
        request.api.store.view().revision(),
    ))
}

/// Returns a snapshot event if the client has seen a revision that the store has since lost. This
/// node may merely be lagging, so a linearizable read decides. Without a quorum that is impossible,
/// and the client keeps waiting.
async fn resync_if_rolled_back(
    request: &AuthenticatedRequest,
    client_revision: Revision,
) -> Option<StoreEvent> {
    let store = &request.api.store;
    if client_revision <= store.view().revision() {
        return None;
    }
    let newest = store.linearizable().await.ok()?;
    (client_revision > newest.revision()).then_some(StoreEvent::Snapshot(newest))
}

type Kinds = BTreeSet<&'static str>;

/// The kinds that a watcher receives and how they are redacted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WatchFilter {
    kinds: Kinds,
    redaction: RedactionMode,
    /// `None` if the watcher may read every resource of these kinds.
    permissions: Option<Arc<Permissions>>,
}

fn start_watch(
    request: &AuthenticatedRequest,
    permissions: &Permissions,
) -> Result<(WatchFilter, Watch), Problem> {
    let after = match request.parameter("after") {
        None => request.api.store.view().revision(),
        Some(text) => text.parse().map(Revision).map_err(|_| {
            Problem::invalid_field(
                title::LIST,
                "after",
                "must be a revision (a non-negative integer)",
            )
        })?,
    };
    let mut kinds = Kinds::new();
    for (_, name) in request.query.iter().filter(|(key, _)| key == "kind") {
        let kind = registry::by_any_name(name)
            .map(|kind| &kind.descriptor)
            .filter(|kind| kind.access != Access::Internal)
            .ok_or_else(|| {
                Problem::invalid_field(
                    title::LIST,
                    "kind",
                    format!("unknown resource type {name:?}"),
                )
            })?;
        authz::check_list(permissions, kind)?;
        kinds.insert(kind.name);
    }
    if kinds.is_empty() {
        let readable = registry::KINDS
            .iter()
            .map(|kind| &kind.descriptor)
            .filter(|kind| permissions.allows_some(AccessVerb::Read, kind.name));
        kinds.extend(readable.map(|kind| kind.name));
    }
    let reads_all = kinds.iter().all(|kind| permissions.can_read_all(kind));
    let filter = WatchFilter {
        kinds,
        redaction: authz::redaction_mode(permissions),
        permissions: (!reads_all).then(|| Arc::new(permissions.clone())),
    };
    Ok((filter, request.api.store.watch(after)))
}

/// State of one watcher's stream.
struct Reader {
    /// Event to send before those from `watch`.
    initial_event: Option<StoreEvent>,
    watch: Watch,
    filter: WatchFilter,
    /// Returns whether the watcher still has the permissions that `filter` was made from.
    is_filter_current: Box<dyn Fn() -> bool + Send>,
    cache: Arc<WatchEventCache>,
    /// When the last event was sent.
    last_sent: Instant,
    /// Epoch of the changes filtered out since the last event, if any.
    skipped_epoch: Option<u64>,
    /// Set once the final event has been sent.
    ended: bool,
}

impl Reader {
    fn new(watch: Watch, filter: WatchFilter, cache: Arc<WatchEventCache>) -> Self {
        Self {
            initial_event: None,
            watch,
            filter,
            is_filter_current: Box::new(|| true),
            cache,
            last_sent: Instant::now(),
            skipped_epoch: None,
            ended: false,
        }
    }

    /// Returns the next encoded event. Cancel safe.
    async fn next(&mut self) -> Option<Result<Bytes, serde_json::Error>> {
        let line = self.poll_line().await?;
        self.ended |= line.is_err();
        self.last_sent = Instant::now();
        self.skipped_epoch = None;
        Some(line)
    }

    async fn poll_line(&mut self) -> Option<Result<Bytes, serde_json::Error>> {
        let due = self.last_sent + PROGRESS_INTERVAL;
        loop {
            let event = match (self.initial_event.take(), self.skipped_epoch) {
                (Some(initial_event), _) => initial_event,
                (None, None) => self.watch.next().await?,
                // Checked before polling, because a steady stream of changes would keep the timeout
                // from firing.
                (None, Some(epoch)) if Instant::now() >= due => {
                    return Some(encode(&WatchEvent::progress(
                        epoch,
                        self.watch.last_revision(),
                    )));
                }
                (None, Some(_)) => match timeout_at(due, self.watch.next()).await {
                    Ok(event) => event?,
                    Err(_) => continue,
                },
            };
            let (epoch, revision) = match event {
                StoreEvent::Batch(batch) if (self.is_filter_current)() => {
                    match self.cache.get_or_encode(&batch, &self.filter) {
                        Ok(None) => self.skipped_epoch = Some(batch.epoch),
                        line => return line.transpose(),
                    }
                    continue;
                }
                StoreEvent::Batch(batch) => (batch.epoch, batch.revision),
                StoreEvent::Snapshot(view) => (view.epoch(), view.revision()),
            };
            self.ended = true;
            let line = WatchEvent {
                resync: true,
                ..WatchEvent::progress(epoch, revision)
            };
            return Some(encode(&line));
        }
    }
}

fn to_event(batch: &Batch, filter: &WatchFilter) -> WatchEvent {
    let matching = batch
        .changes
        .iter()
        .filter(|change| filter.kinds.contains(change.key.kind.as_str()));
    let permissions = filter.permissions.as_deref();
    let is_readable =
        |resource: &&Resource| permissions.is_none_or(|permissions| permissions.can_read(resource));
    // A resource that the watcher may no longer read looks deleted.
    let visible = matching.filter_map(|change| {
        let after = change.after.as_deref().filter(is_readable);
        after.or_else(|| change.before.as_deref().filter(is_readable))?;
        Some(to_change(&change.key, after, filter.redaction))
    });
    WatchEvent {
        revision: batch.revision,
        epoch: batch.epoch,
        resync: false,
        time: Some(batch.time),
        changes: visible.collect(),
    }
}

fn to_change(key: &ResourceKey, after: Option<&Resource>, redaction: RedactionMode) -> WatchChange {
    WatchChange {
        r#type: key.kind.as_str().to_owned(),
        mesh: key.mesh.clone(),
        name: key.name.clone(),
        resource: after.map(|after| redact::universal(after, redaction)),
    }
}

fn encode(line: &WatchEvent) -> Result<Bytes, serde_json::Error> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    Ok(bytes.into())
}

#[cfg(test)]
mod tests;
