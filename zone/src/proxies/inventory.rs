//! Every proxy of the zone that serves or should, as it is now.
//!
//! Kept up to date in proportion to what changes: whoever reads it first takes in what is new, and then reads only what
//! has changed since he read last. Nothing walks all proxies but a first reading.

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

/// Proxies that are gone and that readers may not have heard of yet; whoever reads more seldom reads everything again.
const GONE: usize = 1_024;

/// Reads the proxies. Cheap to clone: all clones share what is known.
#[derive(Clone, Debug)]
pub(crate) struct ProxyInventory {
    picture: watch::Receiver<Arc<EngineStatus>>,
    slots: SnapshotCache,
    reports: ProxyStatusTable,
    known: Arc<Mutex<CountedProxies>>,
}

/// News that a reader has not read yet.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct InventoryDelta {
    /// To be given when it is read the next time.
    pub(crate) counter: u64,
    /// Whether these are all proxies that there are.
    pub(crate) full: bool,
    /// Proxies that have what their zone has are without revisions.
    pub(crate) reports: Vec<ProxyReport>,
    /// Proxies that are gone, or that should not serve any more.
    pub(crate) gone: Vec<ProxyId>,
}

#[derive(Debug, Default)]
struct CountedProxies {
    entries: BTreeMap<ProxyId, CountedProxy>,
    /// The proxies by their last change.
    order: BTreeMap<u64, ProxyId>,
    counter: u64,
    /// Up to where the streams' own reports are read.
    seen: u64,
    /// Number of those that are gone.
    gone: usize,
    /// A reader that has read up to before this has missed some that are gone.
    forgotten: u64,
    states: BTreeMap<ProxyState, usize>,
}

#[derive(Debug)]
struct CountedProxy {
    /// None when it is gone.
    report: Option<ProxyReport>,
    changed: u64,
}

impl ProxyInventory {
    /// Nobody is known yet.
    pub(crate) fn new(
        picture: watch::Receiver<Arc<EngineStatus>>,
        slots: SnapshotCache,
        reports: ProxyStatusTable,
    ) -> Self {
        Self {
            picture,
            slots,
            reports,
            known: Arc::default(),
        }
    }

    /// Changes since the counter had this value; 0: all proxies.
    pub(crate) fn since(&self, counter: u64) -> InventoryDelta {
        self.refreshed().since(counter)
    }

    /// Changes when proxies do; also for changes that are none for a reader.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.reports.changes()
    }

    /// Waits until no proxy has anything on its way.
    pub(crate) async fn at_rest(&self) {
        let mut proxies = self.reports.changes();
        let is_busy = |known: &CountedProxies| {
            let pending = known.states.get(&ProxyState::Pending);
            pending.is_some_and(|count| *count > 0)
        };
        while is_busy(&self.refreshed()) && proxies.changed().await.is_ok() {}
    }

    /// Keeps the metrics up to date, also while nobody reads. Ends with the engine.
    pub(crate) async fn follow(self) {
        let mut picture = self.picture.clone();
        let mut proxies = self.reports.changes();
        loop {
            drop(self.refreshed());
            tokio::select! {
                Ok(()) = picture.changed() => {}
                Ok(()) = proxies.changed() => {}
                else => return,
            }
        }
    }

    /// Counted proxies with everything that is new.
    fn refreshed(&self) -> MutexGuard<'_, CountedProxies> {
        // Whole after every statement, so a panic elsewhere does not matter.
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ids = self.slots.take_news();
        let (seen, changed) = self.reports.changed_since(known.seen);
        known.seen = seen;
        ids.extend(changed.iter().map(|id| ProxyId::clone(id)));
        if ids.is_empty() {
            return known;
        }
        let picture = Arc::clone(&self.picture.borrow());
        let now = u64::try_from(clock::now().as_millisecond()).unwrap_or_default();
        for id in ids {
            let report = self.report(&id, &picture);
            known.put(id, report, now);
        }
        metrics::proxies(&known.states);
        known
    }

    fn report(&self, id: &ProxyId, picture: &EngineStatus) -> Option<ProxyReport> {
        let status = self.reports.get(id);
        if !picture.proxies.contains(id) && !picture.sidecars.contains(id) {
            if status.is_some_and(|status| !status.connected) {
                self.reports.forget(id);
            }
            return None;
        }
        let seen = ExpectedProxy {
            status,
            published: self.slots.published(id),
            idle: picture.idle.contains(id),
        };
        // Without its revisions one that has everything stays the same, however often its zone moves on.
        Some(at_revision(report::proxy(id, seen), 0))
    }
}

impl CountedProxies {
    /// Takes a proxy in as it is at `now`, in milliseconds since 1970.
    fn put(&mut self, id: ProxyId, mut report: Option<ProxyReport>, now: u64) {
        let entry = self.entries.get(&id);
        let before = entry.and_then(|entry| entry.report.as_ref());
        if let Some(report) = &mut report {
            let (away, connected) = before.map_or((0, 0), |before| {
                (before.away_since_unix_ms, before.connected_since_unix_ms)
            });
            let since = |since| if since == 0 { now } else { since };
            if report.connected {
                report.connected_since_unix_ms = since(connected);
            } else {
                report.away_since_unix_ms = since(away);
            }
        }
        if before == report.as_ref() {
            return;
        }
        if let Some(count) = before.and_then(|before| self.states.get_mut(&ProxyState::of(before)))
        {
            *count -= 1;
        }
        if let Some(report) = &report {
            *self.states.entry(ProxyState::of(report)).or_default() += 1;
        }
        let was_gone = entry.is_some_and(|entry| entry.report.is_none());
        self.gone -= usize::from(was_gone);
        self.gone += usize::from(report.is_none());
        if let Some(entry) = entry {
            self.order.remove(&entry.changed);
        }
        self.counter += 1;
        self.order.insert(self.counter, id.clone());
        let changed = self.counter;
        self.entries.insert(id, CountedProxy { report, changed });
        if self.gone > GONE {
            self.forget_gone();
        }
    }

    fn forget_gone(&mut self) {
        self.forgotten = self.counter;
        self.gone = 0;
        let order = &mut self.order;
        self.entries.retain(|_, entry| {
            if entry.report.is_none() {
                order.remove(&entry.changed);
            }
            entry.report.is_some()
        });
    }

    fn since(&self, counter: u64) -> InventoryDelta {
        let full = counter == 0 || counter < self.forgotten;
        let mut news = InventoryDelta {
            counter: self.counter,
            full,
            ..InventoryDelta::default()
        };
        if full {
            let reports = self.entries.values();
            news.reports = reports.filter_map(|entry| entry.report.clone()).collect();
            return news;
        }
        for id in self.order.range(counter + 1..).map(|(_, id)| id) {
            match self.entries.get(id).and_then(|entry| entry.report.clone()) {
                Some(report) => news.reports.push(report),
                None => news.gone.push(id.clone()),
            }
        }
        news
    }
}

#[cfg(test)]
mod tests;
