//! Reports the zone's proxies to a Kuma global control plane as insights, which `kumactl inspect`
//! and Kuma's GUI show (kds §6.3).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use torii_index::ProxyId;
use torii_kds::WireKey;
use torii_kds::insights::InsightKind;
use torii_kds::scope::{Changes, SyncEntry, SyncScope};
use torii_resource::KindName;
use torii_status_proto::status::v1::ProxyReport;
use torii_store::View;

use super::KdsClient;
use crate::engine::EngineStatus;

/// Minimum time between updates, because Kuma writes each insight to its database.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

/// The insights of one zone-to-global stream.
pub(super) struct InsightFeed<'a> {
    kds: &'a KdsClient,
    scope: &'a SyncScope,
    proxy_changes: watch::Receiver<u64>,
    engine_status: watch::Receiver<Arc<EngineStatus>>,
    not_before: Instant,
    /// Cursor into the proxy inventory.
    cursor: u64,
    /// The insight of each proxy ID that was passed to the sender.
    sent: BTreeMap<String, (InsightKind, WireKey)>,
}

impl<'a> InsightFeed<'a> {
    pub(super) fn new(kds: &'a KdsClient, scope: &'a SyncScope) -> Self {
        Self {
            kds,
            scope,
            proxy_changes: kds.inventory.changes(),
            engine_status: kds.engine.status(),
            not_before: Instant::now(),
            cursor: 0,
            sent: BTreeMap::new(),
        }
    }

    /// Waits until proxies may have changed and an update is allowed, and returns the changes.
    /// Cancel safe.
    pub(super) async fn next_changes(&mut self) -> BTreeMap<KindName, Changes> {
        sleep_until(self.not_before).await;
        tokio::select! {
            Ok(()) = self.proxy_changes.changed() => {}
            Ok(()) = self.engine_status.changed() => {}
            else => std::future::pending().await,
        }
        self.changes()
    }

    /// Returns the changes since the previous call, or all insights on the first call.
    pub(super) fn changes(&mut self) -> BTreeMap<KindName, Changes> {
        self.not_before = Instant::now() + MIN_INTERVAL;
        let delta = self.kds.inventory.since(self.cursor);
        self.cursor = delta.cursor;
        let mut stale = if delta.full {
            std::mem::take(&mut self.sent)
        } else {
            BTreeMap::new()
        };
        let removed = delta.removed.iter().map(ToString::to_string);
        stale.extend(removed.filter_map(|id| self.sent.remove_entry(&id)));
        let view = self.kds.store.view();
        let mut changes: BTreeMap<KindName, Changes> = BTreeMap::new();
        for report in delta.reports {
            let Some((kind, entry)) = self.encode(&view, &report) else {
                continue;
            };
            let current = (kind, entry.key.clone());
            // The key changes with the labels of the proxy.
            let previous = self
                .sent
                .insert(report.id.clone(), current.clone())
                .or_else(|| stale.remove(&report.id));
            let changed = changes.entry(KindName::new(kind.name)).or_default();
            let renamed = previous.filter(|previous| *previous != current);
            changed.removals.extend(renamed.map(|(_, key)| key));
            changed.upserts.push(Arc::new(entry));
        }
        for (kind, key) in stale.into_values() {
            let changed = changes.entry(KindName::new(kind.name)).or_default();
            changed.removals.push(key);
        }
        changes
    }

    fn encode(&self, view: &View, report: &ProxyReport) -> Option<(InsightKind, SyncEntry)> {
        let (mesh, name) = report.id.split_once('/')?;
        let id = ProxyId {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        };
        let proxy = view.get(&id.key())?;
        let kind = InsightKind::for_proxy(proxy.key.kind.as_str())?;
        let entry = kind.encode(&self.scope.entry(proxy)?, report, &self.kds.config.name);
        Some((kind, entry))
    }
}
