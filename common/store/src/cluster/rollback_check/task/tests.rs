//! A node that has started, between two others that the tests play.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{CommittedLeaderId, Entry, EntryPayload};

use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport};
use crate::config::StoreConfig;
use crate::disk::codec;
use crate::disk::encryption::StoreKeys;
use crate::handle::Store;
use crate::raft::types::Types;
use crate::sim::simulated::SimMachine;

use super::*;

/// Answers of the others, and how often they were asked. Those that are not in it are away.
#[derive(Clone, Default)]
struct Others(Arc<Mutex<BTreeMap<u64, (RollbackCheckResponse, u32)>>>);

impl Others {
    fn come(&self, node: &Member, answer: RollbackCheckResponse) {
        self.0.lock().unwrap().insert(node.id, (answer, 0));
    }

    fn asked(&self, node: &Member) -> u32 {
        self.0.lock().unwrap()[&node.id].1
    }
}

impl Messages for Others {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let mut others = self.0.lock().unwrap();
        let answer = match (call, others.get_mut(&peer.id)) {
            (PeerRpc::Recall(_), Some((answer, asked))) => {
                *asked += 1;
                Ok(codec::encode(answer).unwrap())
            }
            _ => Err(RpcError::NotSent {
                peer: peer.name.clone(),
                reason: "it is away".into(),
            }),
        };
        Box::pin(async { answer })
    }
}

/// Sends entries as a leader. What the node says to that; `None` when it refuses to hear them.
async fn append(
    store: &Store,
    node: &Member,
    request: AppendEntriesRequest<Types>,
) -> Option<AppendEntriesResponse<u64>> {
    let call = PeerRpc::Append(codec::encode(&request).unwrap().into());
    let answer = store.answer(node.id, call).await.ok()?;
    let answer: Result<_, RaftError<u64>> = codec::decode(&answer).unwrap();
    Some(answer.unwrap())
}

/// The node may have cast that vote itself, before it got an old copy of its data. With an older one it could help another leader
/// to commit what the one that it voted for has replaced.
#[tokio::test(start_paused = true)]
async fn a_greater_vote_that_comes_late_is_adopted_before_the_node_takes_part() {
    let [a, b, c] = ["a", "b", "c"].map(|name| Member::new(name, name));
    let others = Others::default();
    let members = vec![a.clone(), b.clone(), c.clone()];
    let config =
        StoreConfig::replicated(&a, members, "/simulated", StoreKeys::from_secret([7; 32]));
    let transport = PeerTransport::messages(others.clone());
    let machine = SimMachine::new(1);
    let store = Store::open_simulated(config, transport, &machine);
    let store = store.await.unwrap();
    let question = RollbackCheckRequest {
        from: b.id,
        remembered: None,
    };
    let question = PeerRpc::Recall(codec::encode(&question).unwrap().into());
    let own = store.answer(a.id, question).await.unwrap();
    let own: RollbackCheckResponse = codec::decode(&own).unwrap();
    let start = own.position.last;

    // Node b leads, and has an entry more. It has waited for c for long.
    let leads = Vote::new_committed(2, b.id);
    let entry = LogId::new(CommittedLeaderId::new(2, b.id), 1);
    let mut memory = own.clone();
    memory.position.vote = leads;
    memory.position.last = Some(entry);
    memory.silence = BTreeMap::from([(c.id, Duration::from_secs(3600))]);
    others.come(&b, memory);
    let request = |entries| AppendEntriesRequest::<Types> {
        vote: leads,
        prev_log_id: start,
        entries,
        leader_commit: None,
    };
    let pause = || sleep(Duration::from_millis(10));
    while append(&store, &a, request(Vec::new())).await.is_none() {
        pause().await;
    }

    // Now c is back, and goes by another vote. The second question says that the node has heard its answer.
    let mut memory = own.clone();
    memory.position.vote = Vote::new(9, c.id);
    others.come(&c, memory);
    while others.asked(&c) < 2 {
        append(&store, &a, request(Vec::new())).await;
        pause().await;
    }
    let blank = || Entry {
        log_id: entry,
        payload: EntryPayload::Blank,
    };
    let end = Instant::now() + Duration::from_secs(60);
    while !store.probe().full && Instant::now() < end {
        append(&store, &a, request(vec![blank()])).await;
        pause().await;
    }
    let probe = store.probe();
    assert_eq!((probe.term, probe.voted_for), (9, c.id));
    store.shutdown().await;
}
