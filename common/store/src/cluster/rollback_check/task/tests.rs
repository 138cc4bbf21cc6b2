//! Tests a starting node against two fake peers.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::{Entry, EntryPayload};

use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport};
use crate::cluster::peer::wire;
use crate::config::StoreConfig;
use crate::disk::encryption::StoreKeys;
use crate::handle::Store;
use crate::raft::stored::Stored;
use crate::raft::types::{AppendResult, Types};
use crate::sim::simulated::SimHost;

use crate::raft::types::log_id;

use super::*;

/// Each peer's canned response and request count. Peers without an entry are unreachable.
#[derive(Clone, Default)]
struct FakePeers(Arc<Mutex<BTreeMap<u64, (RollbackCheckResponse, u32)>>>);

impl FakePeers {
    fn set_response(&self, node: &Member, response: RollbackCheckResponse) {
        self.0.lock().unwrap().insert(node.id, (response, 0));
    }

    fn request_count(&self, node: &Member) -> u32 {
        self.0.lock().unwrap()[&node.id].1
    }
}

impl Messages for FakePeers {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let mut peers = self.0.lock().unwrap();
        let response = match (call, peers.get_mut(&peer.id)) {
            (PeerRpc::RollbackCheck(_), Some((response, count))) => {
                *count += 1;
                Ok(wire::encode(response).unwrap())
            }
            _ => Err(RpcError::NotSent {
                peer: peer.name.clone(),
                reason: "the peer is down".into(),
            }),
        };
        Box::pin(async { response })
    }
}

/// Sends an append as a leader. Returns the response, or `None` if the node rejects the RPC.
async fn append(
    store: &Store,
    node: &Member,
    request: AppendEntriesRequest<Types>,
) -> Option<AppendResult> {
    let call = PeerRpc::Append(wire::encode(&Stored(request)).unwrap().into());
    let response = store.handle_rpc(node.id, call).await.ok()?;
    let Stored(response) = wire::decode(&response).unwrap();
    Some(response)
}

/// The node may have cast the greater vote before its data was rolled back. With an older vote, it
/// could help a deposed leader commit entries that the newer leader has replaced.
#[tokio::test(start_paused = true)]
async fn late_greater_vote_is_adopted_before_node_becomes_active() {
    let [a, b, c] = ["a", "b", "c"].map(|name| Member::new(name, name));
    let peers = FakePeers::default();
    let members = vec![a.clone(), b.clone(), c.clone()];
    let config =
        StoreConfig::replicated(&a, members, "/simulated", StoreKeys::from_secret([7; 32]));
    let transport = PeerTransport::messages(peers.clone());
    let host = SimHost::new(1);
    let store = Store::open_simulated(config, transport, &host)
        .await
        .unwrap();
    let query = RollbackCheckRequest {
        from: b.id,
        acked: None,
    };
    let query = PeerRpc::RollbackCheck(wire::encode(&query).unwrap().into());
    let local = store.handle_rpc(a.id, query).await.unwrap();
    let local: RollbackCheckResponse = wire::decode(&local).unwrap();
    let start = local.position.last;

    // Node b is the leader and has one more entry. It has found c unresponsive for a long time.
    let leader_vote = Vote::new_committed(2, b.id);
    let entry = log_id(2, b.id, 1);
    let mut response = local.clone();
    response.position.vote = leader_vote;
    response.position.last = Some(entry);
    response.unresponsive_for = BTreeMap::from([(c.id, Duration::from_secs(3600))]);
    peers.set_response(&b, response);
    let request = |entries| AppendEntriesRequest::<Types> {
        vote: leader_vote,
        prev_log_id: start,
        entries,
        leader_commit: None,
    };
    let pause = || sleep(Duration::from_millis(10));
    while append(&store, &a, request(Vec::new())).await.is_none() {
        pause().await;
    }

    // Node c returns with a greater vote. A second request to c shows that the first response was
    // processed.
    let mut response = local.clone();
    response.position.vote = Vote::new(9, c.id);
    peers.set_response(&c, response);
    while peers.request_count(&c) < 2 {
        append(&store, &a, request(Vec::new())).await;
        pause().await;
    }
    let blank = || Entry {
        log_id: entry,
        payload: EntryPayload::Blank,
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    while !store.probe().active && Instant::now() < deadline {
        append(&store, &a, request(vec![blank()])).await;
        pause().await;
    }
    let probe = store.probe();
    assert_eq!((probe.term, probe.voted_for), (9, c.id));
    store.shutdown().await;
}
