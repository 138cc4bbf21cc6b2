//! Keeps the counts of each proxy apart for the health gate of rollouts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_api_types::explain::host_and_port;
use torii_api_types::traffic::{add_counts, route_key};
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_status_proto::traffic::v1::{Counts, HostEvent, ProxyTrafficReport};

/// The counts of each proxy that has reported, by port.
pub(crate) type CountsByProxy = BTreeMap<ProxyId, BTreeMap<(u32, SeriesKey), Counts>>;

/// What was counted together. A request counts both for its route and for its host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SeriesKey {
    /// The route resource, and the name of Envoy's route. That name shifts when a rule is inserted.
    Route(ResourceKey, String),
    /// A lowercase name that a client has chosen.
    Host(HostEvent, String),
}

impl SeriesKey {
    /// Returns the route resource, whose kind is empty for requests without one.
    pub(crate) const fn route(&self) -> Option<&ResourceKey> {
        match self {
            Self::Route(route, _) => Some(route),
            Self::Host(..) => None,
        }
    }
}

/// Number of series of one proxy from which further hosts are dropped, and the longest name of a host.
const MAX_SERIES: usize = 20_000;
const MAX_HOST_BYTES: usize = 255;

/// Collects reports while a rollout runs. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProxyCollector(Arc<Mutex<Option<CountsByProxy>>>);

impl ProxyCollector {
    /// Returns what has arrived since the last call, and collects from now on.
    pub(crate) fn take(&self) -> CountsByProxy {
        self.lock()
            .replace(CountsByProxy::new())
            .unwrap_or_default()
    }

    /// Collects nothing until the next [`Self::take`].
    pub(crate) fn stop(&self) {
        *self.lock() = None;
    }

    pub(super) fn record(&self, proxy: &ProxyId, report: &ProxyTrafficReport) {
        let Some(all) = &mut *self.lock() else { return };
        let sums = all.entry(proxy.clone()).or_default();
        for series in &report.hosts {
            if let Some(counts) = &series.counts
                && let Ok(event) = HostEvent::try_from(series.event)
                && sums.len() < MAX_SERIES
                && series.host.len() <= MAX_HOST_BYTES
            {
                let (host, _) = host_and_port(&series.host);
                let key = SeriesKey::Host(event, host.trim_end_matches('.').to_ascii_lowercase());
                add_counts(sums.entry((series.port, key)).or_default(), counts);
            }
        }
        for series in &report.series {
            if let Some(counts) = &series.counts {
                let route = route_key(&proxy.mesh, &series.route);
                let key = (series.port, SeriesKey::Route(route, series.route.clone()));
                add_counts(sums.entry(key).or_default(), counts);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<CountsByProxy>> {
        // Nothing that runs under the lock panics.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
