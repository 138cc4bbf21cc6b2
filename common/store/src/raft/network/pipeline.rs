//! Sends a leader's appends to one follower on a stream, without waiting for responses in between.

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt as _;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::stream::{self, BoxStream};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep_until};

use crate::cluster::peer::client::{RpcTracker, decode};
use crate::cluster::peer::rpc::RpcError;
use crate::cluster::peer::transport::Replies;
use crate::raft::network::{PeerNetwork, RpcResult, SentAppend, unreachable};
use crate::raft::stored::Stored;
use crate::raft::types::{AppendResult, Types};

/// Bytes of unanswered requests at which sending pauses.
const MAX_IN_FLIGHT_BYTES: usize = 8 << 20;
/// Time added to the response timeout per byte of a request, which allows for 2 Mbit/s.
const TIME_PER_BYTE: Duration = Duration::from_micros(4);

type Requests = BoxStream<'static, AppendEntriesRequest<Types>>;

struct Pipeline<'a> {
    link: &'a PeerNetwork,
    /// `None` once openraft has nothing more to send.
    input: Option<Requests>,
    /// Opened with the first request, which openraft delays after a failure.
    stream: Option<(UnboundedSender<Vec<u8>>, Replies)>,
    in_flight: VecDeque<InFlight<'a>>,
    in_flight_bytes: usize,
    /// When the wait for the oldest request in flight began.
    waiting_since: Instant,
}

struct InFlight<'a> {
    sent: SentAppend,
    bytes: usize,
    tracker: RpcTracker<'a>,
}

/// Returns the responses to `input`, in order, up to the first that is not a success.
pub(super) fn replicate(
    link: &PeerNetwork,
    input: Requests,
) -> BoxStream<'_, RpcResult<AppendResult>> {
    let pipeline = Pipeline {
        link,
        input: Some(input),
        stream: None,
        in_flight: VecDeque::new(),
        in_flight_bytes: 0,
        waiting_since: Instant::now(),
    };
    let responses = stream::unfold(Some(pipeline), |pipeline| async move {
        let mut pipeline = pipeline?;
        let response = pipeline.next_response().await.transpose()?;
        let succeeded = matches!(response, Ok(Ok(_)));
        Some((response, succeeded.then_some(pipeline)))
    });
    responses.boxed()
}

impl Pipeline<'_> {
    /// Sends requests until a response arrives. Returns `None` when all requests are answered.
    async fn next_response(&mut self) -> RpcResult<Option<AppendResult>> {
        while self.input.is_some() || !self.in_flight.is_empty() {
            let oldest_bytes = self.in_flight.front().map_or(0, |oldest| oldest.bytes);
            let deadline = self.waiting_since
                + self.link.network.timeouts.election()
                + TIME_PER_BYTE * u32::try_from(oldest_bytes).unwrap_or(u32::MAX);
            let has_room = self.in_flight_bytes < MAX_IN_FLIGHT_BYTES;
            let replies = self.stream.as_mut().map(|(_, replies)| replies);
            tokio::select! {
                biased;
                reply = next(replies) => return self.receive(reply).await.map(Some),
                request = next(self.input.as_mut()), if has_room => match request {
                    Some(request) => self.send(request)?,
                    None => self.input = None,
                },
                () = sleep_until(deadline), if !self.in_flight.is_empty() => {
                    return Err(unreachable(&format!("{} is not responding", self.link.peer.name)));
                }
            }
        }
        Ok(None)
    }

    fn send(&mut self, request: AppendEntriesRequest<Types>) -> RpcResult<()> {
        let link = self.link;
        let peers = &link.network.peers;
        #[cfg(feature = "mutants")]
        let mut request = request;
        #[cfg(feature = "mutants")]
        let stale_ack = link.withhold_acknowledged(&mut request);
        let (sent, request) = PeerNetwork::prepare(&request)?;
        #[cfg(feature = "mutants")]
        let sent = SentAppend { stale_ack, ..sent };
        if self.in_flight.is_empty() {
            self.waiting_since = Instant::now();
        }
        self.in_flight_bytes += request.len();
        self.in_flight.push_back(InFlight {
            sent,
            bytes: request.len(),
            tracker: peers.track_append(link.target),
        });
        let (requests, _) = self.stream.get_or_insert_with(|| {
            let (requests, queue) = unbounded();
            let replies = peers.append_stream(link.target, &link.peer, queue.boxed());
            (requests, replies)
        });
        // If the stream has closed, its replies end with the reason.
        let _ = requests.unbounded_send(request);
        Ok(())
    }

    async fn receive(
        &mut self,
        reply: Option<Result<Vec<u8>, RpcError>>,
    ) -> RpcResult<AppendResult> {
        let (Some(reply), Some(request)) = (reply, self.in_flight.pop_front()) else {
            return Err(unreachable(&"the stream was closed"));
        };
        self.in_flight_bytes -= request.bytes;
        self.waiting_since = Instant::now();
        request.tracker.finish(&reply);
        let response = reply.and_then(|reply| decode(&self.link.peer, &reply));
        let Stored(response) = response.map_err(|error| unreachable(&error))?;
        self.link.check_and_record_ack(request.sent, response).await
    }
}

/// Returns the next item of a stream, or waits forever if there is no stream.
async fn next<T>(stream: Option<&mut BoxStream<'static, T>>) -> Option<T> {
    match stream {
        Some(stream) => stream.next().await,
        None => std::future::pending().await,
    }
}
