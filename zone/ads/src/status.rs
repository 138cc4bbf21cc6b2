//! Sync status of every proxy. Streams write it, and the zone's status reporting reads it.
//!
//! The table is kept in memory only. An entry outlives its stream, so that a disconnected proxy can
//! be reported.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_core::Revision;
use torii_ir::ProxyId;

use crate::message::{AnsweredConfig, Feedback, ProxyEvent, ProxyProgress, Rejection};

/// Connection state and sync progress of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyStatus {
    /// Whether the proxy has an open stream. If not, the other fields hold their last known values.
    pub connected: bool,
    /// Newest revision that was sent completely.
    pub sent: Revision,
    /// Newest revision that Envoy has ACKed completely.
    pub acknowledged: Revision,
    /// Local revision of the newest configuration with which Envoy was in sync on this stream.
    pub applied: Option<Revision>,
    /// The newest configuration to which Envoy has responded completely on this stream.
    pub answered: Option<AnsweredConfig>,
    /// Whether any resource is still unsent or unacknowledged.
    pub pending: bool,
    /// Resources of the current configuration that Envoy NACKed, with its error details.
    pub rejections: Vec<Rejection>,
    /// A cluster that is still warming and that delays, or delayed until the timeout, the resources
    /// that use it.
    pub warming_cluster: Option<String>,
    /// Version reported by Envoy, for example `1.40.0`. Empty if not reported.
    pub envoy_version: String,
    /// Version of `torii dp run`, or `kuma-dp VERSION`. Empty if not reported.
    pub agent_version: String,
    /// Whether the proxy can start again without its zone after it has stopped.
    pub keeps_config: bool,
    /// Whether an ACK is several seconds overdue.
    pub unresponsive: bool,
    /// What Envoy waits for, if it has been pending for too long without progress.
    pub stall_reason: Option<String>,
    /// A cluster whose DNS lookup seems to hold back Envoy's answers for all clusters. The other fields
    /// do not wait for those answers.
    pub slow_dns_cluster: Option<String>,
    /// Envoy's answers for the search for the causes of NACKs.
    pub feedback: Option<Box<Feedback>>,
    /// Why the proxy has no stream. `None` while it is connected.
    pub disconnect_reason: Option<DisconnectReason>,
    /// Responses on the stream, as of the last change of the other fields.
    pub responses: ResponseTotals,
}

impl ProxyStatus {
    /// Returns whether Envoy has ACKed each resource. A proxy is not pending after a NACK either.
    pub fn has_accepted_all(&self) -> bool {
        !self.pending && self.rejections.is_empty() && self.slow_dns_cluster.is_none()
    }

    /// Returns whether `torii dp run` runs the proxy.
    pub fn has_torii_agent(&self) -> bool {
        !self.agent_version.is_empty() && !self.agent_version.starts_with("kuma-dp ")
    }
}

/// Numbers of xDS responses on one stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseTotals {
    /// Responses sent to Envoy.
    pub sent: u64,
    /// Responses that Envoy ACKed.
    pub acknowledged: u64,
    /// Responses that Envoy NACKed.
    pub rejected: u64,
}

/// Why a proxy has no stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// The proxy closed its stream, as Envoy does on shutdown.
    Stopped,
    /// The connection failed or timed out.
    Lost(String),
    /// The proxy was not admitted, or its token expired.
    Rejected(String),
    /// The zone closed the stream because the proxy's access was revoked.
    Revoked(String),
}

impl fmt::Display for DisconnectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped => f.write_str("Envoy was stopped"),
            Self::Lost(reason) => write!(f, "connection lost: {reason}"),
            Self::Rejected(reason) | Self::Revoked(reason) => {
                write!(f, "connection rejected: {reason}")
            }
        }
    }
}

/// The source of a status that ends a stream with [`DisconnectReason::Revoked`].
#[derive(Clone, Copy, Debug)]
pub struct AccessRevoked;

impl fmt::Display for AccessRevoked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("access revoked")
    }
}

impl std::error::Error for AccessRevoked {}

#[derive(Debug)]
struct Entry {
    key: Arc<ProxyId>,
    /// Open streams of the proxy by stream ID. The newest one determines the status. Boxed because
    /// a `BTreeMap` node allocates space for eleven values.
    streams: BTreeMap<u64, Box<ProxyStatus>>,
    /// Last known status, used when there is no stream.
    last_status: ProxyStatus,
    change_seq: u64,
}

impl Entry {
    fn status(&self) -> &ProxyStatus {
        let newest = self.streams.values().next_back();
        newest.map_or(&self.last_status, Box::as_ref)
    }
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Arc<ProxyId>, Entry>,
    /// Proxies keyed by the sequence number of their latest change.
    by_change: BTreeMap<u64, Arc<ProxyId>>,
    last_stream_id: u64,
    last_change_seq: u64,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    change_tx: watch::Sender<u64>,
}

/// Status of all proxies connected to this process. Clones are cheap and share the same table.
#[derive(Clone, Debug)]
pub struct ProxyStatusTable(Arc<Shared>);

impl Default for ProxyStatusTable {
    fn default() -> Self {
        Self::new()
    }
}

impl ProxyStatusTable {
    /// Creates an empty table.
    pub fn new() -> Self {
        Self(Arc::new(Shared {
            state: Mutex::default(),
            change_tx: watch::Sender::new(0),
        }))
    }

    /// Subscribes to the change sequence number, which increases whenever the status of any proxy
    /// changes.
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.0.change_tx.subscribe()
    }

    /// Returns the current change sequence number and all proxies whose status changed after
    /// `after_seq`. Pass 0 to get all proxies.
    pub fn since(&self, after_seq: u64) -> (u64, Vec<(ProxyId, ProxyStatus)>) {
        let state = self.lock();
        let changed = state.by_change.range(after_seq.saturating_add(1)..);
        let list = changed.filter_map(|(_, key)| {
            let entry = state.entries.get(key)?;
            Some((ProxyId::clone(key), entry.status().clone()))
        });
        (state.last_change_seq, list.collect())
    }

    /// Like [`since`](Self::since), but returns only the proxy IDs.
    pub fn changed_since(&self, after_seq: u64) -> (u64, Vec<Arc<ProxyId>>) {
        let state = self.lock();
        let changed = state.by_change.range(after_seq.saturating_add(1)..);
        (
            state.last_change_seq,
            changed.map(|(_, key)| key.clone()).collect(),
        )
    }

    /// Returns the status of a proxy, or `None` if it never connected to this process.
    pub fn get(&self, key: &ProxyId) -> Option<ProxyStatus> {
        self.lock()
            .entries
            .get(key)
            .map(|entry| entry.status().clone())
    }

    /// Records that a proxy's connection was rejected. Call only for proxies that exist, so that
    /// unauthenticated clients cannot grow the table.
    pub fn record_connection_rejected(&self, key: &ProxyId, reason: &str) {
        self.update(key, |entry| {
            // The proxy's attempts to reconnect must not hide a revocation.
            let disconnect_reason = Some(match entry.last_status.disconnect_reason {
                Some(DisconnectReason::Revoked(_)) => DisconnectReason::Revoked(reason.to_owned()),
                _ => DisconnectReason::Rejected(reason.to_owned()),
            });
            let differs = entry.streams.is_empty()
                && entry.last_status.disconnect_reason != disconnect_reason;
            if differs {
                entry.last_status.disconnect_reason = disconnect_reason;
            }
            differs
        });
    }

    /// Removes a deleted proxy from the table.
    pub fn remove(&self, key: &ProxyId) {
        let mut state = self.lock();
        if let Some(entry) = state.entries.remove(key) {
            state.by_change.remove(&entry.change_seq);
        }
    }

    /// Registers a new stream of a proxy until the returned reporter is dropped. If a proxy has
    /// several streams, the newest one determines its status.
    pub fn open(&self, key: ProxyId, envoy_version: String) -> ProxyReporter {
        let stream_id = {
            let mut state = self.lock();
            state.last_stream_id += 1;
            state.last_stream_id
        };
        let reporter = ProxyReporter {
            table: self.clone(),
            key,
            stream_id,
            responses: Mutex::default(),
        };
        self.update(&reporter.key, |entry| {
            let status = ProxyStatus {
                connected: true,
                pending: true,
                envoy_version,
                ..ProxyStatus::default()
            };
            entry.streams.insert(stream_id, Box::new(status));
            true
        });
        reporter
    }

    fn update(&self, key: &ProxyId, change: impl FnOnce(&mut Entry) -> bool) {
        let change_seq = {
            let mut guard = self.lock();
            let state = &mut *guard;
            let next_seq = state.last_change_seq + 1;
            if !state.entries.contains_key(key) {
                let key = Arc::new(key.clone());
                let entry = Entry {
                    key: key.clone(),
                    streams: BTreeMap::new(),
                    last_status: ProxyStatus::default(),
                    change_seq: 0,
                };
                state.entries.insert(key, entry);
            }
            let Some(entry) = state.entries.get_mut(key) else {
                return;
            };
            if !change(entry) {
                return;
            }
            let previous = std::mem::replace(&mut entry.change_seq, next_seq);
            state.by_change.remove(&previous);
            state.by_change.insert(next_seq, entry.key.clone());
            state.last_change_seq = next_seq;
            next_seq
        };
        self.0.change_tx.send_replace(change_seq);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Updates a proxy's status for one stream. Dropping it marks the stream as closed.
#[derive(Debug)]
pub struct ProxyReporter {
    table: ProxyStatusTable,
    key: ProxyId,
    stream_id: u64,
    /// Counted here and copied with the next change, so that a response does not lock the table.
    responses: Mutex<ResponseTotals>,
}

impl ProxyReporter {
    /// Counts a response that was sent.
    pub(crate) fn record_sent(&self) {
        self.responses().sent += 1;
    }

    fn responses(&self) -> MutexGuard<'_, ResponseTotals> {
        self.responses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies an event from the session.
    pub fn report(&self, event: ProxyEvent) {
        match event {
            // The progress event that follows includes the effect.
            ProxyEvent::Responded { error: None, .. } => self.responses().acknowledged += 1,
            ProxyEvent::Responded { .. } => self.responses().rejected += 1,
            ProxyEvent::Progress(progress) => self.set_progress(progress),
        }
    }

    /// Records why the stream is closing. If this is not called, the connection counts as lost.
    pub fn set_disconnect_reason(&self, reason: DisconnectReason) {
        self.modify(|status| status.disconnect_reason = Some(reason));
    }

    /// Records the version of the proxy's agent, and whether it keeps its saved configuration.
    pub fn set_agent(&self, version: String, keeps_config: bool) {
        self.modify(|status| {
            status.agent_version = version;
            status.keeps_config = keeps_config;
        });
    }

    /// Records that Envoy has responded to a whole configuration.
    pub(crate) fn set_answered(&self, config: AnsweredConfig) {
        self.modify(|status| {
            if config.rejected.is_empty() {
                status.applied = Some(config.local_revision);
            }
            status.answered = Some(config);
        });
    }

    fn set_progress(&self, progress: ProxyProgress) {
        self.modify(|status| {
            status.sent = progress.sent;
            status.acknowledged = progress.acknowledged;
            status.pending = progress.pending;
            status.rejections = progress.rejections;
            status.warming_cluster = progress.warming_cluster;
            status.unresponsive = progress.unresponsive;
            status.stall_reason = progress.stall_reason;
            status.slow_dns_cluster = progress.slow_dns_cluster;
            status.feedback = progress.feedback;
        });
    }

    fn modify(&self, modify: impl FnOnce(&mut ProxyStatus)) {
        self.table.update(&self.key, |entry| {
            let Some(status) = entry.streams.get_mut(&self.stream_id) else {
                return false;
            };
            modify(status);
            status.responses = *self.responses();
            let newest = entry.streams.keys().next_back();
            newest == Some(&self.stream_id)
        });
    }
}

impl Drop for ProxyReporter {
    fn drop(&mut self) {
        self.table.update(&self.key, |entry| {
            let is_newest = entry.streams.keys().next_back() == Some(&self.stream_id);
            let Some(mut status) = entry.streams.remove(&self.stream_id) else {
                return false;
            };
            if entry.streams.is_empty() {
                let default_reason = || DisconnectReason::Lost("stream closed".to_owned());
                status.disconnect_reason.get_or_insert_with(default_reason);
                status.connected = false;
                entry.last_status = *status;
            }
            is_newest
        });
    }
}

#[cfg(test)]
mod tests;
