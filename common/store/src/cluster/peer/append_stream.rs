//! Entries for a peer, one append after another on one stream.
//!
//! A call of its own for each would pay for headers, a task and several wake-ups on both sides, twice a commit and peer.
//! After a failure, or when the caller has not waited for the answer, the line is dropped: it would take the answer to one
//! question for that to the next.

use futures::SinkExt as _;
use futures::channel::mpsc;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;

/// An open stream to one peer.
#[derive(Debug)]
pub(crate) struct AppendStream {
    questions: mpsc::Sender<pb::RaftRequest>,
    answers: Streaming<pb::RaftReply>,
}

impl AppendStream {
    /// Asks on a line, which is opened when there is none, and waits for the answer. Only with an answer the line stays.
    pub(super) async fn ask(
        line: &mut Option<Self>,
        client: RaftPeerClient<Channel>,
        question: pb::RaftRequest,
    ) -> Result<Vec<u8>, Status> {
        let mut open = match line.take() {
            Some(open) => open,
            None => Self::open(client).await?,
        };
        // If the stream has ended, it says why below.
        let _ = open.questions.send(question).await;
        let answer = open.answers.message().await?;
        let answer = answer.ok_or_else(|| Status::unavailable("it has ended the stream"))?;
        *line = Some(open);
        Ok(answer.result)
    }

    async fn open(mut client: RaftPeerClient<Channel>) -> Result<Self, Status> {
        let (questions, queue) = mpsc::channel(1);
        let answers = client.follow(queue).await?.into_inner();
        Ok(Self { questions, answers })
    }
}
