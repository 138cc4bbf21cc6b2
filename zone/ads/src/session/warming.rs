//! Make-before-break: tracks which clusters are warm and how long routes and listeners wait for the
//! others.
//!
//! There are two signals that a cluster is warm. After startup, Envoy delays the ACK of a CDS
//! response until all its clusters are warm. A plain EDS cluster is also warm once Envoy accepts an
//! EDS response that was sent after the cluster. The second signal keeps one slow cluster from
//! delaying the others in its response.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::type_state::TypeState;

/// Name and version of a cluster that is being waited for.
type Blocker = (Arc<str>, Arc<str>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// The timer with this ID is running.
    Running(u64),
    /// The wait timed out and the dependent resources were sent, but the cluster is still not warm.
    Expired,
}

/// Clusters that are warm and clusters that are being waited for.
#[derive(Debug, Default)]
pub(super) struct WarmingState {
    warm: BTreeMap<Arc<str>, Arc<str>>,
    waits: BTreeMap<Blocker, Wait>,
    last_timer_id: u64,
}

impl WarmingState {
    /// Records that Envoy has warmed this version.
    pub(super) fn mark_warm(&mut self, name: Arc<str>, version: Arc<str>) {
        let blocker = (name, version);
        if !self.waits.is_empty() {
            self.waits.remove(&blocker);
        }
        self.warm.extend([blocker]);
    }

    /// Records that Envoy removed or rejected the cluster.
    pub(super) fn mark_cold(&mut self, name: &str) {
        self.warm.remove(name);
    }

    /// Stops waiting for versions that are no longer desired.
    pub(super) fn on_desired(&mut self, clusters: &TypeState, snapshot: &XdsSnapshot) {
        self.waits.retain(|(name, version), _| {
            let resource = snapshot.get(TypeUrl::Cluster, name);
            let expected = resource.and_then(|resource| clusters.expected_version(resource));
            expected.is_some_and(|expected| expected.as_str() == version.as_ref())
        });
    }

    /// Expires the waits of timer `id`, which unblocks their dependent resources.
    pub(super) fn expire(&mut self, id: u64) {
        for wait in self
            .waits
            .values_mut()
            .filter(|wait| **wait == Wait::Running(id))
        {
            *wait = Wait::Expired;
        }
    }

    /// Returns the ID of the next timer.
    pub(super) fn next_timer_id(&self) -> u64 {
        self.last_timer_id + 1
    }

    /// Starts waiting for these clusters. Returns the ID of a timer to set if any of them is new.
    pub(super) fn wait_for(&mut self, blockers: BTreeSet<Blocker>) -> Option<u64> {
        let id = self.next_timer_id();
        let mut added = false;
        for blocker in blockers {
            self.waits.entry(blocker).or_insert_with(|| {
                added = true;
                Wait::Running(id)
            });
        }
        added.then(|| {
            self.last_timer_id = id;
            id
        })
    }

    /// Stops waiting for a rejected version.
    pub(super) fn cancel_wait(&mut self, name: &str, version: &str) {
        self.waits.remove(&(Arc::from(name), Arc::from(version)));
    }

    /// Returns a cluster that is being waited for, or that timed out and is still not warm.
    pub(super) fn warming_cluster(&self) -> Option<&Arc<str>> {
        self.waits.keys().next().map(|(name, _)| name)
    }

    /// Returns the cluster version that dependent resources must wait for, or `None` if they can be
    /// sent.
    pub(super) fn blocker(
        &self,
        name: &str,
        clusters: &TypeState,
        snapshot: &XdsSnapshot,
    ) -> Option<Blocker> {
        // A missing cluster is a renderer or user error. Waiting would not help.
        let resource = snapshot.get(TypeUrl::Cluster, name)?;
        // The same applies if Envoy rejected the cluster and has no fallback.
        let version = clusters.expected_version(resource)?.as_str();
        if self
            .warm
            .get(name)
            .is_some_and(|warm| warm.as_ref() == version)
        {
            return None;
        }
        let blocker = (Arc::from(name), Arc::from(version));
        (self.waits.get(&blocker) != Some(&Wait::Expired)).then_some(blocker)
    }
}

/// Returns whether a cluster is warm once it has endpoints: it uses EDS and needs no health checks
/// or secrets.
pub(super) fn warms_on_endpoints(resource: &XdsResource) -> bool {
    resource.secrets.is_empty() && is_plain_eds(resource)
}

/// Returns whether a cluster uses EDS and has no health checks that delay warming.
pub(super) fn is_plain_eds(resource: &XdsResource) -> bool {
    Cluster::decode(resource.body.clone()).is_ok_and(|cluster| {
        cluster.cluster_discovery_type
            == Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into()))
            && cluster.health_checks.is_empty()
    })
}
