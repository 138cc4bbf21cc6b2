//! Reads the results of DNS lookups from Envoy's admin API, which cannot be watched.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use torii_ads::ProxyStatusTable;
use torii_index::ProxyId;
use torii_runtime::blocking_pool;
use torii_status_proto::status::v1::{AdminPage, AdminRequest};

use super::{DnsTracker, Evidence, Lookup, Resolution};
use crate::engine::EngineHandle;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::proxies::admin_stream::AdminStreams;

/// Interval between checks of all lookups. Envoy repeats its lookups as often.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks of unverified lookups.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Limits the length of a filter and the size of a page.
const CLUSTERS_PER_REQUEST: usize = 50;

/// Checks the lookups of each proxy that has any.
#[derive(Clone, Debug)]
pub(crate) struct DnsChecker {
    pub(crate) tracker: DnsTracker,
    pub(crate) admin_streams: AdminStreams,
    pub(crate) status_table: ProxyStatusTable,
    pub(crate) snapshots: SnapshotCache,
    pub(crate) engine: EngineHandle,
}

impl DnsChecker {
    /// Runs until it is cancelled.
    pub(crate) async fn run(self) {
        let mut tasks = JoinSet::new();
        loop {
            let unchecked = std::mem::take(&mut self.tracker.lock().unchecked);
            for id in unchecked {
                tasks.spawn(self.clone().check_proxy(id));
            }
            tokio::select! {
                () = self.tracker.proxy_added.notified() => {}
                Some(_) = tasks.join_next() => {}
            }
        }
    }

    async fn check_proxy(self, id: ProxyId) {
        let mut next_full_check = Instant::now();
        while let Some((mut lookups, added)) = self.lookups_or_remove(&id) {
            let is_unverified =
                |(_, lookup): &NamedLookup| lookup.resolution == Resolution::Unverified;
            let is_full = Instant::now() >= next_full_check;
            lookups.retain(|lookup| is_full || is_unverified(lookup));
            let mut changed = false;
            for chunk in lookups.chunks(CLUSTERS_PER_REQUEST) {
                changed |= self.check(&id, chunk).await;
            }
            if changed {
                self.engine.refresh_problems();
            }
            if is_full {
                next_full_check = Instant::now() + CHECK_INTERVAL;
            }
            let next = if lookups.iter().any(is_unverified) {
                Instant::now() + RETRY_INTERVAL
            } else {
                next_full_check
            };
            let _ = timeout_at(next, added.notified()).await;
        }
        self.engine.refresh_problems();
    }

    /// Returns a proxy's lookups, or forgets the proxy if it has none or is disconnected.
    fn lookups_or_remove(&self, id: &ProxyId) -> Option<(Vec<NamedLookup>, Arc<Notify>)> {
        let mut state = self.tracker.lock();
        let proxy = state.proxies.get(id)?;
        if proxy.by_cluster.is_empty() || !self.snapshots.is_connected(id) {
            state.proxies.remove(id);
            return None;
        }
        let lookups = proxy
            .by_cluster
            .iter()
            .map(|(name, lookup)| (Arc::clone(name), lookup.clone()));
        Some((lookups.collect(), Arc::clone(&proxy.added)))
    }

    /// Updates these lookups, and returns whether a result changed.
    async fn check(&self, id: &ProxyId, lookups: &[NamedLookup]) -> bool {
        // Read the status first, so that the page is at least as new.
        let status = self.status_table.get(id).unwrap_or_default();
        let answered = match &status.answered {
            Some(config) if status.connected && status.slow_dns_cluster.is_none() => {
                Some(config.local_revision)
            }
            _ => None,
        };
        let clusters = self.fetch(id, lookups).await;
        let mut state = self.tracker.lock();
        let Some(proxy) = state.proxies.get_mut(id) else {
            return false;
        };
        let now = Instant::now();
        let mut changed = false;
        for (name, _) in lookups {
            let evidence = match &clusters {
                Some(clusters) => clusters
                    .get(&**name)
                    .map_or(Evidence::Missing, |hosts| Evidence::Hosts(hosts.as_slice())),
                None if answered.is_some() && !status.has_torii_agent() => Evidence::Unsupported,
                None => Evidence::Unavailable,
            };
            if let Some(lookup) = proxy.by_cluster.get_mut(name)
                && let Some(resolution) =
                    lookup.evaluate(evidence, answered >= Some(lookup.revision), now)
            {
                changed |= lookup.resolution != resolution;
                lookup.resolution = resolution;
                lookup.updated_at = now;
            }
        }
        changed
    }

    /// Returns the hostname of each address by cluster, or `None` if the proxy sends no valid page.
    async fn fetch(
        &self,
        id: &ProxyId,
        lookups: &[NamedLookup],
    ) -> Option<BTreeMap<String, Vec<String>>> {
        let patterns: Vec<String> = lookups
            .iter()
            .map(|(name, _)| name.replace(|c: char| !c.is_ascii_alphanumeric(), "."))
            .collect();
        let request = AdminRequest {
            page: AdminPage::Clusters.into(),
            json: true,
            filter: format!("^({})$", patterns.join("|")),
            ..AdminRequest::default()
        };
        let page = self.admin_streams.fetch(id, request).await?.ok()?;
        let parsed = blocking_pool::run(page.len(), move || {
            serde_json::from_slice::<ClustersPage>(&page)
        });
        let clusters = parsed
            .await
            .ok()?
            .ok()?
            .cluster_statuses
            .into_iter()
            .map(|cluster| {
                let hosts = cluster.host_statuses.into_iter().map(|host| host.hostname);
                (cluster.name, hosts.collect::<Vec<_>>())
            });
        Some(clusters.collect())
    }
}

/// A lookup and the name of its cluster.
type NamedLookup = (Arc<str>, Lookup);

/// The relevant part of the `/clusters` JSON response.
#[derive(Deserialize)]
struct ClustersPage {
    #[serde(default)]
    cluster_statuses: Vec<ClusterStatus>,
}

#[derive(Deserialize)]
struct ClusterStatus {
    name: String,
    #[serde(default)]
    host_statuses: Vec<HostStatus>,
}

#[derive(Deserialize)]
struct HostStatus {
    #[serde(default)]
    hostname: String,
}
