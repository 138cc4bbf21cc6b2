//! Tracks whether writes to the zone's single-node store have reached a second replica: the global
//! control plane or a standby (`torii-kube failover`).
//!
//! A write waits for a replica. If there is none, the client gets a warning that the resource would
//! be lost with this host's disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::watch;

use torii_api::ReplicationBarrier;
use torii_resource::{KindName, ResourceKey, Revision};

use crate::storage::local_state;

/// Maximum time that a write waits for a replica. A standby pauses for 1 s after each snapshot.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Warning returned for a write that has no replica.
const NOT_REPLICATED_WARNING: &str = "stored in this zone but not yet replicated to the global control plane; it will be lost if this host's disk fails";

/// Progress of the replicas. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicationTracker(Arc<watch::Sender<Replicas>>);

#[derive(Debug, Default)]
struct Replicas {
    /// Per kind, the zone revision that the global has stored. Empty while it is disconnected.
    global: BTreeMap<KindName, Revision>,
    /// Revision that the standby has stored, or `None` if there is no standby or the last wait for
    /// it timed out.
    standby: Option<Revision>,
}

/// Records the global's progress for the lifetime of one KDS stream.
#[derive(Debug)]
pub(crate) struct GlobalReplicaProgress(ReplicationTracker);

impl ReplicationTracker {
    /// Starts tracking a stream to the global.
    pub(crate) fn track_global(&self) -> GlobalReplicaProgress {
        GlobalReplicaProgress(self.clone())
    }

    /// Records that a standby has persisted everything up to `revision`.
    pub(crate) fn record_standby(&self, revision: Revision) {
        let standby = Some(revision);
        self.0
            .send_modify(|replicas| replicas.standby = replicas.standby.max(standby));
    }
}

impl GlobalReplicaProgress {
    /// Records that the global has stored the zone's resources of `kind` up to `revision`.
    pub(crate) fn record(&self, kind: &KindName, revision: Revision) {
        let Self(ReplicationTracker(replicas)) = self;
        replicas.send_modify(|replicas| {
            replicas.global.insert(kind.clone(), revision);
        });
    }
}

impl Drop for GlobalReplicaProgress {
    fn drop(&mut self) {
        let Self(ReplicationTracker(replicas)) = self;
        replicas.send_modify(|replicas| replicas.global.clear());
    }
}

impl Replicas {
    /// Returns whether a replica has these writes, or `None` if no replica is available.
    fn is_replicated(&self, written: &[(KindName, Revision)]) -> Option<bool> {
        let at_global = written.iter().map(|(kind, revision)| {
            let stored = self.global.get(kind)?;
            Some(stored >= revision)
        });
        let at_standby = self.standby.map(|stored| {
            let mut revisions = written.iter().map(|(_, revision)| *revision);
            revisions.all(|revision| stored >= revision)
        });
        // Ordered as `None` (no replica) < `Some(false)` (pending) < `Some(true)` (replicated).
        at_global.min().flatten().max(at_standby)
    }
}

impl ReplicationBarrier for ReplicationTracker {
    fn wait_for_replica(
        &self,
        written: Vec<(ResourceKey, Revision)>,
    ) -> BoxFuture<'_, Option<String>> {
        // Zone-only kinds are saved in a separate file, which is backed up to a Secret on
        // Kubernetes, or are copies of the cluster's objects.
        let is_synced =
            |(key, _): &(ResourceKey, Revision)| !local_state::is_zone_only_kind(key.kind.as_str());
        let written = written.into_iter().filter(is_synced);
        let written: Vec<_> = written
            .map(|(key, revision)| (key.kind, revision))
            .collect();
        async move {
            if written.is_empty() {
                return None;
            }
            let mut replicas = self.0.subscribe();
            let settled =
                replicas.wait_for(|replicas| replicas.is_replicated(&written) != Some(false));
            let replicated = match tokio::time::timeout(REPLICATION_TIMEOUT, settled).await {
                Ok(replicas) => {
                    replicas.is_ok_and(|replicas| replicas.is_replicated(&written).is_some())
                }
                Err(_) => {
                    // The standby may be gone, so later writes should not wait for it.
                    self.0.send_modify(|replicas| replicas.standby = None);
                    false
                }
            };
            (!replicated).then(|| NOT_REPLICATED_WARNING.to_owned())
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;
    use torii_resource::kinds::{Dataplane, Secret};

    use super::*;

    async fn timed_wait(replicas: &ReplicationTracker, revision: u64) -> (bool, Duration) {
        let written = vec![(ResourceKey::of::<Dataplane>("m", "a"), Revision(revision))];
        let started = Instant::now();
        let outcome = replicas.wait_for_replica(written).await;
        (outcome.is_none(), started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn write_waits_only_for_available_replicas() {
        let replicas = ReplicationTracker::default();
        assert_eq!(timed_wait(&replicas, 1).await, (false, Duration::ZERO));
        let secret = vec![(ResourceKey::of::<Secret>("m", "a"), Revision(1))];
        assert_eq!(replicas.wait_for_replica(secret).await, None);

        let (global, kind) = (replicas.track_global(), KindName::new("Dataplane"));
        global.record(&kind, Revision(4));
        assert_eq!(timed_wait(&replicas, 4).await, (true, Duration::ZERO));
        let ack_later = async {
            tokio::time::sleep(REPLICATION_TIMEOUT / 2).await;
            global.record(&kind, Revision(6));
        };
        assert_eq!(
            tokio::join!(timed_wait(&replicas, 5), ack_later).0,
            (true, REPLICATION_TIMEOUT / 2)
        );
        assert_eq!(timed_wait(&replicas, 7).await, (false, REPLICATION_TIMEOUT));
        // The global disconnects while a write is waiting.
        let (outcome, ()) = tokio::join!(timed_wait(&replicas, 7), async { drop(global) });
        assert_eq!(outcome, (false, Duration::ZERO));

        replicas.record_standby(Revision(7));
        assert_eq!(timed_wait(&replicas, 7).await, (true, Duration::ZERO));
        assert_eq!(timed_wait(&replicas, 8).await, (false, REPLICATION_TIMEOUT));
        assert_eq!(timed_wait(&replicas, 8).await, (false, Duration::ZERO));
    }
}
