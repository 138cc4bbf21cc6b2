//! `GET /torii/watch`: committed changes as JSON lines, as they come.
//!
//! Reads the store's bounded ring at the caller's pace: a caller that is too slow gets a `resync` line and the end. A line
//! is encoded once for all callers that want the same kinds and may see the same.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, Method, header};
use tokio::time::{Instant, timeout_at};
pub use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::redact::RedactionMode;
use torii_resource::{Access, Resource, ResourceKey, Revision, registry};
use torii_store::{Batch, StoreEvent, Watch};

use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::{Problem, title};
use crate::{authn::authz, resources::read, resources::redact, server::http_errors};

/// Lines that are kept for other callers.
const KEPT: usize = 32;
/// After the last line to a caller: when it is told how far the feed is, if changes that do not concern it have gone by.
const PROGRESS: Duration = Duration::from_secs(1);

/// The newest lines, encoded.
#[derive(Debug, Default)]
pub(crate) struct WatchEventCache(Mutex<VecDeque<(Stand, Choice, Option<Bytes>)>>);

/// Epoch and revision.
type Stand = (u64, Revision);

impl WatchEventCache {
    /// A batch as a line; `None`: it has nothing of these kinds.
    fn of(&self, batch: &Batch, choice: &Choice) -> Result<Option<Bytes>, serde_json::Error> {
        let stand = (batch.epoch, batch.revision);
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = lines
            .iter()
            .rev()
            .find(|(at, of, _)| *at == stand && of == choice);
        if let Some((_, _, line)) = known {
            return Ok(line.clone());
        }
        let line = line(batch, choice);
        let line = (!line.changes.is_empty())
            .then(|| encoded(&line))
            .transpose()?;
        lines.push_back((stand, choice.clone(), line.clone()));
        if lines.len() > KEPT {
            lines.pop_front();
        }
        Ok(line)
    }
}

/// Changes after `after` (default: from now on), of the kinds given (default: all that the caller may read).
pub(crate) async fn watch(call: AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    match start(&call) {
        Ok((choice, watch)) => {
            let first = lost(&call, watch.seen()).await;
            let reader = Reader {
                first,
                ..Reader::new(watch, choice, Arc::clone(&call.api.lines))
            };
            let lines = stream::unfold(Some(reader), |reader| async {
                let mut reader = reader?;
                let line = reader.next().await?;
                Some((line, (!reader.ended).then_some(reader)))
            });
            let mut response = Response::new(Body::from_stream(call.while_allowed(lines)));
            let lines = HeaderValue::from_static("application/x-ndjson");
            response.headers_mut().insert(header::CONTENT_TYPE, lines);
            read::stamped(response, call.api.store.view().revision())
        }
        Err(problem) => problem.into_response(),
    }
}

/// Returns what there is instead of the revision that a caller has seen, in a store that has lost its data since. One node may
/// only lag behind the others; without them nobody can tell, and the caller waits.
async fn lost(call: &AuthenticatedRequest, seen: Revision) -> Option<StoreEvent> {
    let store = &call.api.store;
    if seen <= store.view().revision() {
        return None;
    }
    let newest = store.linearizable().await.ok()?;
    (seen > newest.revision()).then_some(StoreEvent::Snapshot(newest))
}

type Kinds = BTreeSet<&'static str>;

/// Part of the feed that a caller gets to see.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Choice {
    kinds: Kinds,
    keys: RedactionMode,
}

fn start(call: &AuthenticatedRequest) -> Result<(Choice, Watch), Problem> {
    let after = match call.parameter("after") {
        None => call.api.store.view().revision(),
        Some(text) => text.parse().map(Revision).map_err(|_| {
            Problem::invalid_field(title::LIST, "after", "must be a revision, a number from 0")
        })?,
    };
    let mut kinds = Kinds::new();
    for (_, name) in call.query.iter().filter(|(key, _)| key == "kind") {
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
        authz::read(&call.identity, kind)?;
        kinds.insert(kind.name);
    }
    if kinds.is_empty() {
        let readable = registry::KINDS
            .iter()
            .map(|kind| &kind.descriptor)
            .filter(|kind| {
                kind.access != Access::Internal && authz::read(&call.identity, kind).is_ok()
            });
        kinds.extend(readable.map(|kind| kind.name));
    }
    let keys = authz::private_keys(&call.identity);
    Ok((Choice { kinds, keys }, call.api.store.watch(after)))
}

/// A caller's way through the feed.
struct Reader {
    /// Event before those of the watch.
    first: Option<StoreEvent>,
    watch: Watch,
    choice: Choice,
    shared: Arc<WatchEventCache>,
    /// Time at which the last line went to the caller.
    told: Instant,
    /// Epoch of the changes that have gone by since, none of which concerned the caller.
    passed: Option<u64>,
    /// The last line was the last.
    ended: bool,
}

impl Reader {
    fn new(watch: Watch, choice: Choice, shared: Arc<WatchEventCache>) -> Self {
        Self {
            first: None,
            watch,
            choice,
            shared,
            told: Instant::now(),
            passed: None,
            ended: false,
        }
    }

    /// The next line. Cancel-safe.
    async fn next(&mut self) -> Option<Result<Bytes, serde_json::Error>> {
        let line = self.line().await?;
        self.ended |= line.is_err();
        self.told = Instant::now();
        self.passed = None;
        Some(line)
    }

    async fn line(&mut self) -> Option<Result<Bytes, serde_json::Error>> {
        let due = self.told + PROGRESS;
        loop {
            let event = match (self.first.take(), self.passed) {
                (Some(first), _) => first,
                (None, None) => self.watch.next().await?,
                // Asked first: there may always be another change.
                (None, Some(epoch)) if Instant::now() >= due => {
                    return Some(encoded(&WatchEvent::mark(epoch, self.watch.seen())));
                }
                (None, Some(_)) => match timeout_at(due, self.watch.next()).await {
                    Ok(event) => event?,
                    Err(_) => continue,
                },
            };
            match event {
                StoreEvent::Batch(batch) => match self.shared.of(&batch, &self.choice) {
                    Ok(None) => self.passed = Some(batch.epoch),
                    line => return line.transpose(),
                },
                StoreEvent::Snapshot(view) => {
                    self.ended = true;
                    let line = WatchEvent {
                        resync: true,
                        ..WatchEvent::mark(view.epoch(), view.revision())
                    };
                    return Some(encoded(&line));
                }
            }
        }
    }
}

fn line(batch: &Batch, choice: &Choice) -> WatchEvent {
    let concerned = batch
        .changes
        .iter()
        .filter(|change| choice.kinds.contains(change.key.kind.as_str()));
    WatchEvent {
        revision: batch.revision,
        epoch: batch.epoch,
        resync: false,
        time: Some(batch.time),
        changes: concerned
            .map(|change| changed(&change.key, change.after.as_deref(), choice.keys))
            .collect(),
    }
}

fn changed(key: &ResourceKey, after: Option<&Resource>, keys: RedactionMode) -> WatchChange {
    WatchChange {
        r#type: key.kind.as_str().to_owned(),
        mesh: key.mesh.clone(),
        name: key.name.clone(),
        resource: after.map(|after| redact::universal(after, keys)),
    }
}

fn encoded(line: &WatchEvent) -> Result<Bytes, serde_json::Error> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    Ok(bytes.into())
}

#[cfg(test)]
mod tests;
