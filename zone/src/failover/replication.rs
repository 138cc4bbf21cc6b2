//! Tracks whether writes to the zone's single-node store have reached a second replica: the global
//! control plane or a standby (`torii-kube failover`).
//!
//! A write waits for a replica. If there is none, the client gets a warning that the resource would
//! be lost with this host's disk. In a zone with `--peer`, only the standby counts, because the zone's
//! own resources are then restored from its snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;

use torii_api::ReplicationBarrier;
use torii_resource::{KindName, ResourceKey, Revision};

use crate::failover::peer::TAKEOVER_DELAY;
use crate::storage::local_state;

/// Maximum time that a write waits for a replica. A standby pauses for 1 s after each snapshot.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Warning returned for a write that has no replica.
const NOT_REPLICATED_WARNING: &str = "stored in this zone but not yet replicated to the global control plane; it will be lost if this host's disk fails";

const NOT_ON_STANDBY_WARNING: &str = "stored on the zone's leader, but not on its standby; a failover may undo it. See `torii status`";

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
    /// Whether the zone has a peer.
    needs_standby: bool,
    /// When the peer last reported that it follows.
    peer_seen_at: Option<Instant>,
    /// See `ZoneLeader::resumed_from`.
    resumed_from: Option<i64>,
    /// When the first stream to the global opened.
    admitted_at: Option<Instant>,
    /// A revision that the standby did not have at that time.
    awaited: Option<(Revision, Instant)>,
}

/// Records the global's progress for the lifetime of one KDS stream.
#[derive(Debug)]
pub(crate) struct GlobalReplicaProgress(ReplicationTracker);

impl ReplicationTracker {
    /// Creates the tracker of a zone with a peer. `resumed_from` is the Unix time of the last write
    /// in the store, unless this host takes over.
    pub(crate) fn with_peer(resumed_from: Option<i64>) -> Self {
        Self(Arc::new(watch::Sender::new(Replicas {
            needs_standby: true,
            resumed_from,
            ..Replicas::default()
        })))
    }

    /// Records that the peer follows.
    pub(crate) fn record_peer(&self) {
        self.0.send_if_modified(|replicas| {
            replicas.peer_seen_at = Some(Instant::now());
            false
        });
    }

    pub(crate) fn has_peer(&self) -> bool {
        self.0.borrow().needs_standby
    }

    /// Returns whether the peer is up, and stores in time each `revision` with which this is called.
    pub(crate) fn has_standby(&self, revision: Revision) -> bool {
        self.0.send_if_modified(|replicas| {
            let is_missing = |revision| replicas.standby < Some(revision);
            let awaited = replicas.awaited.filter(|(awaited, _)| is_missing(*awaited));
            replicas.awaited =
                awaited.or_else(|| is_missing(revision).then(|| (revision, Instant::now())));
            false
        });
        let replicas = self.0.borrow();
        replicas.standby.is_some()
            && replicas.peer_seen_at.is_some_and(is_recent)
            && replicas.awaited.is_none_or(|(_, since)| is_recent(since))
    }

    /// See `ZoneLeader::resumed_from`.
    pub(crate) fn resumed_from(&self) -> Option<i64> {
        let replicas = self.0.borrow();
        // After that, this store has newer configuration than any that has stood still.
        replicas
            .resumed_from
            .filter(|_| replicas.admitted_at.is_none_or(is_recent))
    }

    /// Starts tracking a stream to the global.
    pub(crate) fn track_global(&self) -> GlobalReplicaProgress {
        self.0.send_modify(|replicas| {
            replicas.admitted_at.get_or_insert_with(Instant::now);
        });
        GlobalReplicaProgress(self.clone())
    }

    /// Records that a standby has persisted everything up to `revision`.
    pub(crate) fn record_standby(&self, revision: Revision) {
        let standby = Some(revision);
        self.0.send_modify(|replicas| {
            replicas.standby = replicas.standby.max(standby);
            replicas.resumed_from = None;
        });
    }

    /// Waits briefly until `is_stored` returns true, and returns whether it did. It returns `None` if
    /// no replica is available, which ends the wait.
    async fn wait_until(&self, is_stored: impl Fn(&Replicas) -> Option<bool>) -> bool {
        let mut replicas = self.0.subscribe();
        let settled = replicas.wait_for(|replicas| is_stored(replicas) != Some(false));
        match tokio::time::timeout(REPLICATION_TIMEOUT, settled).await {
            Ok(replicas) => replicas.is_ok_and(|replicas| is_stored(&replicas).is_some()),
            Err(_) => {
                // The standby may be gone, so later writes should not wait for it.
                self.0.send_modify(|replicas| replicas.standby = None);
                false
            }
        }
    }
}

fn is_recent(time: Instant) -> bool {
    time.elapsed() < TAKEOVER_DELAY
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
        if self.needs_standby {
            return at_standby;
        }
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
        let needs_standby = self.0.borrow().needs_standby;
        let is_synced = |(key, _): &(ResourceKey, Revision)| {
            needs_standby || !local_state::is_zone_only_kind(key.kind.as_str())
        };
        let written = written.into_iter().filter(is_synced);
        let written: Vec<_> = written
            .map(|(key, revision)| (key.kind, revision))
            .collect();
        async move {
            if written.is_empty() {
                return None;
            }
            let replicated = self
                .wait_until(|replicas| replicas.is_replicated(&written))
                .await;
            let warning = if needs_standby {
                NOT_ON_STANDBY_WARNING
            } else {
                NOT_REPLICATED_WARNING
            };
            (!replicated).then(|| warning.to_owned())
        }
        .boxed()
    }

    fn wait_for_standby(&self, revision: Revision) -> BoxFuture<'_, bool> {
        let is_stored = move |replicas: &Replicas| Some(replicas.standby? >= revision);
        async move { !self.has_peer() || self.wait_until(is_stored).await }.boxed()
    }
}

#[cfg(test)]
mod tests {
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

    #[tokio::test(start_paused = true)]
    async fn zone_with_peer_needs_standby_for_every_kind() {
        let replicas = ReplicationTracker::with_peer(Some(5));
        let global = replicas.track_global();
        global.record(&KindName::new("Dataplane"), Revision(1));
        let secret = || vec![(ResourceKey::of::<Secret>("m", "a"), Revision(1))];
        assert!(
            !timed_wait(&replicas, 1).await.0
                && replicas.wait_for_replica(secret()).await.is_some()
        );

        replicas.record_peer();
        replicas.record_standby(Revision(1));
        assert!(
            timed_wait(&replicas, 1).await.0 && replicas.wait_for_replica(secret()).await.is_none()
        );
        assert!(replicas.has_standby(Revision(1)) && replicas.resumed_from().is_none());
        tokio::time::sleep(TAKEOVER_DELAY).await;
        assert!(!replicas.has_standby(Revision(1)));

        // The peer asks for the leader, but fails to store a revision.
        replicas.record_peer();
        assert!(replicas.has_standby(Revision(2)));
        tokio::time::sleep(TAKEOVER_DELAY).await;
        replicas.record_peer();
        assert!(!replicas.has_standby(Revision(3)));
        replicas.record_standby(Revision(2));
        assert!(replicas.has_standby(Revision(3)));
    }
}
