//! Sends `AppendEntries` RPCs to a peer sequentially over one gRPC stream.
//!
//! A unary call per append would cost headers, a task and several wakeups on both sides, twice per
//! commit and peer. The stream is dropped after a failure or a canceled call, because a late
//! response would otherwise be matched to the next request.

use futures::SinkExt as _;
use futures::channel::mpsc;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;

/// An open stream to one peer.
#[derive(Debug)]
pub(crate) struct AppendStream {
    requests: mpsc::Sender<pb::RaftRequest>,
    responses: Streaming<pb::RaftReply>,
}

impl AppendStream {
    /// Sends a request and waits for the response, opening the stream if necessary. The stream is
    /// kept only on success.
    pub(super) async fn send(
        cached_stream: &mut Option<Self>,
        client: RaftPeerClient<Channel>,
        request: pb::RaftRequest,
    ) -> Result<Vec<u8>, Status> {
        let mut stream = match cached_stream.take() {
            Some(stream) => stream,
            None => Self::open(client).await?,
        };
        // If the stream has closed, the read below returns the error.
        let _ = stream.requests.send(request).await;
        let response = stream.responses.message().await?;
        let response = response.ok_or_else(|| Status::unavailable("the peer closed the stream"))?;
        *cached_stream = Some(stream);
        Ok(response.result)
    }

    async fn open(mut client: RaftPeerClient<Channel>) -> Result<Self, Status> {
        let (requests, queue) = mpsc::channel(1);
        let responses = client.append_stream(queue).await?.into_inner();
        Ok(Self {
            requests,
            responses,
        })
    }
}
