//! Progress of every proxy, for the zone's status: written by the streams, read by whoever reports.
//!
//! In memory only; it outlives a stream, so that a proxy that went away is shown as such.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_mesh::ProxyId;
use torii_resource::Revision;

use crate::message::{ProxyEvent, ProxyProgress, Rejection};

/// Status of a proxy: its connection and its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyStatus {
    /// Whether it has a stream now. When not, the rest is what was last known.
    pub connected: bool,
    /// Newest revision of which everything has been sent.
    pub sent: Revision,
    /// Newest revision of which Envoy has accepted everything.
    pub acknowledged: Revision,
    /// Whether something has still to be sent or answered.
    pub pending: bool,
    /// Resources that Envoy rejects of the current state, with its words.
    pub rejections: Vec<Rejection>,
    /// A cluster that is not warm and that holds, or held up to the limit, what uses it.
    pub waiting: Option<String>,
    /// Version of Envoy as it says, e.g. `1.40.0`; empty when it does not.
    pub envoy_version: String,
    /// Whether Envoy has not answered for some seconds.
    pub silent: bool,
    /// Why it has no stream; none while it has one.
    pub absence: Option<DisconnectReason>,
}

/// Why a proxy has no stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// The proxy ended its stream itself, as an Envoy does that is told to stop.
    Stopped,
    /// The connection broke, or nobody answered on it.
    Lost(String),
    /// The proxy was not let in, or not any more.
    Refused(String),
}

impl fmt::Display for DisconnectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped => f.write_str("its Envoy was stopped"),
            Self::Lost(reason) => write!(f, "its connection was lost: {reason}"),
            Self::Refused(reason) => write!(f, "it is refused: {reason}"),
        }
    }
}

#[derive(Debug)]
struct Entry {
    key: Arc<ProxyId>,
    /// Open streams of the proxy, by their numbers. The newest one counts. In boxes: a map of one has room for eleven.
    streams: BTreeMap<u64, Box<ProxyStatus>>,
    /// Status that was last known, for when there is no stream.
    last: ProxyStatus,
    changed: u64,
}

impl Entry {
    fn status(&self) -> &ProxyStatus {
        let newest = self.streams.values().next_back();
        newest.map_or(&self.last, Box::as_ref)
    }
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Arc<ProxyId>, Entry>,
    /// Proxies that have changed, by their last change.
    order: BTreeMap<u64, Arc<ProxyId>>,
    streams: u64,
    changes: u64,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
}

/// The status of all proxies of this process. Cheap to clone; clones share it.
#[derive(Clone, Debug)]
pub struct ProxyStatusTable(Arc<Shared>);

impl Default for ProxyStatusTable {
    fn default() -> Self {
        Self::new()
    }
}

impl ProxyStatusTable {
    /// No proxies.
    pub fn new() -> Self {
        Self(Arc::new(Shared {
            state: Mutex::default(),
            changes: watch::Sender::new(0),
        }))
    }

    /// A counter that grows with every change of any proxy's status.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Every proxy whose status changed after the counter had this value, and the value now. 0 gives all.
    pub fn since(&self, counter: u64) -> (u64, Vec<(ProxyId, ProxyStatus)>) {
        let state = self.lock();
        let changed = state.order.range(counter.saturating_add(1)..);
        let list = changed.filter_map(|(_, key)| {
            let entry = state.entries.get(key)?;
            Some((ProxyId::clone(key), entry.status().clone()))
        });
        (state.changes, list.collect())
    }

    /// Returns the same as [`since`](Self::since), without the status.
    pub fn changed_since(&self, counter: u64) -> (u64, Vec<Arc<ProxyId>>) {
        let state = self.lock();
        let changed = state.order.range(counter.saturating_add(1)..);
        (state.changes, changed.map(|(_, key)| key.clone()).collect())
    }

    /// Status of one proxy; none when it never had a stream here.
    pub fn get(&self, key: &ProxyId) -> Option<ProxyStatus> {
        self.lock()
            .entries
            .get(key)
            .map(|entry| entry.status().clone())
    }

    /// A proxy that ought to be there is not let in. Only for proxies that exist: what strangers ask for is not kept.
    pub fn refused(&self, key: &ProxyId, reason: &str) {
        let absence = Some(DisconnectReason::Refused(reason.to_owned()));
        self.update(key, |entry| {
            let differs = entry.streams.is_empty() && entry.last.absence != absence;
            if differs {
                entry.last.absence = absence;
            }
            differs
        });
    }

    /// Forgets a proxy that does not exist any more.
    pub fn forget(&self, key: &ProxyId) {
        let mut state = self.lock();
        if let Some(entry) = state.entries.remove(key) {
            state.order.remove(&entry.changed);
        }
    }

    /// A stream of this proxy begins, and ends when the reporter is dropped. Of several the newest one counts.
    pub fn open(&self, key: ProxyId, envoy_version: String) -> ProxyReporter {
        let stream = {
            let mut state = self.lock();
            state.streams += 1;
            state.streams
        };
        let reporter = ProxyReporter {
            reports: self.clone(),
            key,
            stream,
        };
        self.update(&reporter.key, |entry| {
            let status = ProxyStatus {
                connected: true,
                pending: true,
                envoy_version,
                ..ProxyStatus::default()
            };
            entry.streams.insert(stream, Box::new(status));
            true
        });
        reporter
    }

    fn update(&self, key: &ProxyId, change: impl FnOnce(&mut Entry) -> bool) {
        let changes = {
            let mut guard = self.lock();
            let state = &mut *guard;
            let next = state.changes + 1;
            if !state.entries.contains_key(key) {
                let key = Arc::new(key.clone());
                let entry = Entry {
                    key: key.clone(),
                    streams: BTreeMap::new(),
                    last: ProxyStatus::default(),
                    changed: 0,
                };
                state.entries.insert(key, entry);
            }
            let Some(entry) = state.entries.get_mut(key) else {
                return;
            };
            if !change(entry) {
                return;
            }
            let known = std::mem::replace(&mut entry.changed, next);
            state.order.remove(&known);
            state.order.insert(next, entry.key.clone());
            state.changes = next;
            next
        };
        self.0.changes.send_replace(changes);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the status of one proxy for one stream; dropping it says that the stream has ended.
#[derive(Debug)]
pub struct ProxyReporter {
    reports: ProxyStatusTable,
    key: ProxyId,
    stream: u64,
}

impl ProxyReporter {
    /// Takes a report of the session in.
    pub fn report(&self, event: ProxyEvent) {
        match event {
            // Its effect is in the standing that follows.
            ProxyEvent::Answered { .. } => {}
            ProxyEvent::Standing(standing) => self.set(standing),
        }
    }

    /// Says why the stream ends. Without it the connection counts as lost.
    pub fn ends(&self, absence: DisconnectReason) {
        self.change(|status| status.absence = Some(absence));
    }

    fn set(&self, standing: ProxyProgress) {
        self.change(|status| {
            status.sent = standing.sent;
            status.acknowledged = standing.acknowledged;
            status.pending = standing.pending;
            status.rejections = standing.rejections;
            status.waiting = standing.waiting;
            status.silent = standing.silent;
        });
    }

    fn change(&self, change: impl FnOnce(&mut ProxyStatus)) {
        self.reports.update(&self.key, |entry| {
            let Some(status) = entry.streams.get_mut(&self.stream) else {
                return false;
            };
            change(status);
            let newest = entry.streams.keys().next_back();
            newest == Some(&self.stream)
        });
    }
}

impl Drop for ProxyReporter {
    fn drop(&mut self) {
        self.reports.update(&self.key, |entry| {
            let newest = entry.streams.keys().next_back() == Some(&self.stream);
            let Some(mut status) = entry.streams.remove(&self.stream) else {
                return false;
            };
            if entry.streams.is_empty() {
                let unsaid = || DisconnectReason::Lost("its stream ended".to_owned());
                status.absence.get_or_insert_with(unsaid);
                status.connected = false;
                entry.last = *status;
            }
            newest
        });
    }
}

#[cfg(test)]
mod tests;
