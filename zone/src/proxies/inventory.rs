//! Inventory of the zone's expected proxies and their status.
//!
//! Updates are incremental. Each read first applies pending changes and then returns only what
//! changed since the reader's last cursor. Only a full read visits every proxy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_ads::ProxyStatusTable;
use torii_api_types::status::{ProxyState, at_revision};
use torii_index::ProxyId;
use torii_resource::kinds::Dataplane;
use torii_resource::meta::label;
use torii_runtime::clock;
use torii_status_proto::status::v1::ProxyReport;

use crate::engine::EngineStatus;
use crate::engine::overlay::StoreOverlay;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::metrics;
use crate::pki::certificates::ProxyCertificates;
use crate::proxies::report::{self, ExpectedProxy};

/// Maximum number of tombstones kept for removed proxies. A reader that falls further behind gets a
/// full list.
const MAX_TOMBSTONES: usize = 1_024;

/// The proxy inventory. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct ProxyInventory {
    overlay: StoreOverlay,
    engine_status: watch::Receiver<Arc<EngineStatus>>,
    snapshots: SnapshotCache,
    status_table: ProxyStatusTable,
    certificates: ProxyCertificates,
    state: Arc<Mutex<InventoryState>>,
}

/// Changes since a reader's last read.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct InventoryDelta {
    /// The cursor to pass to the next read.
    pub(crate) cursor: u64,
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
    last_change_seq: u64,
    /// Cursor into the ADS status table.
    status_cursor: u64,
    /// Number of tombstones.
    tombstones: usize,
    /// A reader with an older cursor has missed pruned tombstones.
    pruned_at: u64,
    state_counts: BTreeMap<ProxyState, usize>,
}

#[derive(Debug)]
struct InventoryEntry {
    /// `None` for a tombstone.
    report: Option<ProxyReport>,
    change_seq: u64,
}

impl ProxyInventory {
    /// Creates an empty inventory.
    pub(crate) fn new(
        overlay: StoreOverlay,
        engine_status: watch::Receiver<Arc<EngineStatus>>,
        snapshots: SnapshotCache,
        status_table: ProxyStatusTable,
        certificates: ProxyCertificates,
    ) -> Self {
        Self {
            overlay,
            engine_status,
            snapshots,
            status_table,
            certificates,
            state: Arc::default(),
        }
    }

    /// Returns the changes since `cursor`, or all proxies if it is 0.
    pub(crate) fn since(&self, cursor: u64) -> InventoryDelta {
        self.refreshed().since(cursor)
    }

    /// Returns a receiver that is notified when proxy status changes. Notifications may be
    /// spurious.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.status_table.subscribe()
    }

    /// Waits until no proxy has pending configuration.
    pub(crate) async fn wait_until_idle(&self) {
        let mut proxies = self.status_table.subscribe();
        let is_busy = |state: &InventoryState| {
            let pending = state.state_counts.get(&ProxyState::Pending);
            pending.is_some_and(|count| *count > 0)
        };
        while is_busy(&self.refreshed()) && proxies.changed().await.is_ok() {}
    }

    /// Keeps the proxy metrics up to date even without readers. Returns when the engine stops.
    pub(crate) async fn run(self) {
        let mut engine_status = self.engine_status.clone();
        let mut proxies = self.status_table.subscribe();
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
        let (status_cursor, changed) = self.status_table.changed_since(state.status_cursor);
        state.status_cursor = status_cursor;
        ids.extend(changed.iter().map(|id| ProxyId::clone(id)));
        if ids.is_empty() {
            return state;
        }
        let engine_status = Arc::clone(&self.engine_status.borrow());
        let now = u64::try_from(clock::now().as_millisecond()).unwrap_or_default();
        for id in ids {
            let report = self.build_report(&id, &engine_status);
            state.put(id, report, now);
        }
        metrics::set_proxies(&state.state_counts);
        state
    }

    fn build_report(&self, id: &ProxyId, engine_status: &EngineStatus) -> Option<ProxyReport> {
        let status = self.status_table.get(id);
        if !engine_status.gateways.contains_key(id) && !engine_status.sidecars.contains(id) {
            if status.is_some_and(|status| !status.connected) {
                self.status_table.remove(id);
            }
            return None;
        }
        let view = self.overlay.view();
        let dataplane = if id.is_zone_proxy() {
            None
        } else {
            view.get(&id.key())
        };
        let expected = ExpectedProxy {
            networking: dataplane
                .and_then(|resource| resource.decode::<Dataplane>().ok()?.networking),
            namespace: dataplane
                .and_then(|resource| resource.label(label::NAMESPACE))
                .map(str::to_owned),
            status,
            published: self.snapshots.published_revision(id),
            gateway: engine_status.gateways.get(id).cloned().flatten(),
            certificate: self.certificates.describe(id),
            principal: self.snapshots.principal(id),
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
            if let Some(activity) = report
                .activity
                .as_mut()
                .filter(|activity| activity.responses_sent > 0)
            {
                let before = previous.and_then(|previous| previous.activity.as_ref());
                let same = before.filter(|before| before.responses_sent == activity.responses_sent);
                activity.updated_at_unix_ms = same.map_or(now, |before| before.updated_at_unix_ms);
            }
        }
        if previous == report.as_ref() {
            return;
        }
        if let Some(count) = previous.and_then(|previous| {
            self.state_counts
                .get_mut(&ProxyState::from_report(previous))
        }) {
            *count -= 1;
        }
        if let Some(report) = &report {
            *self
                .state_counts
                .entry(ProxyState::from_report(report))
                .or_default() += 1;
        }
        let was_tombstone = entry.is_some_and(|entry| entry.report.is_none());
        self.tombstones -= usize::from(was_tombstone);
        self.tombstones += usize::from(report.is_none());
        if let Some(entry) = entry {
            self.by_change.remove(&entry.change_seq);
        }
        self.last_change_seq += 1;
        self.by_change.insert(self.last_change_seq, id.clone());
        let change_seq = self.last_change_seq;
        self.entries
            .insert(id, InventoryEntry { report, change_seq });
        if self.tombstones > MAX_TOMBSTONES {
            self.prune_tombstones();
        }
    }

    fn prune_tombstones(&mut self) {
        self.pruned_at = self.last_change_seq;
        self.tombstones = 0;
        let by_change = &mut self.by_change;
        self.entries.retain(|_, entry| {
            if entry.report.is_none() {
                by_change.remove(&entry.change_seq);
            }
            entry.report.is_some()
        });
    }

    fn since(&self, cursor: u64) -> InventoryDelta {
        let full = cursor == 0 || cursor < self.pruned_at;
        let mut delta = InventoryDelta {
            cursor: self.last_change_seq,
            full,
            ..InventoryDelta::default()
        };
        if full {
            let reports = self.entries.values();
            delta.reports = reports.filter_map(|entry| entry.report.clone()).collect();
            return delta;
        }
        for id in self.by_change.range(cursor + 1..).map(|(_, id)| id) {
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
