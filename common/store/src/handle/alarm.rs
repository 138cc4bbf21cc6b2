//! Alarms that the leader raises and any node can tell: nodes whose state differs, and voters that get nothing.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::cluster::members::Node;
use crate::cluster::peer::client::decode;
use crate::cluster::peer::rpc::PeerRpc;
use crate::error::Error;
use crate::handle::forward::peer;
use crate::handle::{Inner, Store};

/// Time limit for the answer of the leader.
const PATIENCE: Duration = Duration::from_secs(1);
/// Time for which a voter has been asked in vain before that is an alarm: longer than a restart takes.
const IDLE: Duration = Duration::from_secs(5);

/// A voter that the leader does not reach: it gets no entries, and at the next failure the majority may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreachableVoter {
    /// Name of the node.
    pub name: String,
    /// Address at which the leader looks for it.
    pub address: String,
}

impl Store {
    /// At the leader: the nodes whose state differed from that of the others at the last comparison, at the same
    /// revision. There should never be one; its data must be set aside. Empty elsewhere.
    pub fn differing(&self) -> watch::Receiver<Vec<Node>> {
        self.inner.differing.subscribe()
    }

    /// The names of these nodes, from the leader: any node can be asked.
    ///
    /// # Errors
    /// [`Error::Retry`] when no leader says it: then nobody knows.
    pub async fn who_differs(&self) -> Result<Vec<String>, Error> {
        self.ask_leader(PeerRpc::Differing, Inner::who_differs)
            .await
    }

    /// The voters that the leader does not reach: any node can be asked.
    ///
    /// # Errors
    /// [`Error::Retry`] when no leader says it: then nobody knows.
    pub async fn unreached(&self) -> Result<Vec<UnreachableVoter>, Error> {
        self.ask_leader(PeerRpc::Unreached, Inner::unreached).await
    }

    async fn ask_leader<T: DeserializeOwned>(
        &self,
        call: PeerRpc,
        own: impl FnOnce(&Inner) -> T,
    ) -> Result<T, Error> {
        let unknown = |reason: &str| self.inner.stopped_or_retry(reason);
        let members = self.inner.members.borrow().clone();
        let leader = members.leader_node();
        let leader = leader.ok_or_else(|| unknown("there is no leader"))?;
        if members.is_leader() {
            return Ok(own(&self.inner));
        }
        let peer = peer(leader);
        let answer = self.inner.peers.call(leader.id, &peer, call);
        let answer = timeout(PATIENCE, answer).await;
        let answer = answer.map_err(|_| unknown(&format!("{} does not answer", leader.name)))?;
        let told = answer.and_then(|answer| decode(&peer, &answer));
        told.map_err(|error| unknown(&error.to_string()))
    }
}

impl Inner {
    pub(super) fn who_differs(&self) -> Vec<String> {
        let nodes = self.differing.borrow();
        nodes.iter().map(|node| node.name.clone()).collect()
    }

    pub(super) fn unreached(&self) -> Vec<UnreachableVoter> {
        let idleness = self.peers.idleness();
        let members = self.members.borrow();
        let voters = members.nodes.iter().filter(|node| node.voter);
        let idle = voters.filter(|node| {
            let idleness = idleness.get(&node.id);
            idleness.is_some_and(|idleness| *idleness >= IDLE)
        });
        let unreached = idle.map(|node| UnreachableVoter {
            name: node.name.clone(),
            address: node.address.clone(),
        });
        unreached.collect()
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

    /// Nodes in one process that ask each other directly.
    #[derive(Clone, Default)]
    struct Near(Arc<Mutex<BTreeMap<u64, PeerService>>>);

    impl Messages for Near {
        fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
            let service = self.0.lock().unwrap().get(&peer.id).cloned();
            let failed = |peer: String, reason: String| RpcError::NotSent { peer, reason };
            let (target, peer) = (peer.id, peer.name.clone());
            Box::pin(async move {
                let Some(service) = service else {
                    return Err(failed(peer, "not there yet".into()));
                };
                let answer = service.answer(target, call).await;
                answer.map_err(|status| failed(peer, status.message().into()))
            })
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn every_node_tells_what_the_leader_has_found() {
        let (near, folder) = (Near::default(), tempfile::tempdir().unwrap());
        let members = ["a", "b", "c"].map(|name| Member::new(name, name));
        let mut stores = Vec::new();
        for member in &members {
            let data = folder.path().join(&member.name);
            let keys = StoreKeys::from_secret([7; 32]);
            let config = StoreConfig::replicated(member, members.to_vec(), data, keys);
            let transport = PeerTransport::messages(near.clone());
            let store = Store::open(config, Some(transport)).await.unwrap();
            near.0.lock().unwrap().insert(member.id, store.service());
            stores.push(store);
        }
        let odd = Node {
            id: members[2].id,
            name: "c".into(),
            address: "c".into(),
            voter: true,
        };
        for store in &stores {
            let mut members = store.members();
            let led = members.wait_for(|now| now.leader.is_some());
            led.await.unwrap();
        }
        // Whoever leads by now, and only there.
        let told = async || {
            for store in &stores {
                let found = if store.is_leader() {
                    vec![odd.clone()]
                } else {
                    Vec::new()
                };
                store.inner.differing.send_replace(found);
            }
            for store in &stores {
                if store.who_differs().await.ok()? != ["c"] {
                    return None;
                }
            }
            Some(())
        };
        let start = std::time::Instant::now();
        while told().await.is_none() {
            assert!(start.elapsed() < Duration::from_secs(60), "in vain");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        near.0.lock().unwrap().clear();
        for store in &stores {
            store.shutdown().await;
        }
    }
}
