//! Tests each kind of membership change after one that was interrupted during joint consensus.
#![expect(clippy::unwrap_used, reason = "tests and their helpers")]

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::timeout;

use torii_store::{Error, Store};
use torii_testing::eventually;

use crate::support::{Cluster, put, write_with_retry};

/// Three nodes, whose leader has written only the first step of its own removal.
struct InterruptedRemoval {
    cluster: Cluster,
    removed: usize,
    /// One of the other two nodes.
    remaining: usize,
}

impl InterruptedRemoval {
    async fn start() -> Self {
        let mut cluster = Cluster::start(3, |config| {
            config.request_timeout = Duration::from_secs(1);
            config.join = config.name == "global-4";
        })
        .await;
        // A leader starts no change before its first entry is committed.
        write_with_retry(&cluster.store(0), put("first", "1")).await;
        let removed = cluster.leader().await;
        let others = [1, 2].map(|offset| (removed + offset) % 3);
        for node in others {
            cluster.crash(node);
        }
        let voters = others.map(|node| cluster.members[node].id);
        let changed = cluster.store(removed).change_voters(voters.into()).await;
        assert!(matches!(changed, Err(Error::Unknown(_))), "{changed:?}");
        // Their rollback check keeps them from electing a leader that lacks the first step.
        for node in others {
            cluster.start_node(node).await;
        }
        Self {
            cluster,
            removed,
            remaining: others[0],
        }
    }

    /// Repeats `change` on the leader until it succeeds, and checks that the removal is complete.
    async fn assert_completed_by(&self, change: impl AsyncFn(Store) -> Result<(), Error>) {
        let removed = self.cluster.store(self.removed);
        eventually("the next membership change", async || {
            timeout(Duration::ZERO, removed.stopped())
                .await
                .unwrap_err();
            let leader = self.cluster.stores().into_iter().find(Store::is_leader)?;
            change(leader).await.ok()
        })
        .await;
        let store = self.cluster.store(self.remaining);
        let id = self.cluster.members[self.removed].id;
        eventually(
            "the removed node is neither member nor leader",
            async || {
                let members = store.members().borrow().clone();
                let is_member = members.nodes.iter().any(|node| node.id == id);
                (!is_member && members.leader? != id).then_some(())
            },
        )
        .await;
        write_with_retry(&store, put("a", "1")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changing_voters_completes_interrupted_removal() {
    let removal = InterruptedRemoval::start().await;
    let id = removal.cluster.members[removal.remaining].id;
    let change = async |leader: Store| leader.change_voters(BTreeSet::from([id])).await;
    removal.assert_completed_by(change).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_learner_completes_interrupted_removal() {
    let mut removal = InterruptedRemoval::start().await;
    let member = removal.cluster.start_extra_node().await;
    let change = async |leader: Store| leader.add_learner(&member).await;
    removal.assert_completed_by(change).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updating_address_completes_interrupted_removal() {
    let removal = InterruptedRemoval::start().await;
    let member = &removal.cluster.members[removal.remaining];
    let change = async |leader: Store| leader.update_address(member).await;
    removal.assert_completed_by(change).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removing_learners_completes_interrupted_removal() {
    let removal = InterruptedRemoval::start().await;
    let change = async |leader: Store| leader.remove_learners(BTreeSet::new()).await;
    removal.assert_completed_by(change).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_completes_interrupted_removal_without_another_change() {
    let removal = InterruptedRemoval::start().await;
    removal.assert_completed_by(async |_| Ok(())).await;
}
