use std::net::SocketAddr;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use openraft::CommittedLeaderId;
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_server::{RaftPeer, RaftPeerServer};

use crate::cluster::members::Member;
use crate::cluster::peer::transport::PeerTransport;
use crate::config::RaftTimeouts;

use super::*;

/// A peer that takes every entry and says when it has, but denies later that it has any.
struct Willing(tokio::sync::mpsc::UnboundedSender<()>);

impl Willing {
    fn append(&self, payload: &[u8]) -> pb::RaftReply {
        let request: AppendEntriesRequest<Types> = codec::decode(payload).unwrap();
        let denies = request.entries.is_empty() && request.prev_log_id.is_some();
        let answer: Result<_, RaftError<u64>> = Ok(if denies {
            AppendEntriesResponse::<u64>::Conflict
        } else {
            AppendEntriesResponse::Success
        });
        let result = codec::encode(&answer).unwrap();
        self.0.send(()).unwrap();
        pb::RaftReply { result }
    }
}

#[tonic::async_trait]
impl RaftPeer for Willing {
    async fn ask(
        &self,
        request: Request<pb::RaftRequest>,
    ) -> Result<Response<pb::RaftReply>, Status> {
        match PeerRpc::from_bytes(&request.into_inner().payload).unwrap() {
            PeerRpc::Append(payload) => Ok(Response::new(self.append(&payload))),
            PeerRpc::Recall(_) => {
                self.0.send(()).unwrap();
                Err(Status::unimplemented(""))
            }
            other => panic!("{other:?}"),
        }
    }

    type FollowStream = BoxStream<'static, Result<pb::RaftReply, Status>>;

    async fn follow(
        &self,
        request: Request<Streaming<pb::RaftRequest>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let this = Self(self.0.clone());
        let answers = request.into_inner();
        let answers = answers.map(move |question| Ok(this.append(&question?.payload)));
        Ok(Response::new(answers.boxed()))
    }
}

/// A network to one peer, of a node whose log is durable up to index 4 and which counts an append of index 5 early.
async fn network() -> (
    FlushProgress,
    PeerNetwork,
    tokio::sync::mpsc::UnboundedReceiver<()>,
) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    let (sender, received) = tokio::sync::mpsc::unbounded_channel();
    let service = RaftPeerServer::new(Willing(sender));
    let server = Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    let member = Member::new("peer", &address.to_string());
    let durable = FlushProgress::new(5);
    let mut network = Network {
        this: 1,
        promises: Arc::default(),
        peers: Arc::new(Peers::new(
            Some(PeerTransport::plaintext()),
            vec![member.clone()],
            &RaftTimeouts::default(),
        )),
        durable: durable.clone(),
        longest_stall: Duration::from_secs(3600),
        #[cfg(feature = "mutants")]
        acknowledged: Arc::default(),
    };
    let peer = Peer::from(&member);
    let network = network.new_client(member.id, &peer).await;
    durable.note_early(6);
    (durable, network, received)
}

fn append() -> (AppendEntriesRequest<Types>, RPCOption) {
    let id = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
    let entry = openraft::Entry {
        log_id: id(5),
        payload: openraft::EntryPayload::Blank,
    };
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(id(4)),
        entries: vec![entry],
        leader_commit: None,
    };
    (request, RPCOption::new(Duration::from_secs(60)))
}

#[tokio::test]
async fn a_peers_answer_counts_only_once_the_entry_is_on_this_nodes_disk_too() {
    let (durable, mut network, mut received) = network().await;
    let (request, option) = append();
    let mut answer = std::pin::pin!(network.append_entries(request, option));
    // The peer has it and has answered, but the answer does not come out.
    tokio::select! {
        biased;
        answer = &mut answer => panic!("{answer:?}"),
        got = received.recv() => assert_eq!(got, Some(())),
    }
    for _ in 0..100 {
        tokio::select! {
            biased;
            answer = &mut answer => panic!("{answer:?}"),
            () = tokio::task::yield_now() => {}
        }
    }
    durable.reached(6);
    assert!(matches!(answer.await, Ok(AppendEntriesResponse::Success)));
}

#[tokio::test]
async fn with_a_failed_disk_no_peers_answer_counts() {
    let (durable, mut network, _received) = network().await;
    durable.fail();
    let (request, option) = append();
    let answer = network.append_entries(request, option).await;
    assert!(matches!(answer, Err(RPCError::Network(_))), "{answer:?}");
}

#[tokio::test]
async fn a_leader_whose_disk_hangs_gives_no_sign_of_life() {
    let (_durable, mut network, mut received) = network().await;
    network.longest_stall = Duration::ZERO;
    let (mut request, option) = append();
    request.entries.clear();
    let answer = network.append_entries(request, option).await;
    assert!(
        matches!(answer, Err(RPCError::Unreachable(_))),
        "{answer:?}"
    );
    assert!(received.try_recv().is_err());
}

/// openraft asserts that a follower keeps what it has acknowledged.
#[tokio::test]
async fn a_peer_that_takes_back_what_it_acknowledged_is_not_believed_and_is_told() {
    let (durable, mut network, mut received) = network().await;
    durable.reached(6);
    let (request, option) = append();
    network
        .append_entries(request, option.clone())
        .await
        .unwrap();
    received.recv().await.unwrap();
    let (mut request, _) = append();
    request.prev_log_id = request.entries.pop().map(|entry| entry.log_id);
    let answer = network.append_entries(request, option).await;
    assert!(
        matches!(answer, Err(RPCError::Unreachable(_))),
        "{answer:?}"
    );
    // One for the append, one for what it was told.
    received.recv().await.unwrap();
    received.recv().await.unwrap();
}
