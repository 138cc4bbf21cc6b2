//! Runs a KDS state machine over a gRPC stream. This is the only async module in the crate.
//!
//! The driver feeds events to the state machine and performs the resulting actions. Outgoing
//! messages go to a bounded channel that tonic drains, so reading never blocks on writing
//! (kds §10.1 "stuck sync"). The caller closes streams with [`CloseReason::status`], never with OK
//! (kds §6.2).

use std::collections::VecDeque;
use std::error::Error as _;
use std::pin::Pin;
use std::time::Duration;

use futures::future::OptionFuture;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_resource::KindName;

use crate::fencing::PendingApproval;
use crate::kuma::{self, KdsPeer, NodeInfo};
use crate::receiver::{self, Receiver, ReceiverError, Transaction};
use crate::sender::{self, Sender, SenderError};

#[cfg(test)]
mod tests;

/// Capacity of the outgoing queue. It exceeds what the state machines have in flight, which is one
/// message per type.
pub const QUEUE_CAPACITY: usize = 1024;
/// How long the peer has to acknowledge a response (kds §10.2 P4).
pub const ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// How long other types wait for Mesh to be synced first (kds §10.2 P6).
pub const MESH_SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a stream ended.
#[derive(Debug, thiserror::Error)]
pub enum CloseReason {
    /// The peer closed the stream.
    #[error("stream closed by peer")]
    Closed,
    /// The peer or the connection failed.
    #[error("{}", describe_failure(.0))]
    Failed(Status),
    /// The sender state machine failed.
    #[error(transparent)]
    Sender(#[from] SenderError),
    /// The receiver state machine failed.
    #[error(transparent)]
    Receiver(#[from] ReceiverError),
    /// The peer did not acknowledge a response in time.
    #[error("timed out after {}s waiting for the peer to acknowledge {type_name} response {nonce}", ACK_TIMEOUT.as_secs())]
    AckTimeout {
        /// The resource type.
        type_name: String,
        /// Nonce of the response.
        nonce: String,
    },
    /// The outgoing queue is full.
    #[error("peer is not reading from the stream: {QUEUE_CAPACITY} messages are queued")]
    QueueFull,
    /// This side closed the stream.
    #[error("stream closed by this control plane")]
    Stopped,
}

impl CloseReason {
    /// Returns the gRPC status to close a server stream with.
    pub fn status(&self) -> Status {
        // The server counts oversized messages by these codes.
        if let Self::Failed(status) = self
            && matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted)
        {
            return status.clone();
        }
        Status::unavailable(self.to_string())
    }
}

/// Formats a stream failure for operators. A status with a source error was created locally by the
/// transport, and its message contains library internals.
fn describe_failure(status: &Status) -> String {
    if status.source().is_some() {
        return "connection lost".to_owned();
    }
    let message = match status.message() {
        "" => status.code().description(),
        message => message,
    };
    format!("stream failed: {message}")
}

/// Waits for the first request of a stream. Returns the peer that it describes, and the stream with
/// that request put back.
///
/// # Errors
/// Fails if the stream closes or fails before the first request.
pub async fn peek_peer<S>(
    mut requests: S,
) -> Result<
    (
        KdsPeer,
        impl Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin,
    ),
    CloseReason,
>
where
    S: Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin,
{
    let first = requests
        .next()
        .await
        .ok_or(CloseReason::Closed)?
        .map_err(CloseReason::Failed)?;
    let peer = first
        .node
        .as_ref()
        .map(KdsPeer::from_node)
        .unwrap_or_default();
    Ok((peer, stream::iter([Ok(first)]).chain(requests)))
}

/// Converts queued sender responses to messages. Each message is encoded only when it is written.
pub fn encode_responses(
    queue: mpsc::Receiver<sender::SenderResponse>,
    identifier: String,
) -> impl Stream<Item = DeltaDiscoveryResponse> {
    ReceiverStream::new(queue).map(move |response| kuma::encode_response(&response, &identifier))
}

/// Converts queued receiver requests to messages.
pub fn encode_requests(
    queue: mpsc::Receiver<receiver::ReceiverRequest>,
    node: NodeInfo,
) -> impl Stream<Item = DeltaDiscoveryRequest> {
    ReceiverStream::new(queue).map(request_encoder(node))
}

/// Returns a function that converts the requests of one stream to messages, in order.
pub fn request_encoder(
    node: NodeInfo,
) -> impl FnMut(receiver::ReceiverRequest) -> DeltaDiscoveryRequest {
    let mut is_first = true;
    move |request| {
        // A Torii peer reads the metadata of the first request, and the copies would be most of
        // what a resuming stream sends.
        let repeats_node = !std::mem::take(&mut is_first) && request.offer.is_some();
        let mut request = kuma::encode_request(request, &node);
        if repeats_node && let Some(node) = &mut request.node {
            node.metadata = None;
        }
        request
    }
}

/// Builds a server stream that ends with the status sent on `close_status`, or with `UNAVAILABLE`
/// if the channel is dropped.
pub fn with_close_status<T>(
    items: impl Stream<Item = T>,
    close_status: oneshot::Receiver<Status>,
) -> impl Stream<Item = Result<T, Status>> {
    let close_status =
        close_status.map(|status| Err(status.unwrap_or_else(|_| CloseReason::Stopped.status())));
    items.map(Ok).chain(stream::once(close_status))
}

/// Runs a sender until the stream ends.
///
/// `updates` delivers [`sender::SenderEvent::Loaded`], [`sender::SenderEvent::Changed`] and
/// [`sender::SenderEvent::Retry`]. Closing it stops the driver. `notify` receives every action
/// other than sending a message.
pub async fn run_sender<S>(
    mut sender: Sender,
    mut requests: S,
    queue: mpsc::Sender<sender::SenderResponse>,
    mut updates: mpsc::Receiver<sender::SenderEvent>,
    mut notify: impl FnMut(sender::SenderAction),
) -> CloseReason
where
    S: Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin,
{
    let mut timers = Timers::default();
    let mut is_synced = false;
    let mut answered = None;
    let mut next_digest = digest_deadline(&sender);
    loop {
        let event = tokio::select! {
            request = requests.next() => match request {
                Some(Ok(request)) => kuma::decode_request(request),
                Some(Err(status)) => return CloseReason::Failed(status),
                None => return CloseReason::Closed,
            },
            event = updates.recv() => match event {
                Some(event) => event,
                None => return CloseReason::Stopped,
            },
            () = sleep_until(timers.deadline()) => match timers.check_ack_timeout() {
                Some(end) => return end,
                None => sender::SenderEvent::MeshWaitTimeout,
            },
            Some(()) = OptionFuture::from(next_digest.map(sleep_until)) => {
                next_digest = digest_deadline(&sender);
                sender::SenderEvent::Verify
            },
        };
        let actions = match sender.handle(event) {
            Ok(actions) => actions,
            Err(error) => return error.into(),
        };
        for action in actions {
            match action {
                sender::SenderAction::Send(response) => {
                    timers.record_sent(&response);
                    if let Err(error) = queue.try_send(response) {
                        return queue_error(&error);
                    }
                }
                other => notify(other),
            }
        }
        if !is_synced && sender.is_synced() {
            is_synced = true;
            notify(sender::SenderAction::Synced);
        }
        if let Some(checkpoint) = sender.answered_checkpoint() {
            let result = Some((checkpoint.clone(), sender.subscribed_types().count()));
            if answered != result {
                answered = result;
                let types = sender.subscribed_types().cloned().collect();
                notify(sender::SenderAction::Answered(checkpoint.clone(), types));
            }
        }
        timers.update(&sender);
    }
}

/// Returns when the next digests are due. The seed spreads out the streams that opened together.
fn digest_deadline(sender: &Sender) -> Option<Instant> {
    let sender::DigestConfig { seed, interval } = sender.digests()?;
    Some(Instant::now() + interval.mul_f64(0.75 + (seed.0 % 500) as f64 / 1000.0))
}

/// Runs a receiver until the stream ends.
///
/// `control` delivers [`receiver::ReceiverEvent::Accepted`] and [`receiver::ReceiverEvent::Retry`].
/// Closing it stops the driver. `store` makes a transaction durable, and an error from it ends the
/// stream. `notify` is called when the initial sync needs operator approval.
pub async fn run_receiver<S, F>(
    mut receiver: Receiver,
    mut responses: S,
    queue: mpsc::Sender<receiver::ReceiverRequest>,
    mut control: mpsc::Receiver<receiver::ReceiverEvent>,
    mut store: impl FnMut(Transaction) -> F,
    mut notify: impl FnMut(PendingApproval),
) -> CloseReason
where
    S: Stream<Item = Result<DeltaDiscoveryResponse, Status>> + Unpin,
    F: Future<Output = Result<(), String>>,
{
    let mut pending_commit: Option<Pin<Box<F>>> = None;
    let mut events = VecDeque::from([receiver::ReceiverEvent::Start]);
    let mut idle = true;
    loop {
        while let Some(event) = events.pop_front() {
            for action in receiver.handle(event) {
                match action {
                    receiver::ReceiverAction::Send(request) => {
                        if let Err(error) = queue.try_send(request) {
                            return queue_error(&error);
                        }
                    }
                    receiver::ReceiverAction::Commit(transaction) => {
                        pending_commit = Some(Box::pin(store(transaction)))
                    }
                    receiver::ReceiverAction::NeedsApproval(approval) => notify(approval),
                    receiver::ReceiverAction::Close(error) => return error.into(),
                }
            }
        }
        // A foreign peer sends no checkpoints, so its transaction ends when no more responses are
        // buffered.
        let next = responses.next().now_or_never();
        if next.is_none() && !idle {
            idle = true;
            events.push_back(receiver::ReceiverEvent::Idle);
            continue;
        }
        let next = match next {
            Some(next) => next,
            None => tokio::select! {
                next = responses.next() => next,
                result = wait_for_commit(&mut pending_commit) => {
                    pending_commit = None;
                    idle = false;
                    events.push_back(result.map_or_else(receiver::ReceiverEvent::Failed, |()| receiver::ReceiverEvent::Committed));
                    continue;
                },
                event = control.recv() => match event {
                    Some(event) => {
                        events.push_back(event);
                        continue;
                    }
                    None => return CloseReason::Stopped,
                },
            },
        };
        match next {
            Some(Ok(response)) => {
                idle = false;
                events.push_back(receiver::ReceiverEvent::Response(kuma::decode_response(
                    response,
                )));
            }
            Some(Err(status)) => return CloseReason::Failed(status),
            None => return CloseReason::Closed,
        }
    }
}

/// Waits for the in-flight commit. Never completes if there is none.
async fn wait_for_commit<F>(pending_commit: &mut Option<Pin<Box<F>>>) -> Result<(), String>
where
    F: Future<Output = Result<(), String>>,
{
    match pending_commit {
        Some(pending_commit) => pending_commit.await,
        None => std::future::pending().await,
    }
}

fn queue_error<T>(error: &mpsc::error::TrySendError<T>) -> CloseReason {
    match error {
        mpsc::error::TrySendError::Full(_) => CloseReason::QueueFull,
        mpsc::error::TrySendError::Closed(_) => CloseReason::Closed,
    }
}

/// Tracks how long the sender has been waiting for each ACK and for the Mesh sync.
#[derive(Debug, Default)]
struct Timers {
    /// The type, nonce and time of the oldest unacknowledged response, and of later ones.
    sent: VecDeque<(KindName, String, Instant)>,
    waiting_for_mesh_since: Option<Instant>,
}

impl Timers {
    fn record_sent(&mut self, response: &sender::SenderResponse) {
        let type_name = response.type_name.clone();
        let nonce = response.nonce.clone();
        self.sent.push_back((type_name, nonce, Instant::now()));
    }

    fn update(&mut self, sender: &Sender) {
        let is_awaited = |(type_name, nonce, _): &(KindName, String, Instant)| {
            sender.pending_nonce(type_name) == Some(nonce)
        };
        while self.sent.front().is_some_and(|oldest| !is_awaited(oldest)) {
            self.sent.pop_front();
        }
        // A peer that withholds one ACK must not make the queue grow with its other requests.
        if self.sent.len() > 2 * sender::MAX_TYPES {
            self.sent.retain(is_awaited);
        }
        let now = Instant::now();
        self.waiting_for_mesh_since = sender
            .is_waiting_for_mesh()
            .then(|| self.waiting_for_mesh_since.unwrap_or(now));
    }

    fn deadline(&self) -> Instant {
        let ack = self.sent.front().map(|(_, _, since)| *since + ACK_TIMEOUT);
        let mesh = self
            .waiting_for_mesh_since
            .iter()
            .map(|since| *since + MESH_SYNC_TIMEOUT);
        // If no timer is pending, use a distant deadline. Nothing happens when it passes.
        mesh.chain(ack)
            .min()
            .unwrap_or_else(|| Instant::now() + ACK_TIMEOUT * 60)
    }

    fn check_ack_timeout(&self) -> Option<CloseReason> {
        let (type_name, nonce, since) = self.sent.front()?;
        (since.elapsed() >= ACK_TIMEOUT).then(|| CloseReason::AckTimeout {
            type_name: type_name.to_string(),
            nonce: nonce.clone(),
        })
    }
}
