//! Endpoints that Envoy does not reach, and does not report: connections of TCP that fail, and health checks (docs/decisions/023).
//!
//! Its admin interface knows. It is asked when a load report passes by, so as often as the zone wants to hear: first which
//! clusters had failures at all, then everything about those.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use prost::Message as _;
use serde::Deserialize;
use tokio::time::Instant;
use torii_ads::{ExtraEndpointStats, supplement};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;
use torii_render::service_of_cluster;

use super::Admin;

/// Question for the clusters that had failures. Envoy walks through all of its statistics for it, 20 µs for each cluster.
const COUNTERS: &str =
    "/stats?type=Counters&usedonly&filter=(upstream_cx_connect_fail|health_check.failure)$";
/// Envoy answers on the thread that takes its configuration: it has the rest of the time for that, 20 times as long.
const REST: u32 = 20;
const LONGEST_REST: Duration = Duration::from_secs(60);
/// Clusters that are asked for by name; of more than these, all are asked for.
const NAMED: usize = 50;

/// Failures that an Envoy knows and does not report.
#[derive(Debug)]
pub(crate) struct EndpointFailures {
    admin: Admin,
    known: FailureCounts,
    again: Instant,
}

impl EndpointFailures {
    /// Failures of an Envoy that has not been started yet: whatever it counts is news.
    pub(crate) fn of(admin: Admin) -> Self {
        Self {
            admin,
            known: FailureCounts::default(),
            again: Instant::now(),
        }
    }

    /// Returns the bytes to append to the load report that passes by.
    pub(crate) async fn supplement(&mut self, report: &[u8]) -> Vec<u8> {
        let started = Instant::now();
        if started >= self.again {
            if let Err(error) = self.ask(report).await {
                tracing::debug!(%error, "Envoy does not tell which endpoints it does not reach");
            }
            self.again = Instant::now() + (started.elapsed() * REST).min(LONGEST_REST);
        }
        self.known.supplement()
    }

    async fn ask(&mut self, report: &[u8]) -> io::Result<()> {
        let counters = counters(&self.admin.get(COUNTERS).await?);
        if let Some(filter) = self.known.news(&counters) {
            let page = format!("/clusters?format=json{filter}");
            let page = self.admin.get(&page).await?;
            self.known
                .read(&serde_json::from_str(&page)?, &reported(report));
        }
        self.known.keep(counters);
        Ok(())
    }
}

/// Clusters that a load report names: all but those that are new since the report before it.
fn reported(report: &[u8]) -> BTreeSet<String> {
    let report = LoadStatsRequest::decode(report).unwrap_or_default();
    let clusters = report.cluster_stats.into_iter();
    clusters.map(|cluster| cluster.cluster_name).collect()
}

/// Failures that each cluster has counted, by its name in statistics.
fn counters(statistics: &str) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    for line in statistics.lines() {
        let Some((name, count)) = line.split_once(": ") else {
            continue;
        };
        let cluster = name.strip_prefix("cluster.").and_then(|name| {
            let connections = name.strip_suffix(".upstream_cx_connect_fail");
            connections.or_else(|| name.strip_suffix(".health_check.failure"))
        });
        if let (Some(cluster), Ok(count)) = (cluster, count.trim().parse::<u64>()) {
            *all.entry(pattern(cluster)).or_default() += count;
        }
    }
    all
}

/// A regular expression for the clusters with this name: what is no letter or digit may be another character in statistics.
fn pattern(name: &str) -> String {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || c == '-' {
            c
        } else {
            '.'
        }
    };
    name.chars().map(plain).collect()
}

/// Failures that Envoy has told, and those of them that the zone has not heard. PURE.
#[derive(Debug, Default)]
struct FailureCounts {
    /// By the pattern of the cluster's name.
    counters: BTreeMap<String, u64>,
    /// Connections to each endpoint of a cluster that have failed since Envoy's start.
    failed: BTreeMap<String, BTreeMap<SocketAddr, u64>>,
    /// Failures for the next report.
    unreported: BTreeMap<(String, SocketAddr), ExtraEndpointStats>,
}

impl FailureCounts {
    /// Returns the filter that asks for the clusters of which there is news, empty for all clusters; `None`: there is no news.
    fn news(&self, counters: &BTreeMap<String, u64>) -> Option<String> {
        let changed = counters
            .iter()
            .filter(|(cluster, count)| self.counters.get(*cluster) != Some(count));
        let changed = changed.map(|(cluster, _)| cluster.clone());
        // Nothing counts the end of a failure.
        let held_back = self.unreported.iter().filter(|(_, told)| told.held_back);
        let held_back = held_back.map(|((cluster, _), _)| pattern(service_of_cluster(cluster)));
        let names: BTreeSet<String> = changed.chain(held_back).collect();
        if names.is_empty() {
            return None;
        }
        let names: Vec<_> = names.into_iter().collect();
        let few = names.len() <= NAMED;
        let filter = || format!("&filter=^({})(-[0-9a-f]{{16}})?$", names.join("|"));
        Some(few.then(filter).unwrap_or_default())
    }

    fn read(&mut self, page: &ClustersPage, reported: &BTreeSet<String>) {
        self.unreported.retain(|_, told| {
            told.held_back = false;
            told.failed > 0
        });
        for cluster in &page.cluster_statuses {
            let mut failed = BTreeMap::new();
            let known = self.failed.remove(&cluster.name).unwrap_or_default();
            for host in &cluster.host_statuses {
                let Some(address) = host.address.socket() else {
                    continue;
                };
                let count = host.count("cx_connect_fail");
                // An endpoint that was away and is back begins anew.
                let before = known.get(&address).filter(|before| **before <= count);
                let more = count - before.copied().unwrap_or_default();
                // Envoy never reports what a cluster has counted before its first report. Told alone, the failures of that time
                // would make an endpoint dead that has answered after them.
                let one_sided = !reported.contains(&cluster.name) && host.count("rq_total") > 0;
                let news = ExtraEndpointStats {
                    failed: if one_sided { 0 } else { more },
                    held_back: host.health_status.is_held_back(),
                };
                if count > 0 {
                    failed.insert(address, count);
                }
                if news != ExtraEndpointStats::default() {
                    let place = (cluster.name.clone(), address);
                    let told = self.unreported.entry(place).or_default();
                    told.failed += news.failed;
                    told.held_back = news.held_back;
                }
            }
            if !failed.is_empty() {
                self.failed.insert(cluster.name.clone(), failed);
            }
        }
    }

    /// Everything about these numbers is known. A cluster without any is gone.
    fn keep(&mut self, counters: BTreeMap<String, u64>) {
        let has = |name: &str| counters.contains_key(&pattern(name));
        let there = |cluster: &str| has(cluster) || has(service_of_cluster(cluster));
        self.failed.retain(|cluster, _| there(cluster));
        self.counters = counters;
    }

    /// Encodes what the zone is to hear: failed connections once, and who is held back each time.
    fn supplement(&mut self) -> Vec<u8> {
        let all = self.unreported.iter();
        let bytes = supplement(all.map(|((cluster, address), told)| (&**cluster, *address, *told)));
        self.unreported.retain(|_, told| {
            told.failed = 0;
            told.held_back
        });
        bytes
    }
}

/// `/clusters` as JSON: what is needed of it.
#[derive(Debug, Deserialize)]
struct ClustersPage {
    #[serde(default)]
    cluster_statuses: Vec<ClusterStatus>,
}

#[derive(Debug, Deserialize)]
struct ClusterStatus {
    name: String,
    #[serde(default)]
    host_statuses: Vec<HostStatus>,
}

#[derive(Debug, Deserialize)]
struct HostStatus {
    address: HostAddress,
    #[serde(default)]
    stats: Vec<HostCounter>,
    #[serde(default)]
    health_status: HostHealth,
}

#[derive(Debug, Deserialize)]
struct HostAddress {
    /// None: a socket file.
    socket_address: Option<HostSocket>,
}

#[derive(Debug, Deserialize)]
struct HostSocket {
    address: IpAddr,
    port_value: u16,
}

#[derive(Debug, Deserialize)]
struct HostCounter {
    name: String,
    /// Left out when it is 0.
    #[serde(default)]
    value: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct HostHealth {
    failed_active_health_check: bool,
    /// Set until the first check is done.
    pending_active_hc: bool,
}

impl HostStatus {
    fn count(&self, name: &str) -> u64 {
        let counter = self.stats.iter().find(|one| one.name == name);
        counter.and_then(|one| one.value.parse().ok()).unwrap_or(0)
    }
}

impl HostAddress {
    fn socket(&self) -> Option<SocketAddr> {
        let at = self.socket_address.as_ref()?;
        Some(SocketAddr::new(at.address, at.port_value))
    }
}

impl HostHealth {
    fn is_held_back(&self) -> bool {
        self.failed_active_health_check && !self.pending_active_hc
    }
}

#[cfg(test)]
mod tests;
