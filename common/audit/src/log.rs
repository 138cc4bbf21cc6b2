//! The bounded queue of audit events, and the thread that writes them.
//!
//! A thread does the writing, so that a slow disk or a blocked pipe delays only the requests that
//! wait for their event. While writing fails, the other events stay in the queue.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;
use torii_runtime::clock;

use crate::event::{AuditEvent, EventKind};
use crate::flood::{self, FloodLimit};
use crate::metrics;
use crate::output::{AuditConfig, Output};

/// Maximum size of the queued lines in bytes.
const QUEUE_BYTES: usize = 16 << 20;
/// How long a request waits for its event to be written.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping process waits for the queue to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between attempts while writing fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// An event was not written. The message has no path, because any client may see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "failed to write the audit log, so this server hands out no secrets or tokens; `torii status` shows the cause"
)]
pub struct AuditUnavailable;

/// The audit log of one process. Clones are cheap and share it. The default discards all events.
#[derive(Clone, Debug, Default)]
pub struct AuditLog(Option<Arc<Queue>>);

#[derive(Debug)]
struct Queue {
    /// Bounded by `capacity`.
    entries: Sender<Entry>,
    /// One permit for each byte.
    capacity: Arc<Semaphore>,
    flood_limit: Mutex<FloodLimit>,
    state: Arc<State>,
}

/// What the queue shares with the writing thread.
#[derive(Debug)]
struct State {
    /// Name of this process in events.
    server: String,
    destination: String,
    /// Why the last write failed.
    failure: Mutex<Option<String>>,
    /// Number of dropped events that no event reports yet.
    dropped: AtomicU64,
}

#[derive(Debug)]
struct Entry {
    lines: String,
    /// Notified once the lines are on disk, and dropped if that fails.
    written: Option<oneshot::Sender<()>>,
    _capacity: OwnedSemaphorePermit,
}

impl AuditLog {
    /// Starts writing events. `server` names this process, such as `node a` or `zone east`.
    ///
    /// A destination that cannot be written does not stop the process, because a zone must serve
    /// its proxies. See [`warning`](Self::warning).
    pub fn open(config: AuditConfig, server: String) -> Self {
        let (entries, receiver) = mpsc::channel();
        let state = Arc::new(State {
            server,
            destination: config.destination(),
            failure: Mutex::default(),
            dropped: AtomicU64::default(),
        });
        metrics::set_failing(false);
        metrics::record_dropped(0);
        let writer_state = Arc::clone(&state);
        let thread = std::thread::Builder::new().name("audit-log".to_owned());
        let write = move || write_entries(&receiver, Output::new(config), &writer_state);
        if let Err(error) = thread.spawn(write) {
            state.set_failure(Some(error.to_string()));
        }
        let log = Self(Some(Arc::new(Queue {
            entries,
            capacity: Arc::new(Semaphore::new(QUEUE_BYTES)),
            flood_limit: Mutex::default(),
            state,
        })));
        log.submit(AuditEvent::new(EventKind::Started));
        log
    }

    /// Writes an event and waits until it is on disk. Call it before handing out a secret.
    ///
    /// # Errors
    /// Fails if the event was not written. The secret must then be withheld.
    pub async fn record(&self, event: AuditEvent) -> Result<(), AuditUnavailable> {
        let Some(queue) = &self.0 else {
            return Ok(());
        };
        let (written, confirmation) = oneshot::channel();
        queue.push(event, Some(written))?;
        let Ok(result) = timeout(WRITE_TIMEOUT, confirmation).await else {
            let cause = format!("a write has been blocked for {WRITE_TIMEOUT:?}");
            queue.state.set_failure(Some(cause));
            return Err(AuditUnavailable);
        };
        result.map_err(|_| AuditUnavailable)
    }

    /// Queues an event without waiting. If the queue is full, the event is dropped and counted.
    pub fn submit(&self, event: AuditEvent) {
        if let Some(queue) = &self.0
            && queue.push(event, None).is_err()
        {
            queue.state.dropped.fetch_add(1, Ordering::Relaxed);
            metrics::record_dropped(1);
        }
    }

    /// Like [`submit`](Self::submit), but only counts the event if its client causes too many.
    pub fn submit_limited(&self, event: AuditEvent) {
        let Some(queue) = &self.0 else { return };
        let (starts_window, is_admitted) = {
            let mut limit = lock(&queue.flood_limit);
            (limit.is_idle(), limit.admit(&event))
        };
        if is_admitted {
            self.submit(event);
        }
        if starts_window {
            let log = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep(flood::WINDOW).await;
                log.end_flood_window();
            });
        }
    }

    fn end_flood_window(&self) {
        let Some(queue) = &self.0 else { return };
        let summaries = lock(&queue.flood_limit).end_window();
        for summary in summaries {
            self.submit(summary);
        }
    }

    /// Returns the warning for `torii status` while the log cannot be written.
    pub fn warning(&self) -> Option<String> {
        let state = &self.0.as_ref()?.state;
        let cause = lock(&state.failure).clone()?;
        Some(format!(
            "{} failed to write its audit log to {}: {cause}. It refuses logins, tokens, backups and reads of secrets until this is fixed",
            state.server, state.destination
        ))
    }

    /// Records that the process stops, and waits briefly for the queue to be written.
    pub async fn close(&self) {
        self.end_flood_window();
        let stopped = self.record(AuditEvent::new(EventKind::Stopped));
        // The writer has logged the cause of a failure.
        let _ = timeout(CLOSE_TIMEOUT, stopped).await;
    }
}

impl Queue {
    fn push(
        &self,
        event: AuditEvent,
        written: Option<oneshot::Sender<()>>,
    ) -> Result<(), AuditUnavailable> {
        let lines = event.encode(&self.state.server, clock::now());
        let bytes = u32::try_from(lines.len()).map_err(|_| AuditUnavailable)?;
        let Ok(capacity) = Arc::clone(&self.capacity).try_acquire_many_owned(bytes) else {
            self.state.add_failure("the queue is full");
            return Err(AuditUnavailable);
        };
        let entry = Entry {
            lines,
            written,
            _capacity: capacity,
        };
        self.entries.send(entry).map_err(|_| AuditUnavailable)
    }
}

impl State {
    fn set_failure(&self, cause: Option<String>) {
        let mut failure = lock(&self.failure);
        let destination = &self.destination;
        match (&*failure, &cause) {
            (None, None) => return,
            (None, Some(error)) => tracing::error!(destination, error, "failed to write audit log"),
            (Some(_), None) => tracing::info!(destination, "audit log is being written again"),
            (Some(_), Some(_)) => {}
        }
        metrics::set_failing(cause.is_some());
        *failure = cause;
    }

    /// Reports a failure unless its cause is already known.
    fn add_failure(&self, symptom: &str) {
        let is_known = lock(&self.failure).is_some();
        if !is_known {
            self.set_failure(Some(symptom.to_owned()));
        }
    }
}

/// Writes entries until the last [`AuditLog`] is dropped.
fn write_entries(entries: &Receiver<Entry>, mut output: Output, state: &State) {
    let mut pending = VecDeque::new();
    loop {
        let next = if pending.is_empty() {
            entries.recv().map_err(RecvTimeoutError::from)
        } else {
            entries.recv_timeout(RETRY_INTERVAL)
        };
        if matches!(next, Err(RecvTimeoutError::Disconnected)) {
            return;
        }
        pending.extend(next.into_iter().chain(entries.try_iter()));
        if let Err(error) = write_pending(&mut pending, &mut output, state) {
            state.set_failure(Some(error.to_string()));
            // These requests fail now, so their events would be untrue later.
            pending.retain(|entry| entry.written.is_none());
        }
    }
}

fn write_pending(
    pending: &mut VecDeque<Entry>,
    output: &mut Output,
    state: &State,
) -> std::io::Result<()> {
    while let Some(entry) = pending.front() {
        // A request that no longer waits has sent no secret.
        let waiter = entry.written.as_ref();
        if !waiter.is_some_and(oneshot::Sender::is_closed) {
            output.write(&entry.lines, waiter.is_some())?;
            state.set_failure(None);
            metrics::record_written();
        }
        if let Some(written) = pending.pop_front().and_then(|entry| entry.written) {
            let _ = written.send(());
        }
    }
    let count = state.dropped.load(Ordering::Relaxed);
    if count > 0 {
        let event = AuditEvent {
            count: Some(count),
            ..AuditEvent::new(EventKind::Dropped)
        };
        output.write(&event.encode(&state.server, clock::now()), false)?;
        state.dropped.fetch_sub(count, Ordering::Relaxed);
    }
    Ok(())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The values are consistent after every statement, so poisoning can be ignored.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::event::Caller;

    #[tokio::test]
    async fn events_of_outage_are_written_or_counted_afterward() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let config = AuditConfig::new(&missing, None, None, None);
        let log = AuditLog::open(config.clone(), "node a".to_owned());
        let read = || log.record(AuditEvent::new(EventKind::SecretRead));
        assert_eq!(read().await, Err(AuditUnavailable));
        assert!(log.warning().unwrap().contains("No such file"));
        // Leave room for two of the three events.
        let capacity = &log.0.as_ref().unwrap().capacity;
        capacity.forget_permits(QUEUE_BYTES - 3000);
        let large = AuditEvent {
            caller: Caller {
                user: Some("u".repeat(1000)),
                ..Caller::default()
            },
            ..AuditEvent::new(EventKind::Write)
        };
        for _ in 0..3 {
            log.submit(large.clone());
        }

        std::fs::create_dir(missing).unwrap();
        assert_eq!(read().await, Ok(()));
        assert_eq!(log.warning(), None);
        log.close().await;
        let text = std::fs::read_to_string(config.path).unwrap();
        let events = text.lines().map(|line| {
            let event: Value = serde_json::from_str(line).unwrap();
            let count = event["count"].as_u64().unwrap_or(1);
            format!("{count} {}", event["event"].as_str().unwrap())
        });
        let mut events: Vec<_> = events.collect();
        events.sort_unstable();
        assert_eq!(
            events.join(", "),
            "1 dropped, 1 secretRead, 1 started, 1 stopped, 1 write, 1 write"
        );
    }
}
