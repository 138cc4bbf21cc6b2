//! Second copies of the zone's own resources, which its store has on one machine: at the global, and at a standby (`torii-kube lead`).
//!
//! A writer waits until there is one, or is told that there is none: then the resource would be lost with this machine's disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::watch;

use torii_api::ReplicationBarrier;
use torii_resource::{KindName, ResourceKey, Revision};

use crate::storage::local_state;

/// Longest wait of an answer. A standby rests for a second after each copy.
const PATIENCE: Duration = Duration::from_secs(2);

/// Warning for the writer.
const ALONE: &str = "stored in this zone, and not yet at the global: until that has it, it would be lost with this machine's disk";

/// Progress of the others. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicationTracker(Arc<watch::Sender<Copies>>);

#[derive(Debug, Default)]
struct Copies {
    /// Revisions up to which the global has the zone's resources, by their kinds; none while it is away.
    global: BTreeMap<KindName, Revision>,
    /// Revision up to which a standby has everything; `None`: there is no standby, or it was waited for in vain.
    standby: Option<Revision>,
}

/// Notes of what the global has, for as long as its stream lasts.
#[derive(Debug)]
pub(crate) struct GlobalReplicaProgress(ReplicationTracker);

impl ReplicationTracker {
    /// Begins the notes of a stream to the global.
    pub(crate) fn at_global(&self) -> GlobalReplicaProgress {
        GlobalReplicaProgress(self.clone())
    }

    /// Notes that a standby has everything up to a revision on its disk.
    pub(crate) fn at_standby(&self, revision: Revision) {
        let standby = Some(revision);
        self.0
            .send_modify(|copies| copies.standby = copies.standby.max(standby));
    }
}

impl GlobalReplicaProgress {
    /// Notes that the global has stored what the zone had of a kind at a revision.
    pub(crate) fn has(&self, kind: &KindName, revision: Revision) {
        let Self(ReplicationTracker(copies)) = self;
        copies.send_modify(|copies| {
            copies.global.insert(kind.clone(), revision);
        });
    }
}

impl Drop for GlobalReplicaProgress {
    fn drop(&mut self) {
        let Self(ReplicationTracker(copies)) = self;
        copies.send_modify(|copies| copies.global.clear());
    }
}

impl Copies {
    /// Whether one of them has these kinds as they were at their revisions; `None`: nobody is going to have them soon.
    fn have(&self, written: &[(KindName, Revision)]) -> Option<bool> {
        let at_global = written.iter().map(|(kind, revision)| {
            let has = self.global.get(kind)?;
            Some(has >= revision)
        });
        let at_standby = self.standby.map(|has| {
            let mut revisions = written.iter().map(|(_, revision)| *revision);
            revisions.all(|revision| has >= revision)
        });
        // In this order: nobody, not yet, there.
        at_global.min().flatten().max(at_standby)
    }
}

impl ReplicationBarrier for ReplicationTracker {
    fn made(&self, written: Vec<(ResourceKey, Revision)>) -> BoxFuture<'_, Option<String>> {
        // The others are in a file of their own, which a cluster keeps in a Secret.
        let travel =
            |(key, _): &(ResourceKey, Revision)| !local_state::stays_here(key.kind.as_str());
        let written = written.into_iter().filter(travel);
        let written: Vec<_> = written.map(|(key, at)| (key.kind, at)).collect();
        async move {
            if written.is_empty() {
                return None;
            }
            let mut copies = self.0.subscribe();
            let settled = copies.wait_for(|copies| copies.have(&written) != Some(false));
            let is_there = match tokio::time::timeout(PATIENCE, settled).await {
                Ok(copies) => copies.is_ok_and(|copies| copies.have(&written).is_some()),
                Err(_) => {
                    // It may be gone: the next one who writes need not wait for it.
                    self.0.send_modify(|copies| copies.standby = None);
                    false
                }
            };
            (!is_there).then(|| ALONE.to_owned())
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;
    use torii_resource::kinds::{Dataplane, Secret};

    use super::*;

    async fn made(copies: &ReplicationTracker, revision: u64) -> (bool, Duration) {
        let written = vec![(ResourceKey::of::<Dataplane>("m", "a"), Revision(revision))];
        let began = Instant::now();
        let told = copies.made(written).await;
        (told.is_none(), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_writes_waits_for_those_who_may_have_it_soon() {
        let copies = ReplicationTracker::default();
        assert_eq!(made(&copies, 1).await, (false, Duration::ZERO));
        let secret = vec![(ResourceKey::of::<Secret>("m", "a"), Revision(1))];
        assert_eq!(copies.made(secret).await, None);

        let (global, kind) = (copies.at_global(), KindName::new("Dataplane"));
        global.has(&kind, Revision(4));
        assert_eq!(made(&copies, 4).await, (true, Duration::ZERO));
        let soon = async {
            tokio::time::sleep(PATIENCE / 2).await;
            global.has(&kind, Revision(6));
        };
        assert_eq!(tokio::join!(made(&copies, 5), soon).0, (true, PATIENCE / 2));
        assert_eq!(made(&copies, 7).await, (false, PATIENCE));
        // It goes away while somebody waits.
        let (told, ()) = tokio::join!(made(&copies, 7), async { drop(global) });
        assert_eq!(told, (false, Duration::ZERO));

        copies.at_standby(Revision(7));
        assert_eq!(made(&copies, 7).await, (true, Duration::ZERO));
        assert_eq!(made(&copies, 8).await, (false, PATIENCE));
        assert_eq!(made(&copies, 8).await, (false, Duration::ZERO));
    }
}
