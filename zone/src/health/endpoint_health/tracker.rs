//! Tracks endpoint health per connected proxy. Work and memory are proportional to the endpoints
//! that receive traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use torii_gateway_api::edge::BackendTraffic;
use torii_index::ProxyId;
use torii_ir::name::{PROBE_PREFIX, service_of_cluster};
use torii_render::XdsSnapshot;
use torii_resource::gateway_api::BackendTLSPolicy;
use torii_resource::kinds::{ExternalService, Mesh, Secret};
use torii_resource::{JsonKind as _, Kind as _, ResourceKey, registry};
use torii_status_proto::traffic::v1::{EndpointLoad, LoadReport, LookupState, ProxyState};

use super::dns::{DnsFindings, NamedClusters};
use super::endpoint::{EndpointHealth, LastChanges, UnhealthyReason};

/// Maximum number of endpoints tracked per proxy.
const MAX_ENDPOINTS_PER_PROXY: usize = 10_000;
/// Maximum number of hostnames and of rejected certificates per proxy, and the length of each.
const MAX_HOSTNAMES: usize = 50_000;
const MAX_CERTIFICATES: usize = 100;
const MAX_NAME_BYTES: usize = 260;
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
    /// The clusters in which it fails, if only their health checks show that. Empty for all clusters.
    pub(crate) clusters: BTreeSet<String>,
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
    named_clusters: BTreeMap<ProxyId, NamedClusters>,
    /// When the findings about lookups change without a report.
    lookups_due: Option<Instant>,
}

/// State reported on a proxy's newest stream.
#[derive(Debug, Default)]
struct ProxyEndpoints {
    stream_id: u64,
    endpoints: BTreeMap<EndpointKey, EndpointHealth>,
    unhealthy: BTreeMap<EndpointKey, (UnhealthyReason, Option<SocketAddr>)>,
    /// For each endpoint that fails only health checks, the clusters that have them. Each rule can have its own check.
    failed_checks: BTreeMap<EndpointKey, BTreeSet<String>>,
    /// When the previous report arrived.
    reported_at: Timestamp,
    changes: LastChanges,
    lookups: BTreeMap<String, LookupState>,
    rejected_certificates: Vec<String>,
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

    /// Records the hostnames of a snapshot before it is published. `previous` is `None` for a proxy that has
    /// just connected.
    pub(crate) fn track_hostnames(
        &self,
        id: &ProxyId,
        previous: Option<&XdsSnapshot>,
        snapshot: &XdsSnapshot,
        reports_lookups: bool,
    ) {
        let mut state = self.lock();
        state.named_clusters.entry(id.clone()).or_default().track(
            previous,
            snapshot,
            reports_lookups,
        );
    }

    /// Returns the lookups of the connected proxies that are not known to succeed.
    pub(crate) fn lookups(&self, is_connected: impl Fn(&ProxyId) -> bool) -> DnsFindings {
        let state = &mut *self.lock();
        state.named_clusters.retain(|id, _| is_connected(id));
        let mut findings = DnsFindings::default();
        let mut deadlines = BTreeSet::new();
        for (id, clusters) in &state.named_clusters {
            let reported = |hostname: &str| state.proxies.get(id)?.lookups.get(hostname).copied();
            deadlines.extend(findings.add(id, clusters, reported, Instant::now()));
        }
        state.lookups_due = deadlines.pop_first();
        findings
    }

    /// Returns whether the last result of [`Self::lookups`] is out of date, because a lookup is overdue.
    pub(crate) fn has_overdue_lookup(&self) -> bool {
        self.lock()
            .lookups_due
            .is_some_and(|due| due <= Instant::now())
    }

    /// Returns the names of the on-demand certificates that a proxy says its Envoy rejects.
    pub(crate) fn rejected_certificates(&self, id: &ProxyId) -> Vec<String> {
        let state = self.lock();
        state
            .proxies
            .get(id)
            .map(|reported| reported.rejected_certificates.clone())
            .unwrap_or_default()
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
        // These kinds belong to no mesh.
        let mut has_backend_policy = false;
        for key in changed {
            let kind = key.kind.as_str();
            has_backend_policy |=
                kind == BackendTLSPolicy::DESCRIPTOR.name || kind == BackendTraffic::KIND;
            let is_policy = || registry::by_name(kind).is_some_and(|kind| kind.policy.is_some());
            if kind == Mesh::DESCRIPTOR.name {
                meshes.insert(&key.name, true);
            } else if kind == ExternalService::DESCRIPTOR.name {
                meshes.insert(&key.mesh, true);
            } else if kind == Secret::DESCRIPTOR.name || is_policy() {
                meshes.entry(&key.mesh).or_default();
            }
        }
        if meshes.is_empty() && !has_backend_policy {
            return;
        }
        let applied = now.checked_add(PROPAGATION_TIME).ok();
        for (id, reported) in &mut self.lock().proxies {
            let connections = if has_backend_policy {
                Some(&true)
            } else if id.is_zone_proxy() {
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
        let mut all = Vec::new();
        for (proxy, reported) in &state.proxies {
            for (key, (reason, successor)) in &reported.unhealthy {
                let clusters = reported.failed_checks.get(key).cloned().unwrap_or_default();
                all.push(UnhealthyEndpoint {
                    proxy: proxy.clone(),
                    key: key.clone(),
                    reason: *reason,
                    successor: *successor,
                    clusters,
                });
            }
        }
        all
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
    /// Returns whether any stream of the proxy is tracked.
    pub(crate) fn is_tracked(&self) -> bool {
        self.tracker.is_reporting(&self.id)
    }

    /// Records what has changed in the proxy. Returns whether status may have changed.
    pub(crate) fn record(&self, change: ProxyState, now: Timestamp) -> bool {
        let mut is_changed = change.load.is_some_and(|load| self.report(&load, now));
        let mut state = self.tracker.lock();
        let reported = state.proxies.get_mut(&self.id);
        let Some(reported) = reported.filter(|reported| reported.stream_id == self.stream_id)
        else {
            return false;
        };
        for (hostname, lookup) in change.lookups {
            is_changed = true;
            reported.lookups.remove(&hostname);
            if let Ok(lookup) = LookupState::try_from(lookup)
                && lookup != LookupState::Unused
                && hostname.len() <= MAX_NAME_BYTES
                && reported.lookups.len() < MAX_HOSTNAMES
            {
                reported.lookups.insert(hostname, lookup);
            }
        }
        if let Some(mut rejected) = change.rejected_certificates {
            rejected.names.retain(|name| name.len() <= MAX_NAME_BYTES);
            rejected.names.truncate(MAX_CERTIFICATES);
            is_changed |= reported.rejected_certificates != rejected.names;
            reported.rejected_certificates = rejected.names;
        }
        is_changed
    }

    /// Records a load report. Returns whether the set of unhealthy endpoints changed.
    pub(super) fn report(&self, load: &LoadReport, now: Timestamp) -> bool {
        let mut state = self.tracker.lock();
        let reported = state.proxies.get_mut(&self.id);
        let Some(reported) = reported.filter(|reported| reported.stream_id == self.stream_id)
        else {
            return false;
        };
        // Envoy lists all of its clusters, but only the endpoints that had activity.
        let services: BTreeSet<&str> = load
            .clusters
            .keys()
            .map(|cluster| service_of_cluster(cluster))
            .collect();
        reported.endpoints.retain(|key, endpoint| {
            let recent = endpoint
                .last_activity()
                .is_some_and(|at| now.duration_since(at) < IDLE_TTL);
            services.contains(&*key.service) && (recent || endpoint.unhealthy_reason().is_some())
        });
        let mut all: BTreeMap<EndpointKey, EndpointLoad> = BTreeMap::new();
        let mut failed_checks: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (name, cluster) in &load.clusters {
            // The probe cluster of a rule with one backend checks that backend's endpoints.
            let name = name.trim_start_matches(PROBE_PREFIX);
            for (address, counts) in &cluster.endpoints {
                let Ok(address) = address.parse() else {
                    continue;
                };
                let key = EndpointKey {
                    service: service_of_cluster(name).to_owned(),
                    address,
                };
                if counts.failed_health_check && failed_checks.len() < MAX_ENDPOINTS_PER_PROXY {
                    let clusters = failed_checks.entry(key.clone()).or_default();
                    clusters.insert(name.to_owned());
                }
                all.entry(key).or_default().add(*counts);
            }
        }
        let start = std::mem::replace(&mut reported.reported_at, now);
        // An endpoint that is not listed had no activity.
        for (key, endpoint) in &mut reported.endpoints {
            if !all.contains_key(key) {
                endpoint.record(EndpointLoad::default(), start, now);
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
        // Failed connections concern all clusters.
        failed_checks.retain(|key, _| {
            let endpoint = reported.endpoints.get(key);
            let reason = endpoint.and_then(EndpointHealth::unhealthy_reason);
            reason.is_some_and(UnhealthyReason::fails_checks)
        });
        let has_other_checks = failed_checks != reported.failed_checks;
        reported.failed_checks = failed_checks;
        reported.update_unhealthy(now) || has_other_checks
    }

    /// Discards the stream's state. Returns whether status may have changed.
    pub(crate) fn close(&self) -> bool {
        let mut state = self.tracker.lock();
        let reported = state.proxies.get(&self.id);
        let newest = reported.is_some_and(|reported| reported.stream_id == self.stream_id);
        let reported = newest.then(|| state.proxies.remove(&self.id)).flatten();
        reported.is_some_and(|reported| {
            !reported.unhealthy.is_empty()
                || !reported.lookups.is_empty()
                || !reported.rejected_certificates.is_empty()
        })
    }
}

impl Drop for ReportObserver {
    fn drop(&mut self) {
        self.close();
    }
}
