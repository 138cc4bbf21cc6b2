//! Moves the leadership to a node that reaches the global control plane, if the leader does not.
//!
//! Only the leader connects, and Raft has no reason to replace it. So it says in the store that it is cut off, and the
//! followers try. While the global control plane is down for all, the leader stays, and no proxy has to reconnect.

use std::time::Duration;

use tokio::time::sleep;
use torii_store::{Proposal, Store, View};

use super::{ZoneCluster, set_metadata, wait_for};
use crate::kds_client::reaches_global;

/// Metadata key. It exists while the leader reaches no global node.
const CUT_OFF_KEY: &str = "cluster/leader-cut-off";
/// Time between two attempts.
const INTERVAL: Duration = Duration::from_secs(5);
/// Number of attempts in a row that a follower needs, so that the leader can first notice that a global node is back.
const REQUIRED_SUCCESSES: u32 = 3;

fn is_cut_off(view: &View) -> bool {
    view.metadata_value(CUT_OFF_KEY).is_some()
}

impl ZoneCluster {
    /// Returns the leader's task. `is_connected` says whether its KDS client is.
    pub(crate) fn report_cut_off<F: Fn() -> bool + Send>(
        &self,
        store: Store,
        is_connected: F,
    ) -> impl Future<Output = ()> + Send + use<F> {
        let settings = self.settings.clone();
        async move {
            let mut is_lost = false;
            loop {
                if is_lost != is_cut_off(&store.view()) {
                    let proposal = if is_lost {
                        set_metadata(CUT_OFF_KEY, "true".to_owned())
                    } else {
                        Proposal {
                            metadata: [(CUT_OFF_KEY.to_owned(), None)].into(),
                            ..Proposal::default()
                        }
                    };
                    // The next round tries again.
                    let _ = store.propose(proposal).await;
                }
                sleep(INTERVAL).await;
                // A global control plane that rejects the zone would also reject another leader.
                is_lost = !is_connected() && !reaches_global(&settings.effective(), &store).await;
            }
        }
    }

    /// Returns a follower's task.
    pub(crate) fn replace_cut_off_leader(&self) -> impl Future<Output = ()> + Send + use<> {
        let (members, settings) = (self.members.clone(), self.settings.clone());
        async move {
            let store = members.store();
            let mut successes = 0;
            loop {
                if !is_cut_off(&store.view()) {
                    successes = 0;
                    wait_for(store, is_cut_off).await;
                }
                if !reaches_global(&settings.effective(), store).await {
                    successes = 0;
                } else if successes + 1 < REQUIRED_SUCCESSES {
                    successes += 1;
                } else if is_cut_off(&store.view()) {
                    tracing::warn!(
                        "taking over, because only this node reaches the global control plane"
                    );
                    if let Err(error) = members.take_leadership().await {
                        tracing::warn!(%error, "failed to take over; retrying");
                    }
                }
                sleep(INTERVAL).await;
            }
        }
    }
}
