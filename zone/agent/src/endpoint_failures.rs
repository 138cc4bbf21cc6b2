//! Adds TCP connection failures and failed health checks to Envoy's load reports, which omit them
//! (decision 008).
//!
//! The data comes from the Envoy admin API, which is queried for each load report and so at the
//! zone's reporting interval. A first query finds the clusters with failures, and a second fetches
//! their endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::Instant;
use torii_ir::name::{PROBE_PREFIX, service_of_cluster};
use torii_status_proto::traffic::v1::{EndpointLoad, LoadReport};

use super::EnvoyAdmin;
use super::admin::Address;

/// Admin query for the clusters with failures. Envoy scans all statistics for it, which takes about
/// 20 µs per cluster.
const FAILURE_COUNTERS_PATH: &str = "/stats?type=Counters&usedonly&filter=(upstream_cx_connect_fail|upstream_cx_none_healthy|health_check.failure)$";
/// Counts the requests and connections that Envoy refused because no endpoint was usable.
const NONE_HEALTHY_SUFFIX: &str = ".upstream_cx_none_healthy";
const FAILED_CHECKS_SUFFIX: &str = ".health_check.failure";
/// Envoy serves admin requests on the thread that applies configuration, so wait this many times
/// the duration of a poll before the next one.
pub(crate) const POLL_DELAY_FACTOR: u32 = 20;
const MAX_POLL_DELAY: Duration = Duration::from_secs(60);
/// Maximum number of clusters to filter by name. Above this, all clusters are fetched.
const MAX_FILTERED_CLUSTERS: usize = 50;

/// Collects the endpoint failures that Envoy omits from its load reports.
#[derive(Debug)]
pub(crate) struct EndpointFailures {
    admin: EnvoyAdmin,
    counts: FailureCounts,
    next_poll: Instant,
}

impl EndpointFailures {
    /// Creates a collector for an Envoy that has not started yet, so all of its counters start at
    /// zero.
    pub(crate) fn new(admin: EnvoyAdmin) -> Self {
        Self {
            admin,
            counts: FailureCounts::default(),
            next_poll: Instant::now(),
        }
    }

    /// Adds the failures to a load report of Envoy.
    pub(crate) async fn supplement(&mut self, report: &mut LoadReport) {
        let started = Instant::now();
        if started >= self.next_poll {
            if let Err(error) = self.poll(report).await {
                tracing::debug!(%error, "failed to read endpoint failures from Envoy");
            }
            self.next_poll =
                Instant::now() + (started.elapsed() * POLL_DELAY_FACTOR).min(MAX_POLL_DELAY);
        }
        self.counts.supplement(report);
    }

    async fn poll(&mut self, report: &LoadReport) -> io::Result<()> {
        let statistics = self.admin.get(FAILURE_COUNTERS_PATH).await?;
        let counters = parse_counters(&statistics);
        self.counts.record_refusals(&statistics);
        self.counts.failed_checks = parse_counter(&statistics, FAILED_CHECKS_SUFFIX);
        if let Some(filter) = self.counts.changed_filter(&counters) {
            let page = format!("/clusters?format=json{filter}");
            let page = self.admin.get(&page).await?;
            // A load report omits the clusters that were created since the previous one.
            let reported = report.clusters.keys().cloned().collect();
            self.counts
                .record_clusters(&serde_json::from_str(&page)?, &reported);
        }
        self.counts.set_counters(counters);
        Ok(())
    }
}

/// Parses the failure count of each cluster, keyed by its name pattern.
fn parse_counters(statistics: &str) -> BTreeMap<String, u64> {
    let mut totals = BTreeMap::new();
    for line in statistics.lines() {
        let Some((name, count)) = line.split_once(": ") else {
            continue;
        };
        let cluster = name.strip_prefix("cluster.").and_then(|name| {
            let connections = name.strip_suffix(".upstream_cx_connect_fail");
            connections
                .or_else(|| name.strip_suffix(FAILED_CHECKS_SUFFIX))
                .or_else(|| name.strip_suffix(NONE_HEALTHY_SUFFIX))
        });
        if let (Some(cluster), Ok(count)) = (cluster, count.trim().parse::<u64>()) {
            *totals.entry(name_pattern(cluster)).or_default() += count;
        }
    }
    totals
}

/// Like [`parse_counters`], for only the counter with this suffix.
fn parse_counter(statistics: &str, suffix: &str) -> BTreeMap<String, u64> {
    let lines: String = statistics
        .split_inclusive('\n')
        .filter(|line| line.contains(suffix))
        .collect();
    parse_counters(&lines)
}

/// Returns a regex for a cluster name. Envoy may replace special characters in stat names, so these
/// match any character.
fn name_pattern(name: &str) -> String {
    let escape = |c: char| {
        if c.is_ascii_alphanumeric() || c == '-' {
            c
        } else {
            '.'
        }
    };
    name.chars().map(escape).collect()
}

/// The failure counts read from Envoy, and those not yet reported to the zone.
#[derive(Debug, Default)]
struct FailureCounts {
    /// Failure count per cluster name pattern.
    counters: BTreeMap<String, u64>,
    /// The part of `counters` that counts refused requests.
    refusals: BTreeMap<String, u64>,
    /// The part of `counters` that counts failed health checks.
    failed_checks: BTreeMap<String, u64>,
    /// The patterns whose `refusals` changed in the last poll.
    refusing: BTreeSet<String>,
    /// Failed connections per cluster and endpoint since Envoy started.
    failed: BTreeMap<String, BTreeMap<SocketAddr, u64>>,
    /// Failures to include in the next report.
    unreported: BTreeMap<(String, SocketAddr), EndpointLoad>,
}

impl FailureCounts {
    /// Returns the `/clusters` filter for the clusters that changed: an empty string for all
    /// clusters, or `None` if nothing changed.
    fn changed_filter(&self, counters: &BTreeMap<String, u64>) -> Option<String> {
        let changed = counters
            .iter()
            .filter(|(cluster, count)| self.counters.get(*cluster) != Some(count))
            .map(|(cluster, _)| cluster.clone());
        // No counter changes when a health check recovers, so always poll clusters with failing
        // checks.
        let unhealthy = self
            .unreported
            .iter()
            .filter(|(_, stats)| stats.failed_health_check)
            .map(|((cluster, _), _)| name_pattern(service_of_cluster(cluster)));
        let names: BTreeSet<String> = changed.chain(unhealthy).collect();
        if names.is_empty() {
            return None;
        }
        let names: Vec<_> = names.into_iter().collect();
        let use_filter = names.len() <= MAX_FILTERED_CLUSTERS;
        let filter = || format!("&filter=^({})(-[0-9a-f]{{16}})?$", names.join("|"));
        Some(use_filter.then(filter).unwrap_or_default())
    }

    fn record_refusals(&mut self, statistics: &str) {
        let refusals = parse_counter(statistics, NONE_HEALTHY_SUFFIX);
        let changed = refusals
            .iter()
            .filter(|(name, count)| self.refusals.get(*name) != Some(*count));
        self.refusing = changed.map(|(name, _)| name.clone()).collect();
        self.refusals = refusals;
    }

    fn record_clusters(&mut self, page: &ClustersPage, reported: &BTreeSet<String>) {
        self.unreported.retain(|_, stats| {
            stats.failed_health_check = false;
            stats.connect_failures > 0
        });
        for cluster in &page.cluster_statuses {
            // By default, Envoy uses ejected endpoints if it has no others.
            let is_refusing = [cluster.name.as_str(), service_of_cluster(&cluster.name)]
                .into_iter()
                .any(|name| self.refusing.contains(&name_pattern(name)));
            // The check of a probe cluster may lack the TLS handshake that requests need.
            let is_checked = !cluster.name.starts_with(PROBE_PREFIX)
                && [cluster.name.as_str(), service_of_cluster(&cluster.name)]
                    .into_iter()
                    .any(|name| self.failed_checks.contains_key(&name_pattern(name)));
            let mut failed = BTreeMap::new();
            let previous = self.failed.remove(&cluster.name).unwrap_or_default();
            let served = cluster.served_families();
            for host in &cluster.host_statuses {
                let Some(address) = host.address.socket() else {
                    continue;
                };
                let count = host.count("cx_connect_fail");
                // The counter restarts when an endpoint is removed and added again.
                let before = previous.get(&address).filter(|before| **before <= count);
                let new_failures = count - before.copied().unwrap_or_default();
                // Envoy never reports the requests made before a cluster's first load report.
                // Reporting only the failures from that period would mark an endpoint unhealthy
                // although it has responded since.
                let successes_unreported =
                    !reported.contains(&cluster.name) && host.count("rq_total") > 0;
                let delta = EndpointLoad {
                    connect_failures: if successes_unreported {
                        0
                    } else {
                        new_failures
                    },
                    failed_health_check: host.health_status.is_failing()
                        || is_refusing && host.health_status.failed_outlier_check,
                    passed_health_check: is_checked
                        && new_failures > 0
                        && !host.health_status.failed_active_health_check
                        && !host.health_status.failed_outlier_check,
                    ..EndpointLoad::default()
                };
                if count > 0 {
                    failed.insert(address, count);
                }
                // An application need not listen in both IP families of its name.
                let is_served =
                    |is_ipv6| served.contains(&(host.hostname.as_str(), address.port(), is_ipv6));
                let is_unused = !is_served(address.is_ipv6()) && is_served(!address.is_ipv6());
                if !is_unused && delta != EndpointLoad::default() {
                    let key = (cluster.name.clone(), address);
                    let stats = self.unreported.entry(key).or_default();
                    stats.connect_failures += delta.connect_failures;
                    stats.failed_health_check = delta.failed_health_check;
                    stats.passed_health_check = delta.passed_health_check;
                }
            }
            if !failed.is_empty() {
                self.failed.insert(cluster.name.clone(), failed);
            }
        }
    }

    /// Stores the processed counters and forgets clusters that no longer have any.
    fn set_counters(&mut self, counters: BTreeMap<String, u64>) {
        let has = |name: &str| counters.contains_key(&name_pattern(name));
        let exists = |cluster: &str| has(cluster) || has(service_of_cluster(cluster));
        self.failed.retain(|cluster, _| exists(cluster));
        self.counters = counters;
    }

    /// Adds what is unreported. Connection failures are reported once, and failing health checks
    /// every time.
    fn supplement(&mut self, report: &mut LoadReport) {
        for ((cluster, address), stats) in &self.unreported {
            report.add(cluster, *address, *stats);
        }
        self.unreported.retain(|_, stats| {
            stats.connect_failures = 0;
            stats.failed_health_check
        });
    }
}

/// The relevant part of the `/clusters` JSON response.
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
    address: Address,
    /// The name that Envoy has resolved to `address`, if any.
    #[serde(default)]
    hostname: String,
    #[serde(default)]
    stats: Vec<HostCounter>,
    #[serde(default)]
    health_status: HostHealth,
}

#[derive(Debug, Deserialize)]
struct HostCounter {
    name: String,
    /// Omitted when 0.
    #[serde(default)]
    value: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct HostHealth {
    failed_active_health_check: bool,
    failed_outlier_check: bool,
    /// Set until the first health check completes.
    pending_active_hc: bool,
}

impl ClusterStatus {
    /// Returns the hostname and port of each resolved endpoint that fails no health check, and whether
    /// its address is IPv6.
    fn served_families(&self) -> BTreeSet<(&str, u16, bool)> {
        let mut served = BTreeSet::new();
        for host in &self.host_statuses {
            if let Some(address) = host.address.socket()
                && !host.hostname.is_empty()
                && !host.health_status.failed_active_health_check
            {
                served.insert((host.hostname.as_str(), address.port(), address.is_ipv6()));
            }
        }
        served
    }
}

impl HostStatus {
    fn count(&self, name: &str) -> u64 {
        let counter = self.stats.iter().find(|stat| stat.name == name);
        counter
            .and_then(|stat| stat.value.parse().ok())
            .unwrap_or(0)
    }
}

impl HostHealth {
    fn is_failing(&self) -> bool {
        self.failed_active_health_check && !self.pending_active_hc
    }
}

#[cfg(test)]
mod tests;
