//! Inventory of the zone's expected proxies and their status.
//!
//! Updates are incremental. Each read first applies pending changes and then returns only what
//! changed since the reader's last cursor. Only a full read visits every proxy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_ads::ProxyStatusTable;
use torii_api_types::status::{ProxyState, at_revision};
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::ProxyReport;
use torii_runtime::clock;

use crate::engine::EngineStatus;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::metrics;
use crate::proxies::report::{self, ExpectedProxy};

/// Maximum number of tombstones kept for removed proxies. A reader that falls further behind gets a
/// full list.
const MAX_TOMBSTONES: usize = 1_024;

/// The proxy inventory. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct ProxyInventory {
    engine_status: watch::Receiver<Arc<EngineStatus>>,
    snapshots: SnapshotCache,
    reports: ProxyStatusTable,
    state: Arc<Mutex<InventoryState>>,
}

/// Changes since a reader's last read.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct InventoryDelta {
    /// The cursor to pass to the next read.
    pub(crate) counter: u64,
    /// Whether `reports` is the complete list.
    pub(crate) full: bool,
    /// Changed proxies. Revisions are omitted for proxies that are in sync.
    pub(crate) reports: Vec<ProxyReport>,
    /// Proxies that were removed or are no longer expected.
    pub(crate) removed: Vec<ProxyId>,
}

#[derive(Debug, Default)]
struct InventoryState {
    entries: BTreeMap<ProxyId, InventoryEntry>,
    /// Proxies ordered by their last change.
    by_change: BTreeMap<u64, ProxyId>,
    counter: u64,
    /// Cursor into the ADS status table.
    reports_cursor: u64,
    /// Number of tombstones.
    tombstones: usize,
    /// A reader with an older cursor has missed pruned tombstones.
    pruned_at: u64,
    states: BTreeMap<ProxyState, usize>,
}

#[derive(Debug)]
struct InventoryEntry {
    /// `None` for a tombstone.
    report: Option<ProxyReport>,
    changed: u64,
}

impl ProxyInventory {
    /// Creates an empty inventory.
    pub(crate) fn new(
        engine_status: watch::Receiver<Arc<EngineStatus>>,
        snapshots: SnapshotCache,
        reports: ProxyStatusTable,
    ) -> Self {
        Self {
            engine_status,
            snapshots,
            reports,
            state: Arc::default(),
        }
    }

    /// Returns the changes since `counter`, or all proxies if it is 0.
    pub(crate) fn since(&self, counter: u64) -> InventoryDelta {
        self.refreshed().since(counter)
    }

    /// Returns a receiver that is notified when proxy status changes. Notifications may be
    /// spurious.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.reports.changes()
    }

    /// Waits until no proxy has pending configuration.
    pub(crate) async fn wait_until_idle(&self) {
        let mut proxies = self.reports.changes();
        let is_busy = |state: &InventoryState| {
            let pending = state.states.get(&ProxyState::Pending);
            pending.is_some_and(|count| *count > 0)
        };
        while is_busy(&self.refreshed()) && proxies.changed().await.is_ok() {}
    }

    /// Keeps the proxy metrics up to date even without readers. Returns when the engine stops.
    pub(crate) async fn run(self) {
        let mut engine_status = self.engine_status.clone();
        let mut proxies = self.reports.changes();
        loop {
            drop(self.refreshed());
            tokio::select! {
                Ok(()) = engine_status.changed() => {}
                Ok(()) = proxies.changed() => {}
                else => return,
            }
        }
    }

    /// Applies pending changes and returns the locked state.
    fn refreshed(&self) -> MutexGuard<'_, InventoryState> {
        // The state is consistent after every statement, so poisoning can be ignored.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ids = self.snapshots.take_changed();
        let (reports_cursor, changed) = self.reports.changed_since(state.reports_cursor);
        state.reports_cursor = reports_cursor;
        ids.extend(changed.iter().map(|id| ProxyId::clone(id)));
        if ids.is_empty() {
            return state;
        }
        let engine_status = Arc::clone(&self.engine_status.borrow());
        let now = u64::try_from(clock::now().as_millisecond()).unwrap_or_default();
        for id in ids {
            let report = self.report(&id, &engine_status);
            state.put(id, report, now);
        }
        metrics::proxies(&state.states);
        state
    }

    fn report(&self, id: &ProxyId, engine_status: &EngineStatus) -> Option<ProxyReport> {
        let status = self.reports.get(id);
        if !engine_status.proxies.contains(id) && !engine_status.sidecars.contains(id) {
            if status.is_some_and(|status| !status.connected) {
                self.reports.remove(id);
            }
            return None;
        }
        let expected = ExpectedProxy {
            status,
            published: self.snapshots.published_revision(id),
            idle: engine_status.idle.contains(id),
        };
        // Omit revisions, so that the report of an in-sync proxy does not change with every new
        // revision.
        Some(at_revision(report::build(id, expected), 0))
    }
}

impl InventoryState {
    /// Records a proxy's report. `now` is Unix time in milliseconds.
    fn put(&mut self, id: ProxyId, mut report: Option<ProxyReport>, now: u64) {
        let entry = self.entries.get(&id);
        let previous = entry.and_then(|entry| entry.report.as_ref());
        if let Some(report) = &mut report {
            let (disconnected, connected) = previous.map_or((0, 0), |previous| {
                (
                    previous.disconnected_since_unix_ms,
                    previous.connected_since_unix_ms,
                )
            });
            let since = |since| if since == 0 { now } else { since };
            if report.connected {
                report.connected_since_unix_ms = since(connected);
            } else {
                report.disconnected_since_unix_ms = since(disconnected);
            }
        }
        if previous == report.as_ref() {
            return;
        }
        if let Some(count) =
            previous.and_then(|previous| self.states.get_mut(&ProxyState::from_report(previous)))
        {
            *count -= 1;
        }
        if let Some(report) = &report {
            *self
                .states
                .entry(ProxyState::from_report(report))
                .or_default() += 1;
        }
        let was_tombstone = entry.is_some_and(|entry| entry.report.is_none());
        self.tombstones -= usize::from(was_tombstone);
        self.tombstones += usize::from(report.is_none());
        if let Some(entry) = entry {
            self.by_change.remove(&entry.changed);
        }
        self.counter += 1;
        self.by_change.insert(self.counter, id.clone());
        let changed = self.counter;
        self.entries.insert(id, InventoryEntry { report, changed });
        if self.tombstones > MAX_TOMBSTONES {
            self.prune_tombstones();
        }
    }

    fn prune_tombstones(&mut self) {
        self.pruned_at = self.counter;
        self.tombstones = 0;
        let by_change = &mut self.by_change;
        self.entries.retain(|_, entry| {
            if entry.report.is_none() {
                by_change.remove(&entry.changed);
            }
            entry.report.is_some()
        });
    }

    fn since(&self, counter: u64) -> InventoryDelta {
        let full = counter == 0 || counter < self.pruned_at;
        let mut delta = InventoryDelta {
            counter: self.counter,
            full,
            ..InventoryDelta::default()
        };
        if full {
            let reports = self.entries.values();
            delta.reports = reports.filter_map(|entry| entry.report.clone()).collect();
            return delta;
        }
        for id in self.by_change.range(counter + 1..).map(|(_, id)| id) {
            match self.entries.get(id).and_then(|entry| entry.report.clone()) {
                Some(report) => delta.reports.push(report),
                None => delta.removed.push(id.clone()),
            }
        }
        delta
    }
}

#[cfg(test)]
mod tests;
