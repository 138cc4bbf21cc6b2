//! Drives a [`Session`] over one gRPC stream. Contains no ordering logic.

use std::collections::BTreeSet;
use std::error::Error;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use h2::Reason;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_stream::{Stream as _, StreamExt as _};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, Streaming};

use torii_proto::codec::HasLayout;
use torii_proto::envoy::config::core::v3::Node;
use torii_render::TypeUrl;
use torii_runtime::PeerInfo;
use torii_runtime::rejection_log::{untrusted, untrusted_message};

use crate::frames::FramedMessage;
use crate::message::{
    AnsweredConfig, DesiredConfig, ProxyEvent, SessionAction, SessionEvent, SessionRequest,
    SessionResponse, Timer,
};
use crate::metrics::StageTimes;
use crate::session::{Session, XdsVariant};
use crate::status::{AccessRevoked, DisconnectReason, ProxyReporter};

/// Wire format of one xDS variant.
pub(crate) trait XdsProtocol: Default + Send + 'static {
    /// Request message type.
    type Request: HasLayout + 'static;
    /// The variant that this format implements.
    const VARIANT: XdsVariant;

    /// Returns the type URL of a request.
    fn type_url(message: &Self::Request) -> &str;
    /// Takes the node from a request. Only the first request of a stream must include it.
    fn take_node(message: &mut Self::Request) -> Option<Node>;
    /// Converts a request to the variant-independent form.
    fn decode_request(&mut self, type_url: TypeUrl, message: Self::Request) -> SessionRequest;
    /// Encodes and frames a response.
    fn encode_response(
        &mut self,
        response: SessionResponse,
        identifier: &str,
        version: String,
    ) -> FramedMessage;
}

/// Time to wait for the inbound half of a stream to close after the outbound half has closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How a node that forwards a stream tells the leader that the client has closed its connection cleanly.
const FORWARDED_CLOSE: Reason = Reason::STREAM_CLOSED;

type BoxError = Box<dyn Error + Send + Sync>;

/// Maximum number of queued requests that share their responses.
const MAX_REQUEST_BATCH: usize = 1_024;

/// Queue of responses to the client. An error becomes the final status of the stream.
pub(crate) type ResponseSender = mpsc::Sender<Result<FramedMessage, Status>>;

/// Runs the stream of an admitted proxy.
pub(crate) struct StreamDriver<W: XdsProtocol> {
    pub(crate) inbound: Streaming<W::Request>,
    pub(crate) peer: Option<PeerInfo>,
    /// Whether `torii dp run` runs the proxy.
    pub(crate) has_torii_agent: bool,
    /// Canceled when the client closes its side cleanly.
    pub(crate) client_closed: CancellationToken,
    pub(crate) outbound: ResponseSender,
    pub(crate) desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    pub(crate) reporter: ProxyReporter,
    pub(crate) identifier: Arc<str>,
    /// See [`Admission::version`](crate::Admission::version).
    pub(crate) version: Box<dyn Fn() -> String + Send + Sync>,
    pub(crate) node_id: String,
    pub(crate) warming_timeout: Duration,
    pub(crate) shutdown: CancellationToken,
}

/// Mutable state of a running stream.
struct StreamState<W: XdsProtocol> {
    protocol: W,
    session: Session,
    timers: BTreeSet<(Instant, Timer)>,
    times: StageTimes,
    /// The last reported result of `Session::answered`.
    answered: Option<AnsweredConfig>,
}

/// Why a stream ended.
enum StreamEnd {
    /// The client has said that it is shutting down.
    Stopped,
    /// The connection failed.
    Broken(Status),
    /// The zone closed the stream with this status.
    ServerClosed(Status),
}

impl StreamEnd {
    /// Returns the disconnect reason to show in the proxy's status.
    fn disconnect_reason(&self) -> DisconnectReason {
        match self {
            Self::Stopped => DisconnectReason::Stopped,
            Self::Broken(status) if reset_reason(status) == Some(Reason::INTERNAL_ERROR) => {
                DisconnectReason::Lost("Envoy exited or is not responding".to_owned())
            }
            Self::Broken(status) if reset_reason(status) == Some(Reason::CONNECT_ERROR) => {
                DisconnectReason::Lost(
                    "its connection to another node of the zone broke".to_owned(),
                )
            }
            Self::Broken(status) => DisconnectReason::Lost(status.message().to_owned()),
            Self::ServerClosed(status) if is_revocation(status) => {
                DisconnectReason::Revoked(status.message().to_owned())
            }
            Self::ServerClosed(status) => match status.code() {
                Code::Unauthenticated | Code::PermissionDenied => {
                    DisconnectReason::Rejected(status.message().to_owned())
                }
                _ => DisconnectReason::Lost(format!(
                    "closed by the zone control plane: {}",
                    status.message()
                )),
            },
        }
    }
}

fn is_revocation(status: &Status) -> bool {
    Error::source(status).is_some_and(<dyn Error>::is::<AccessRevoked>)
}

impl<W: XdsProtocol> StreamDriver<W> {
    /// Runs until either side closes the stream or `revoked` resolves. An error is the status to
    /// send to the client.
    pub(crate) async fn run(
        mut self: Box<Self>,
        first: Box<W::Request>,
        revoked: impl Future<Output = Status>,
    ) -> Result<(), Status> {
        let result = tokio::select! {
            biased;
            status = revoked => Err(status),
            result = self.event_loop(first) => result,
        };
        let end = match result {
            Ok(end) => end,
            // A send failed because the client is gone.
            Err(status) if status.code() == Code::Cancelled => self.wait_for_close().await,
            Err(status) => StreamEnd::ServerClosed(status),
        };
        self.reporter.set_disconnect_reason(end.disconnect_reason());
        match end {
            StreamEnd::Stopped => Ok(()),
            StreamEnd::Broken(status) | StreamEnd::ServerClosed(status) => Err(status),
        }
    }

    async fn event_loop(&mut self, mut first: Box<W::Request>) -> Result<StreamEnd, Status> {
        let mut state = StreamState {
            protocol: W::default(),
            session: Session::new(W::VARIANT),
            timers: BTreeSet::new(),
            times: StageTimes::default(),
            answered: None,
        };
        self.desired.mark_changed();
        let message = std::mem::take(&mut *first);
        // Moving out of a box does not free it, so drop it now instead of when the stream ends.
        drop(first);
        if let Some(event) = self.decode(&mut state, message)? {
            let actions = state.session.handle(event);
            self.perform(&mut state, actions).await?;
        }
        // Create these futures once, because each new one contends with all other streams to
        // register its waker.
        let shutdown = self.shutdown.clone();
        let mut stopping = pin!(shutdown.cancelled());
        let outbound = self.outbound.clone();
        let mut outbound_closed = pin!(outbound.closed());
        loop {
            let timer = state.timers.first().map(|(deadline, _)| *deadline);
            let expired = async {
                match timer {
                    Some(deadline) => sleep_until(deadline).await,
                    None => std::future::pending().await,
                }
            };
            let event = tokio::select! {
                () = &mut stopping => return Err(shutdown_status()),
                () = &mut outbound_closed => return Ok(self.wait_for_close().await),
                changed = self.desired.changed() => {
                    changed.map_err(|_| Status::unavailable("this zone instance no longer serves this proxy; reconnect"))?;
                    let desired = self.desired.borrow_and_update().clone();
                    if let Some(desired) = &desired {
                        state.times.on_desired(desired.revision);
                    }
                    desired.map(SessionEvent::Desired)
                }
                message = self.inbound.next() => match message {
                    Some(Ok(message)) => self.decode(&mut state, message)?,
                    last => return Ok(self.on_inbound_end(last)),
                },
                () = expired => {
                    let due = state.timers.pop_first();
                    due.map(|(_, timer)| SessionEvent::Expired(timer))
                }
            };
            if let Some(event) = event {
                let mut actions = Vec::new();
                state.session.record(event, &mut actions);
                let end = self.record_queued(&mut state, &mut actions).await;
                state.session.respond(&mut actions);
                let result = self.perform(&mut state, actions).await;
                if let Some(end) = end? {
                    return Ok(end);
                }
                result?;
            }
        }
    }

    /// Records the requests that have already arrived, without waiting for more. Returns how the client's
    /// side ended, if it has.
    async fn record_queued(
        &mut self,
        state: &mut StreamState<W>,
        actions: &mut Vec<SessionAction>,
    ) -> Result<Option<StreamEnd>, Status> {
        for _ in 0..MAX_REQUEST_BATCH {
            if state.session.exceeds_subscription_limit() {
                break;
            }
            let next =
                poll_fn(|context| Poll::Ready(Pin::new(&mut self.inbound).poll_next(context)))
                    .await;
            match next {
                Poll::Pending => break,
                Poll::Ready(Some(Ok(message))) => {
                    if let Some(event) = self.decode(state, message)? {
                        state.session.record(event, actions);
                    }
                }
                Poll::Ready(last) => return Ok(Some(self.on_inbound_end(last))),
            }
        }
        Ok(None)
    }

    /// Classifies how the client's side ended, and cancels `client_closed` if it closed cleanly.
    fn on_inbound_end<T>(&self, last: Option<Result<T, Status>>) -> StreamEnd {
        let Some(Err(status)) = last else {
            self.client_closed.cancel();
            return StreamEnd::Stopped;
        };
        // `torii dp run` ends the stream when it stops. It closes a connection when the zone does not respond.
        if !self.has_torii_agent && is_clean_close(&status, self.peer.as_ref()) {
            StreamEnd::Stopped
        } else {
            StreamEnd::Broken(status)
        }
    }

    /// Waits for the inbound half to end after the outbound half has closed, to find out why.
    async fn wait_for_close(&mut self) -> StreamEnd {
        loop {
            match tokio::time::timeout(CLOSE_TIMEOUT, self.inbound.next()).await {
                Ok(Some(Ok(_))) => {}
                Ok(last) => return self.on_inbound_end(last),
                Err(_) => return StreamEnd::Broken(Status::unavailable("client stopped reading")),
            }
        }
    }

    /// Converts a request to a session event. Returns `None` for an unsupported resource type.
    fn decode(
        &self,
        state: &mut StreamState<W>,
        mut message: W::Request,
    ) -> Result<Option<SessionEvent>, Status> {
        if let Some(node) = W::take_node(&mut message)
            && !node.id.is_empty()
            && node.id != self.node_id
        {
            return Err(Status::invalid_argument(format!(
                "node ID changed from {:?} to {:?} within a stream; open a new stream",
                self.node_id, node.id
            )));
        }
        let Some(type_url) = TypeUrl::parse(W::type_url(&message)) else {
            crate::metrics::record_unknown_type();
            tracing::warn!(node = %self.node_id, type_url = %untrusted(W::type_url(&message)), "proxy requested an unsupported resource type");
            return Ok(None);
        };
        let request = state.protocol.decode_request(type_url, message);
        tracing::debug!(
            node = %self.node_id, %type_url, ack = ?request.ack, subscribe = request.subscribe.len(), "request",
        );
        Ok(Some(SessionEvent::Request(request)))
    }

    async fn perform(
        &self,
        state: &mut StreamState<W>,
        actions: Vec<SessionAction>,
    ) -> Result<(), Status> {
        for action in actions {
            match action {
                SessionAction::Send(response) => {
                    crate::metrics::record_response(response.type_url);
                    self.reporter.record_sent();
                    tracing::debug!(
                        node = %self.node_id, type_url = %response.type_url, nonce = response.nonce,
                        upserts = response.upserts.len(), removals = response.removals.len(), "response",
                    );
                    let message = state.protocol.encode_response(
                        response,
                        &self.identifier,
                        (self.version)(),
                    );
                    self.send(message).await?;
                }
                SessionAction::SetTimer(timer) => {
                    let deadline = Instant::now() + timer.duration(self.warming_timeout);
                    state.timers.insert((deadline, timer));
                }
                SessionAction::Report(event) => {
                    if let ProxyEvent::Responded {
                        type_url,
                        error: Some(error),
                        ..
                    } = &event
                        && !state.session.has_trial()
                    {
                        crate::metrics::record_nack(*type_url);
                        tracing::warn!(node = %self.node_id, %type_url, error = %untrusted_message(error), "proxy rejected a response");
                    }
                    self.reporter.report(event);
                }
            }
        }
        state.times.on_progress(state.session.progress());
        if let Some(answered) = state.session.answered()
            && state.answered.as_ref() != Some(&answered)
        {
            state.answered = Some(answered.clone());
            self.reporter.set_answered(answered);
        }
        if state.session.exceeds_subscription_limit() {
            return Err(Status::resource_exhausted(
                "subscription limit exceeded: the proxy requested too many resource names",
            ));
        }
        Ok(())
    }

    async fn send(&self, message: FramedMessage) -> Result<(), Status> {
        let disconnected = || Status::cancelled("client disconnected");
        let message = match self.outbound.try_send(Ok(message)) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Closed(_)) => return Err(disconnected()),
            Err(TrySendError::Full(message)) => message,
        };
        tokio::select! {
            () = self.shutdown.cancelled() => Err(shutdown_status()),
            sent = self.outbound.send(message) => sent.map_err(|_| disconnected()),
        }
    }
}

/// Returns whether the client closed its connection cleanly.
///
/// On shutdown, Envoy sends a TLS `close_notify` without resetting the stream (observed with 1.40).
/// A killed or partitioned Envoy does not.
fn is_clean_close(error: &(dyn Error + 'static), peer: Option<&PeerInfo>) -> bool {
    if h2_error(error).is_some_and(h2::Error::is_io) {
        // h2 gives open streams the same error after a clean close and after a failed write.
        return peer.is_some_and(PeerInfo::has_closed);
    }
    reset_reason(error) == Some(FORWARDED_CLOSE)
}

/// Returns the error that the body of a request must have, after reading it failed with `error`.
///
/// tonic takes a canceled stream for one that has ended. Its proxy would look like one that has stopped.
pub fn request_error(error: BoxError) -> BoxError {
    if h2_error(&*error).and_then(h2::Error::reason) == Some(Reason::CANCEL) {
        return "the stream was canceled".into();
    }
    error
}

/// Returns the error with which a node resets a stream that it forwards, after the client's side failed with
/// `error`. The leader then sees what that node has seen.
pub fn forwarded_error(error: &(dyn Error + 'static), peer: &PeerInfo) -> BoxError {
    let reason = if is_clean_close(error, Some(peer)) {
        FORWARDED_CLOSE
    } else if reset_reason(error) == Some(Reason::INTERNAL_ERROR) {
        Reason::INTERNAL_ERROR
    } else {
        Reason::CONNECT_ERROR
    };
    h2::Error::from(reason).into()
}

/// Returns the reason if the client reset the stream.
fn reset_reason(error: &(dyn Error + 'static)) -> Option<Reason> {
    h2_error(error).filter(|error| error.is_reset())?.reason()
}

/// Returns the HTTP/2 error that is the cause, if any.
fn h2_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a h2::Error> {
    let mut sources = std::iter::successors(Some(error), |&error| error.source());
    sources.find_map(|error| error.downcast_ref())
}

/// Returns the status sent to clients when this process shuts down.
pub(crate) fn shutdown_status() -> Status {
    Status::unavailable("the zone control plane is shutting down; reconnect")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marked_status_is_revocation() {
        let mut status = Status::unauthenticated("no");
        let reason = |status: &Status| StreamEnd::ServerClosed(status.clone()).disconnect_reason();
        assert_eq!(reason(&status), DisconnectReason::Rejected("no".to_owned()));
        status.set_source(Arc::new(AccessRevoked));
        assert_eq!(reason(&status), DisconnectReason::Revoked("no".to_owned()));
    }

    /// hyper gives the streams of a connection the first of these when its keepalive times out.
    #[test]
    fn failed_stream_is_forwarded_as_lost() {
        let peer = PeerInfo::forwarded(([127, 0, 0, 1], 1).into()).unwrap();
        for reason in [Reason::NO_ERROR, Reason::CANCEL, Reason::PROTOCOL_ERROR] {
            let forwarded = forwarded_error(&h2::Error::from(reason), &peer);
            let forwarded = h2_error(&*forwarded).and_then(h2::Error::reason);
            assert_eq!(forwarded, Some(Reason::CONNECT_ERROR), "{reason}");
        }
    }

    #[test]
    fn canceled_stream_has_not_ended() {
        let error = request_error(h2::Error::from(Reason::CANCEL).into());
        assert_ne!(Status::from_error(error).code(), Code::Cancelled);
    }
}
