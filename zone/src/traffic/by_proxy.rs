//! Keeps the counts of each proxy apart for the health gate of rollouts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_api_types::traffic::{add_counts, route_key};
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_status_proto::traffic::v1::{Counts, ProxySeries};

/// The counts of each proxy that has reported, by port and route resource. The names of Envoy's routes would
/// not do, because they shift when a rule is inserted.
pub(crate) type CountsByProxy = BTreeMap<ProxyId, BTreeMap<(u32, ResourceKey), Counts>>;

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

    pub(super) fn record(&self, proxy: &ProxyId, report: &[ProxySeries]) {
        let Some(all) = &mut *self.lock() else { return };
        let sums = all.entry(proxy.clone()).or_default();
        for series in report {
            if let Some(counts) = &series.counts {
                let key = (series.port, route_key(&proxy.mesh, &series.route));
                add_counts(sums.entry(key).or_default(), counts);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<CountsByProxy>> {
        // Nothing that runs under the lock panics.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
