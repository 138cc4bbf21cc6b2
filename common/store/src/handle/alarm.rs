//! Cluster alarms: inconsistent nodes and unreachable voters. The leader raises them, and any node
//! can be queried for them.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::cluster::members::Node;
use crate::cluster::peer::client::decode;
use crate::cluster::peer::rpc::PeerRpc;
use crate::error::Error;
use crate::handle::forward::to_peer;
use crate::handle::{Inner, Store};

/// How long a voter must be unresponsive to raise an alarm. Longer than a restart takes.
const UNREACHABLE_THRESHOLD: Duration = Duration::from_secs(5);

/// A voter that the leader cannot reach. It receives no entries, so the next failure may cost the
/// quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreachableVoter {
    /// Name of the node.
    pub name: String,
    /// Address at which the leader tries to reach the node.
    pub address: String,
}

impl Store {
    /// Watches the nodes that failed the last consistency check. Always empty on a follower. The
    /// data directory of an inconsistent node must be quarantined.
    pub fn watch_inconsistent_nodes(&self) -> watch::Receiver<Vec<Node>> {
        self.inner.inconsistent.subscribe()
    }

    /// Queries the leader for the names of inconsistent nodes. May be called on any node.
    ///
    /// # Errors
    /// Returns [`Error::Retry`] if there is no leader or it does not respond.
    pub async fn inconsistent_nodes(&self) -> Result<Vec<String>, Error> {
        self.query_leader(PeerRpc::InconsistentNodes, Inner::inconsistent_nodes)
            .await
    }

    /// Queries the leader for the voters that it cannot reach. May be called on any node.
    ///
    /// # Errors
    /// Returns [`Error::Retry`] if there is no leader or it does not respond.
    pub async fn unreachable_voters(&self) -> Result<Vec<UnreachableVoter>, Error> {
        self.query_leader(PeerRpc::UnreachableVoters, Inner::unreachable_voters)
            .await
    }

    async fn query_leader<T: DeserializeOwned>(
        &self,
        call: PeerRpc,
        local: impl FnOnce(&Inner) -> T,
    ) -> Result<T, Error> {
        let unavailable = |reason: &str| self.inner.stopped_or_retry(reason);
        let members = self.inner.members.borrow().clone();
        let leader = members.leader_node();
        let leader = leader.ok_or_else(|| unavailable("there is no leader"))?;
        if members.is_leader() {
            return Ok(local(&self.inner));
        }
        let peer = to_peer(leader);
        let response = self.inner.peers.call(leader.id, &peer, call);
        let response = timeout(self.inner.timeouts.election() / 2, response)
            .await
            .map_err(|_| unavailable(&format!("{} is not responding", leader.name)))?;
        let decoded = response.and_then(|response| decode(&peer, &response));
        decoded.map_err(|error| unavailable(&error.to_string()))
    }
}

impl Inner {
    pub(super) fn inconsistent_nodes(&self) -> Vec<String> {
        let nodes = self.inconsistent.borrow();
        nodes.iter().map(|node| node.name.clone()).collect()
    }

    pub(super) fn unreachable_voters(&self) -> Vec<UnreachableVoter> {
        let failing_for = self.peers.failing_for();
        let members = self.members.borrow();
        let voters = members.nodes.iter().filter(|node| node.voter);
        // A node that cannot write fails requests too, but `Store::disks` has the cause.
        let voters =
            voters.filter(|node| self.disk.peer(node.id).is_none_or(|disk| disk.can_write()));
        let failing = voters.filter(|node| {
            let failing_for = failing_for.get(&node.id);
            failing_for.is_some_and(|failing_for| *failing_for >= UNREACHABLE_THRESHOLD)
        });
        let unreachable = failing.map(|node| UnreachableVoter {
            name: node.name.clone(),
            address: node.address.clone(),
        });
        unreachable.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::PeerService;
    use crate::cluster::members::Member;
    use crate::cluster::peer::rpc::RpcError;
    use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport};
    use crate::config::StoreConfig;
    use crate::disk::encryption::StoreKeys;

    /// In-process transport that calls peer services directly.
    #[derive(Clone, Default)]
    struct InProcessTransport(Arc<Mutex<BTreeMap<u64, PeerService>>>);

    impl Messages for InProcessTransport {
        fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
            let service = self.0.lock().unwrap().get(&peer.id).cloned();
            let failed = |peer: String, reason: String| RpcError::NotSent { peer, reason };
            let target = peer.id;
            let peer = peer.name.clone();
            Box::pin(async move {
                let Some(service) = service else {
                    return Err(failed(peer, "not started yet".into()));
                };
                let response = service.handle(target, call).await;
                response.map_err(|status| failed(peer, status.message().into()))
            })
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn every_node_reports_inconsistent_nodes_found_by_leader() {
        let network = InProcessTransport::default();
        let dir = tempfile::tempdir().unwrap();
        let members = ["a", "b", "c"].map(|name| Member::new(name, name));
        let mut stores = Vec::new();
        for member in &members {
            let data = dir.path().join(&member.name);
            let keys = StoreKeys::from_secret([7; 32]);
            let config = StoreConfig::replicated(member, members.to_vec(), data, keys);
            let transport = PeerTransport::messages(network.clone());
            let store = Store::open(config, Some(transport)).await.unwrap();
            network.0.lock().unwrap().insert(member.id, store.service());
            stores.push(store);
        }
        let inconsistent = Node {
            id: members[2].id,
            name: "c".into(),
            address: "c".into(),
            voter: true,
        };
        for store in &stores {
            let mut members = store.members();
            let has_leader = members.wait_for(|membership| membership.leader.is_some());
            has_leader.await.unwrap();
        }
        // Raise the alarm only on the current leader.
        let all_report_alarm = async || {
            for store in &stores {
                let nodes = if store.is_leader() {
                    vec![inconsistent.clone()]
                } else {
                    Vec::new()
                };
                store.inner.inconsistent.send_replace(nodes);
            }
            for store in &stores {
                if store.inconsistent_nodes().await.ok()? != ["c"] {
                    return None;
                }
            }
            Some(())
        };
        torii_testing::eventually("every node reports the alarm", all_report_alarm).await;
        network.0.lock().unwrap().clear();
        for store in &stores {
            store.shutdown().await;
        }
    }
}
