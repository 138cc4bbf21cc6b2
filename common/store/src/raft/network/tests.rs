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

/// A peer that acknowledges every entry but later reports a conflict for it. Signals each request
/// on the channel.
struct ForgetfulPeer(tokio::sync::mpsc::UnboundedSender<()>);

impl ForgetfulPeer {
    fn append(&self, payload: &[u8]) -> pb::RaftReply {
        let request: AppendEntriesRequest<Types> = codec::decode(payload).unwrap();
        let conflict = request.entries.is_empty() && request.prev_log_id.is_some();
        let response: Result<_, RaftError<u64>> = Ok(if conflict {
            AppendEntriesResponse::<u64>::Conflict
        } else {
            AppendEntriesResponse::Success
        });
        let result = codec::encode(&response).unwrap();
        self.0.send(()).unwrap();
        pb::RaftReply { result }
    }
}

#[tonic::async_trait]
impl RaftPeer for ForgetfulPeer {
    async fn call(
        &self,
        request: Request<pb::RaftRequest>,
    ) -> Result<Response<pb::RaftReply>, Status> {
        match PeerRpc::from_bytes(&request.into_inner().payload).unwrap() {
            PeerRpc::Append(payload) => Ok(Response::new(self.append(&payload))),
            PeerRpc::RollbackCheck(_) => {
                self.0.send(()).unwrap();
                Err(Status::unimplemented(""))
            }
            other => panic!("{other:?}"),
        }
    }

    type AppendStreamStream = BoxStream<'static, Result<pb::RaftReply, Status>>;

    async fn append_stream(
        &self,
        request: Request<Streaming<pb::RaftRequest>>,
    ) -> Result<Response<Self::AppendStreamStream>, Status> {
        let peer = Self(self.0.clone());
        let responses = request.into_inner();
        let responses = responses.map(move |request| Ok(peer.append(&request?.payload)));
        Ok(Response::new(responses.boxed()))
    }
}

/// Returns a network to one peer, for a node whose log is durable up to index 4 and has early-acked
/// index 5.
async fn network() -> (
    FlushProgress,
    PeerNetwork,
    tokio::sync::mpsc::UnboundedReceiver<()>,
) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    let (sender, received) = tokio::sync::mpsc::unbounded_channel();
    let service = RaftPeerServer::new(ForgetfulPeer(sender));
    let server = Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    let member = Member::new("peer", &address.to_string());
    let progress = FlushProgress::new(5);
    let mut network = Network {
        local_id: 1,
        peer_acks: Arc::default(),
        peers: Arc::new(Peers::new(
            Some(PeerTransport::plaintext()),
            vec![member.clone()],
            &RaftTimeouts::default(),
        )),
        flush_progress: progress.clone(),
        max_stall: Duration::from_secs(3600),
        #[cfg(feature = "mutants")]
        acknowledged: Arc::default(),
    };
    let peer = Peer::from(&member);
    let network = network.new_client(member.id, &peer).await;
    progress.record_early_ack(6);
    (progress, network, received)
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
async fn peer_response_is_held_until_entry_is_locally_durable() {
    let (progress, mut network, mut received) = network().await;
    let (request, option) = append();
    let mut response = std::pin::pin!(network.append_entries(request, option));
    // The peer has responded, but the response must be held back.
    tokio::select! {
        biased;
        response = &mut response => panic!("{response:?}"),
        signal = received.recv() => assert_eq!(signal, Some(())),
    }
    for _ in 0..100 {
        tokio::select! {
            biased;
            response = &mut response => panic!("{response:?}"),
            () = tokio::task::yield_now() => {}
        }
    }
    progress.advance(6);
    assert!(matches!(response.await, Ok(AppendEntriesResponse::Success)));
}

#[tokio::test]
async fn peer_response_is_rejected_after_disk_failure() {
    let (progress, mut network, _received) = network().await;
    progress.fail();
    let (request, option) = append();
    let response = network.append_entries(request, option).await;
    assert!(
        matches!(response, Err(RPCError::Network(_))),
        "{response:?}"
    );
}

#[tokio::test]
async fn leader_with_stalled_disk_sends_no_heartbeat() {
    let (_progress, mut network, mut received) = network().await;
    network.max_stall = Duration::ZERO;
    let (mut request, option) = append();
    request.entries.clear();
    let response = network.append_entries(request, option).await;
    assert!(
        matches!(response, Err(RPCError::Unreachable(_))),
        "{response:?}"
    );
    assert!(received.try_recv().is_err());
}

/// openraft asserts that a follower never loses acknowledged entries.
#[tokio::test]
async fn follower_log_reversion_is_rejected_and_reported() {
    let (progress, mut network, mut received) = network().await;
    progress.advance(6);
    let (request, option) = append();
    network
        .append_entries(request, option.clone())
        .await
        .unwrap();
    received.recv().await.unwrap();
    let (mut request, _) = append();
    request.prev_log_id = request.entries.pop().map(|entry| entry.log_id);
    let response = network.append_entries(request, option).await;
    assert!(
        matches!(response, Err(RPCError::Unreachable(_))),
        "{response:?}"
    );
    // One request is the append, and the other is the rollback check.
    received.recv().await.unwrap();
    received.recv().await.unwrap();
}
