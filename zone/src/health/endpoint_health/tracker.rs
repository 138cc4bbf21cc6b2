//! Tracks endpoint health per connected proxy. Work and memory are proportional to the endpoints
//! that receive traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use torii_api_types::lrs_extension::ExtraEndpointStats;
use torii_index::ProxyId;
use torii_ir::name::{PROBE_PREFIX, service_of_cluster};
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterStats, UpstreamEndpointStats};
use torii_resource::kinds::{ExternalService, Mesh, Secret};
use torii_resource::{Kind as _, ResourceKey, registry};

use super::dns::DnsTracker;
use super::endpoint::{Counts, EndpointHealth, LastChanges, UnhealthyReason};

/// Maximum number of endpoints tracked per proxy.
const MAX_ENDPOINTS_PER_PROXY: usize = 10_000;
/// Idle time after which an endpoint is dropped, unless it is unhealthy.
const IDLE_TTL: SignedDuration = SignedDuration::from_hours(1);
/// The reporting interval doubles with this many Envoys, because every report of Envoy 1.40 is at
/// least 61 kB.
const PROXIES_PER_INTERVAL: u32 = 200;
/// Time that a change is assumed to need until Envoy applies it.
const PROPAGATION_TIME: SignedDuration = SignedDuration::from_secs(1);

/// Identifies an endpoint across all clusters of one Envoy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndpointKey {
    /// The destination service. Behind a ZoneIngress, one service can be unhealthy while others at
    /// the same address are not.
    pub(crate) service: String,
    pub(crate) address: SocketAddr,
}

/// An endpoint to which a proxy's connections or requests fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnhealthyEndpoint {
    pub(crate) proxy: ProxyId,
    pub(crate) key: EndpointKey,
    pub(crate) reason: UnhealthyReason,
    /// A healthy address with the same service and port that has had traffic more recently.
    pub(crate) successor: Option<SocketAddr>,
}

/// Endpoint health as reported by all proxies. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct EndpointHealthTracker(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Reporting interval when a single Envoy is connected.
    base_interval: Duration,
    /// ID of the most recently opened stream.
    last_stream_id: u64,
    proxies: BTreeMap<ProxyId, ProxyEndpoints>,
    dns: DnsTracker,
}

/// State reported on a proxy's newest stream.
#[derive(Debug, Default)]
struct ProxyEndpoints {
    stream_id: u64,
    endpoints: BTreeMap<EndpointKey, EndpointHealth>,
    unhealthy: BTreeMap<EndpointKey, (UnhealthyReason, Option<SocketAddr>)>,
    /// When the previous report arrived.
    reported_at: Timestamp,
    changes: LastChanges,
}

impl ProxyEndpoints {
    /// Recomputes `unhealthy`, and returns whether it changed.
    fn update_unhealthy(&mut self, now: Timestamp) -> bool {
        let mut latest = BTreeMap::new();
        for (key, endpoint) in &self.endpoints {
            if endpoint.is_reachable() == Some(true) && endpoint.unhealthy_reason().is_none() {
                let used = (endpoint.last_activity(), key.address);
                let entry = latest
                    .entry((key.service.as_str(), key.address.port()))
                    .or_insert(used);
                *entry = used.max(*entry);
            }
        }
        let unhealthy: BTreeMap<_, _> = self
            .endpoints
            .iter()
            .filter_map(|(key, endpoint)| {
                let reason = endpoint.current_reason(self.changes, now)?;
                let successor = latest
                    .get(&(key.service.as_str(), key.address.port()))
                    .filter(|(at, _)| *at > endpoint.last_activity())
                    .map(|(_, address)| *address);
                Some((key.clone(), (reason, successor)))
            })
            .collect();
        let changed = unhealthy != self.unhealthy;
        self.unhealthy = unhealthy;
        changed
    }
}

/// Records the reports of one stream. Dropping it discards them.
#[derive(Debug)]
pub(crate) struct ReportObserver {
    tracker: EndpointHealthTracker,
    id: ProxyId,
    stream_id: u64,
}

impl EndpointHealthTracker {
    /// Creates a tracker that asks a single Envoy to report every `base_interval`.
    pub(crate) fn new(base_interval: Duration) -> Self {
        Self(Arc::new(Mutex::new(State {
            base_interval,
            ..State::default()
        })))
    }

    /// Returns the state of the hostnames that proxies resolve.
    pub(crate) fn dns(&self) -> DnsTracker {
        self.lock().dns.clone()
    }

    /// Marks failures as outdated if one of the `changed` resources may have repaired them. They
    /// count again once they recur.
    pub(crate) fn record_changes<'a>(
        &self,
        changed: impl Iterator<Item = &'a ResourceKey>,
        now: Timestamp,
    ) {
        // Whether connections are affected too, by mesh.
        let mut meshes: BTreeMap<&str, bool> = BTreeMap::new();
        for key in changed {
            let kind = key.kind.as_str();
            let is_policy = || registry::by_name(kind).is_some_and(|kind| kind.policy.is_some());
            if kind == Mesh::DESCRIPTOR.name {
                meshes.insert(&key.name, true);
            } else if kind == ExternalService::DESCRIPTOR.name {
                meshes.insert(&key.mesh, true);
            } else if kind == Secret::DESCRIPTOR.name || is_policy() {
                meshes.entry(&key.mesh).or_default();
            }
        }
        if meshes.is_empty() {
            return;
        }
        let applied = now.checked_add(PROPAGATION_TIME).ok();
        for (id, reported) in &mut self.lock().proxies {
            let connections = if id.is_zone_proxy() {
                meshes.values().max()
            } else {
                meshes.get(&*id.mesh)
            };
            let Some(connections) = connections else {
                continue;
            };
            reported.changes.request = applied;
            if *connections {
                reported.changes.connection = applied;
            }
            if !reported.unhealthy.is_empty() {
                reported.update_unhealthy(now);
            }
        }
    }

    /// Starts tracking a stream. It replaces any earlier stream of the same proxy.
    pub(crate) fn open(&self, id: &ProxyId) -> ReportObserver {
        let mut state = self.lock();
        state.last_stream_id += 1;
        let stream_id = state.last_stream_id;
        let reported = ProxyEndpoints {
            stream_id,
            ..ProxyEndpoints::default()
        };
        state.proxies.insert(id.clone(), reported);
        ReportObserver {
            tracker: self.clone(),
            id: id.clone(),
            stream_id,
        }
    }

    /// Returns the reporting interval for a newly connected Envoy.
    pub(crate) fn interval(&self) -> Duration {
        let state = self.lock();
        let others = u32::try_from(state.proxies.len().saturating_sub(1)).unwrap_or(u32::MAX);
        let added = (state.base_interval / PROXIES_PER_INTERVAL).saturating_mul(others);
        state.base_interval.saturating_add(added)
    }

    /// Returns all endpoints that any proxy reports as unhealthy.
    pub(crate) fn unhealthy(&self) -> Vec<UnhealthyEndpoint> {
        let state = self.lock();
        let all = state.proxies.iter().flat_map(|(proxy, reported)| {
            reported
                .unhealthy
                .iter()
                .map(|(key, (reason, successor))| UnhealthyEndpoint {
                    proxy: proxy.clone(),
                    key: key.clone(),
                    reason: *reason,
                    successor: *successor,
                })
        });
        all.collect()
    }

    /// Drops an endpoint that no longer exists.
    pub(crate) fn remove(&self, endpoint: &UnhealthyEndpoint) {
        if let Some(reported) = self.lock().proxies.get_mut(&endpoint.proxy) {
            reported.endpoints.remove(&endpoint.key);
            reported.unhealthy.remove(&endpoint.key);
        }
    }

    /// Returns the health of a service's endpoints as reported by one proxy.
    pub(crate) fn for_service(
        &self,
        id: &ProxyId,
        service: &str,
    ) -> BTreeMap<SocketAddr, EndpointHealth> {
        let state = self.lock();
        let reported = state.proxies.get(id).into_iter();
        let endpoints = reported.flat_map(|reported| &reported.endpoints);
        endpoints
            .filter(|(key, _)| key.service == service)
            .map(|(key, endpoint)| (key.address, endpoint.clone()))
            .collect()
    }

    /// Returns whether a proxy has an open load reporting stream.
    pub(crate) fn is_reporting(&self, id: &ProxyId) -> bool {
        self.lock().proxies.contains_key(id)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReportObserver {
    /// Records a report. Returns whether the set of unhealthy endpoints changed.
    pub(crate) fn report(&self, clusters: &[ClusterStats], now: Timestamp) -> bool {
        let mut state = self.tracker.lock();
        let reported = state.proxies.get_mut(&self.id);
        let Some(reported) = reported.filter(|reported| reported.stream_id == self.stream_id)
        else {
            return false;
        };
        // Envoy lists all of its clusters, but only the endpoints that had activity.
        let services: BTreeSet<&str> = clusters
            .iter()
            .map(|cluster| service_of_cluster(&cluster.cluster_name))
            .collect();
        reported.endpoints.retain(|key, endpoint| {
            let recent = endpoint
                .last_activity()
                .is_some_and(|at| now.duration_since(at) < IDLE_TTL);
            services.contains(&*key.service) && (recent || endpoint.unhealthy_reason().is_some())
        });
        let mut all: BTreeMap<EndpointKey, Counts> = BTreeMap::new();
        for (key, counts) in clusters.iter().flat_map(endpoint_counts) {
            all.entry(key).or_default().add(counts);
        }
        let start = std::mem::replace(&mut reported.reported_at, now);
        // An endpoint that is not listed had no activity.
        for (key, endpoint) in &mut reported.endpoints {
            if !all.contains_key(key) {
                endpoint.record(Counts::default(), start, now);
            }
        }
        for (key, counts) in all {
            if reported.endpoints.len() < MAX_ENDPOINTS_PER_PROXY
                || reported.endpoints.contains_key(&key)
            {
                reported
                    .endpoints
                    .entry(key)
                    .or_default()
                    .record(counts, start, now);
            }
        }
        reported.update_unhealthy(now)
    }

    /// Discards the stream's state. Returns whether it had any unhealthy endpoints.
    pub(crate) fn close(&self) -> bool {
        let mut state = self.tracker.lock();
        let reported = state.proxies.get(&self.id);
        let newest = reported.is_some_and(|reported| reported.stream_id == self.stream_id);
        let reported = newest.then(|| state.proxies.remove(&self.id)).flatten();
        reported.is_some_and(|reported| !reported.unhealthy.is_empty())
    }
}

impl Drop for ReportObserver {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns the counts of each endpoint in a cluster's report.
fn endpoint_counts(cluster: &ClusterStats) -> impl Iterator<Item = (EndpointKey, Counts)> {
    let endpoints = cluster
        .upstream_locality_stats
        .iter()
        .flat_map(|locality| &locality.upstream_endpoint_stats);
    endpoints.filter_map(|endpoint| {
        // The probe cluster of a rule with one backend checks that backend's endpoints.
        let name = cluster.cluster_name.trim_start_matches(PROBE_PREFIX);
        let key = EndpointKey {
            service: service_of_cluster(name).to_owned(),
            address: address(endpoint)?,
        };
        let counts = Counts {
            succeeded: endpoint.total_successful_requests,
            failed: endpoint.total_error_requests,
            sent: endpoint.total_issued_requests,
            in_flight: endpoint.total_requests_in_progress,
            extra: ExtraEndpointStats::from_report(endpoint),
        };
        Some((key, counts))
    })
}

/// Returns `None` for a Unix socket, such as the access log sink.
fn address(endpoint: &UpstreamEndpointStats) -> Option<SocketAddr> {
    let Some(Address::SocketAddress(socket)) = endpoint.address.as_ref()?.address.as_ref() else {
        return None;
    };
    let Some(PortSpecifier::PortValue(port)) = socket.port_specifier else {
        return None;
    };
    let port = u16::try_from(port).ok()?;
    Some(SocketAddr::new(socket.address.parse().ok()?, port))
}
