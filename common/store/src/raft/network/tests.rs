use std::time::Duration;

use futures::stream;
use openraft::EntryPayload;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use crate::cluster::members::Member;
use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport, Replies};
use crate::raft::types::{Entry, log_id};

use super::*;

type Request = (PeerRpc, oneshot::Sender<AppendResult>);

/// A peer that hands its requests to the test.
struct TestPeer(UnboundedSender<Request>);

impl Messages for TestPeer {
    fn call(&self, _: &Member, call: PeerRpc) -> CallFuture {
        let (respond, response) = oneshot::channel();
        self.0.send((call, respond)).unwrap();
        Box::pin(async { Ok(encode(&response.await.unwrap()).unwrap()) })
    }

    fn stream(self: Arc<Self>, peer: Member, calls: BoxStream<'static, PeerRpc>) -> Replies {
        let calls = calls.map(move |call| self.call(&peer, call));
        calls.buffered(64).boxed()
    }
}

/// Replicates one entry per index. Returns the peer's requests and the task with the responses.
fn replicate(
    indexes: Vec<u64>,
) -> (
    UnboundedReceiver<Request>,
    tokio::task::JoinHandle<Vec<RpcResult<AppendResult>>>,
) {
    let (sender, requests) = unbounded_channel();
    let transport = PeerTransport::messages(TestPeer(sender));
    let timeouts = RaftTimeouts::default();
    let mut network = Network {
        local_id: 1,
        peer_acks: Arc::default(),
        peers: Arc::new(Peers::new(Some(transport), Vec::new(), &timeouts)),
        timeouts,
        #[cfg(feature = "mutants")]
        acknowledged: Arc::default(),
    };
    let task = tokio::spawn(async move {
        let mut link = network.new_client(2, &Peer::default()).await;
        let input = stream::iter(indexes).map(append);
        let responses = link.stream_append(input, RPCOption::new(Duration::ZERO));
        responses.await.unwrap().collect().await
    });
    (requests, task)
}

fn append(index: u64) -> AppendEntriesRequest<Types> {
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(1, 1, index - 1)),
        entries: vec![Entry {
            log_id: log_id(1, 1, index),
            payload: EntryPayload::Blank,
        }],
        leader_commit: None,
    }
}

#[tokio::test(start_paused = true)]
async fn appends_do_not_wait_for_earlier_responses() {
    let (mut requests, responses) = replicate(vec![5, 6]);
    let sent = [
        requests.recv().await.unwrap(),
        requests.recv().await.unwrap(),
    ];
    let matched = [5, 6].map(|index| Ok(Some(log_id(1, 1, index))));
    for ((_, respond), matched) in sent.into_iter().zip(matched.clone()) {
        respond.send(matched).unwrap();
    }
    assert_eq!(responses.await.unwrap(), matched.map(Ok));
}

#[tokio::test(start_paused = true)]
async fn silent_peer_ends_the_stream() {
    let (_requests, responses) = replicate(vec![5, 6]);
    let responses = responses.await.unwrap();
    assert!(matches!(responses[..], [Err(RPCError::Unreachable(_))]));
}

/// openraft asserts that a follower never loses acknowledged entries.
#[tokio::test(start_paused = true)]
async fn follower_log_reversion_is_rejected_and_reported() {
    let (mut requests, responses) = replicate(vec![5, 6]);
    let entry = log_id(1, 1, 5);
    for response in [
        Ok(Some(entry)),
        Err(AppendError::Conflict {
            log_id: entry,
            hint: None,
        }),
    ] {
        requests.recv().await.unwrap().1.send(response).unwrap();
    }
    let (report, _respond) = requests.recv().await.unwrap();
    assert!(matches!(report, PeerRpc::RollbackCheck(_)), "{report:?}");
    let responses = responses.await.unwrap();
    assert!(matches!(
        responses[..],
        [Ok(Ok(_)), Err(RPCError::Unreachable(_))]
    ));
}
