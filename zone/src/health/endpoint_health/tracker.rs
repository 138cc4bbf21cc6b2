//! Reports of every connected Envoy about the endpoints that it sends to. Work and memory follow what they send to.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use torii_ads::ExtraEndpointStats;
use torii_mesh::ProxyId;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterStats, UpstreamEndpointStats};
use torii_render::service_of_cluster;

use super::endpoint::{Counts, EndpointHealth, UnhealthyReason};

/// Endpoints of one proxy that are remembered.
const MOST: usize = 10_000;
/// Time after which an endpoint that nobody asks is forgotten, unless it is dead.
const SILENCE: SignedDuration = SignedDuration::from_hours(1);
/// Interval of an Envoy's reports when it is the only one.
const INTERVAL: Duration = Duration::from_secs(10);
/// Addition to the interval for each other Envoy: Envoy 1.40 puts 61 kB into every report, whatever it has to tell.
const EACH: Duration = Duration::from_millis(50);

/// An endpoint as an Envoy knows it, in whichever of its clusters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndpointKey {
    /// The service that is asked for there: behind a ZoneIngress one may be dead while others are not.
    pub(crate) service: String,
    /// Address of the endpoint.
    pub(crate) address: SocketAddr,
}

/// An endpoint that takes no connections of a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnhealthyEndpoint {
    pub(crate) proxy: ProxyId,
    pub(crate) place: EndpointKey,
    pub(crate) death: UnhealthyReason,
}

/// Whether backends answer. Cheap to clone: all clones share what is known.
#[derive(Clone, Debug, Default)]
pub(crate) struct EndpointHealthTracker(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Number of streams that there ever were.
    streams: u64,
    proxies: BTreeMap<ProxyId, Told>,
}

/// Reports of the newest stream of a proxy.
#[derive(Debug, Default)]
struct Told {
    stream: u64,
    endpoints: BTreeMap<EndpointKey, EndpointHealth>,
    /// Dead endpoints, and why.
    dead: BTreeMap<EndpointKey, UnhealthyReason>,
}

/// Takes the reports of one stream. What it told is forgotten with it.
#[derive(Debug)]
pub(crate) struct ReportObserver {
    backends: EndpointHealthTracker,
    id: ProxyId,
    stream: u64,
}

impl EndpointHealthTracker {
    /// An Envoy begins to tell; of several streams of one proxy the newest counts.
    pub(crate) fn open(&self, id: &ProxyId) -> ReportObserver {
        let mut state = self.lock();
        state.streams += 1;
        let stream = state.streams;
        let told = Told {
            stream,
            ..Told::default()
        };
        state.proxies.insert(id.clone(), told);
        ReportObserver {
            backends: self.clone(),
            id: id.clone(),
            stream,
        }
    }

    /// Interval at which an Envoy that begins now is to report.
    pub(crate) fn interval(&self) -> Duration {
        let others = self.lock().proxies.len().saturating_sub(1);
        INTERVAL + EACH * u32::try_from(others).unwrap_or(u32::MAX)
    }

    /// All endpoints that are dead for anybody.
    pub(crate) fn dead(&self) -> Vec<UnhealthyEndpoint> {
        let state = self.lock();
        let all = state.proxies.iter().flat_map(|(proxy, told)| {
            told.dead.iter().map(|(place, death)| UnhealthyEndpoint {
                proxy: proxy.clone(),
                place: place.clone(),
                death: *death,
            })
        });
        all.collect()
    }

    /// Forgets what is no endpoint any more.
    pub(crate) fn forget(&self, gone: &UnhealthyEndpoint) {
        if let Some(told) = self.lock().proxies.get_mut(&gone.proxy) {
            told.endpoints.remove(&gone.place);
            told.dead.remove(&gone.place);
        }
    }

    /// Health of a service's endpoints as a proxy has told it, by address.
    pub(crate) fn of_service(
        &self,
        id: &ProxyId,
        service: &str,
    ) -> BTreeMap<SocketAddr, EndpointHealth> {
        let state = self.lock();
        let told = state.proxies.get(id).into_iter();
        let endpoints = told.flat_map(|told| &told.endpoints);
        endpoints
            .filter(|(place, _)| place.service == service)
            .map(|(place, endpoint)| (place.address, endpoint.clone()))
            .collect()
    }

    /// Whether a proxy tells anything.
    pub(crate) fn hears(&self, id: &ProxyId) -> bool {
        self.lock().proxies.contains_key(id)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReportObserver {
    /// Takes a report in; whether others are dead now.
    pub(crate) fn report(&self, clusters: &[ClusterStats], now: Timestamp) -> bool {
        let mut state = self.backends.lock();
        let told = state.proxies.get_mut(&self.id);
        let Some(told) = told.filter(|told| told.stream == self.stream) else {
            return false;
        };
        // Envoy names every cluster that it has, and of their endpoints those that there is anything to tell of.
        let there = clusters.iter();
        let there: BTreeSet<&str> = there
            .map(|one| service_of_cluster(&one.cluster_name))
            .collect();
        told.endpoints.retain(|place, endpoint| {
            let heard = endpoint.heard();
            let heard = heard.is_some_and(|at| now.duration_since(at) < SILENCE);
            there.contains(&*place.service) && (heard || endpoint.dead().is_some())
        });
        let mut all: BTreeMap<EndpointKey, Counts> = BTreeMap::new();
        for (place, counts) in clusters.iter().flat_map(counted) {
            all.entry(place).or_default().add(counts);
        }
        // Envoy says nothing of those of which there is nothing to tell.
        for (place, endpoint) in &mut told.endpoints {
            if !all.contains_key(place) {
                endpoint.count(Counts::default(), now);
            }
        }
        for (place, counts) in all {
            if told.endpoints.len() < MOST || told.endpoints.contains_key(&place) {
                told.endpoints.entry(place).or_default().count(counts, now);
            }
        }
        let dead = told.endpoints.iter();
        let dead = dead.filter_map(|(place, one)| Some((place.clone(), one.dead()?)));
        let dead: BTreeMap<_, _> = dead.collect();
        let changed = dead != told.dead;
        told.dead = dead;
        changed
    }

    /// The stream ends; whether anybody was dead for it.
    pub(crate) fn close(&self) -> bool {
        let mut state = self.backends.lock();
        let told = state.proxies.get(&self.id);
        let newest = told.is_some_and(|told| told.stream == self.stream);
        let told = newest.then(|| state.proxies.remove(&self.id)).flatten();
        told.is_some_and(|told| !told.dead.is_empty())
    }
}

impl Drop for ReportObserver {
    fn drop(&mut self) {
        self.close();
    }
}

/// Counts that a report has for the endpoints of a cluster.
fn counted(cluster: &ClusterStats) -> impl Iterator<Item = (EndpointKey, Counts)> {
    let localities = cluster.upstream_locality_stats.iter();
    let endpoints = localities.flat_map(|locality| &locality.upstream_endpoint_stats);
    endpoints.filter_map(|endpoint| {
        let place = EndpointKey {
            service: service_of_cluster(&cluster.cluster_name).to_owned(),
            address: address(endpoint)?,
        };
        let counts = Counts {
            answered: endpoint.total_successful_requests,
            failed: endpoint.total_error_requests,
            sent: endpoint.total_issued_requests,
            open: endpoint.total_requests_in_progress,
            unreported: ExtraEndpointStats::of(endpoint),
        };
        Some((place, counts))
    })
}

/// None: a socket file, as of access logs.
fn address(endpoint: &UpstreamEndpointStats) -> Option<SocketAddr> {
    let Some(Address::SocketAddress(at)) = endpoint.address.as_ref()?.address.as_ref() else {
        return None;
    };
    let Some(PortSpecifier::PortValue(port)) = at.port_specifier else {
        return None;
    };
    let port = u16::try_from(port).ok()?;
    Some(SocketAddr::new(at.address.parse().ok()?, port))
}
