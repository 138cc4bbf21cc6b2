//! Pump of one stream: drives a [`Session`] between tonic's halves. No rules of its own.

use std::collections::BTreeSet;
use std::error::Error as _;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use h2::Reason;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_stream::StreamExt as _;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, Streaming};

use torii_proto::envoy::config::core::v3::Node;
use torii_render::TypeUrl;
use torii_runtime::rejection_log::{foreign, words};

use crate::frames::Framed;
use crate::message::{
    DesiredConfig, ProxyEvent, SessionAction, SessionEvent, SessionRequest, SessionResponse, Timer,
};
use crate::metrics::StageTimes;
use crate::session::{Session, XdsVariant};
use crate::status::{DisconnectReason, ProxyReporter};

/// Wire format of one of the two protocols.
pub(crate) trait XdsProtocol: Default + Send + 'static {
    /// Message from the client.
    type In: prost::Message + Default + 'static;
    /// The protocol.
    const DIALECT: XdsVariant;

    /// The type URL that a request names.
    fn type_url(message: &Self::In) -> &str;
    /// The node that a request comes from; only the first one of a stream has to say.
    fn take_node(message: &mut Self::In) -> Option<Node>;
    /// A request about `of` in neutral form.
    fn request(&mut self, of: TypeUrl, message: Self::In) -> SessionRequest;
    /// A response as it is written.
    fn response(&mut self, response: SessionResponse, identifier: &str) -> Framed;
}

/// Time that it may take until the end of a connection is known on both of its sides.
const FAREWELL: Duration = Duration::from_secs(1);

/// Queue of messages to the client; an error is what it is told at the end.
pub(crate) type ResponseSender = mpsc::Sender<Result<Framed, Status>>;

/// A stream of an admitted proxy.
pub(crate) struct StreamDriver<W: XdsProtocol> {
    pub(crate) inbound: Streaming<W::In>,
    /// Cancelled when the client ends its side in good order.
    pub(crate) left: CancellationToken,
    pub(crate) outbound: ResponseSender,
    pub(crate) desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    pub(crate) reporter: ProxyReporter,
    pub(crate) identifier: Arc<str>,
    pub(crate) node_id: String,
    pub(crate) hold: Duration,
    pub(crate) shutdown: CancellationToken,
}

/// The moving parts of a running stream.
struct Running<W: XdsProtocol> {
    wire: W,
    session: Session,
    timers: BTreeSet<(Instant, Timer)>,
    times: StageTimes,
}

/// End of a stream.
enum End {
    /// The client closes it: it is told to stop, or opens another.
    Left,
    /// The connection does not carry it any more.
    Broken(Status),
    /// The zone ends the stream, and tells the client why.
    Told(Status),
}

impl End {
    /// Why the proxy is not there afterwards.
    fn absence(&self) -> DisconnectReason {
        match self {
            Self::Left => DisconnectReason::Stopped,
            Self::Broken(status) if reset(status) == Some(Reason::INTERNAL_ERROR) => {
                DisconnectReason::Lost("its Envoy has ended, or does not answer".to_owned())
            }
            Self::Broken(status) => DisconnectReason::Lost(status.message().to_owned()),
            Self::Told(status) => match status.code() {
                Code::Unauthenticated | Code::PermissionDenied => {
                    DisconnectReason::Refused(status.message().to_owned())
                }
                _ => DisconnectReason::Lost(format!("the zone ended it: {}", status.message())),
            },
        }
    }
}

impl<W: XdsProtocol> StreamDriver<W> {
    /// Runs until either side ends it, or it has `ended` because the proxy may not go on; an error is what the client is
    /// told.
    pub(crate) async fn run(
        mut self: Box<Self>,
        first: Box<W::In>,
        ended: impl Future<Output = Status>,
    ) -> Result<(), Status> {
        let followed = tokio::select! {
            biased;
            status = ended => Err(status),
            followed = self.follow(first) => followed,
        };
        let end = match followed {
            Ok(end) => end,
            // What was to be sent found nobody.
            Err(status) if status.code() == Code::Cancelled => self.farewell().await,
            Err(status) => End::Told(status),
        };
        self.reporter.ends(end.absence());
        match end {
            End::Left => Ok(()),
            End::Broken(status) | End::Told(status) => Err(status),
        }
    }

    async fn follow(&mut self, mut first: Box<W::In>) -> Result<End, Status> {
        let mut running = Running {
            wire: W::default(),
            session: Session::new(W::DIALECT),
            timers: BTreeSet::new(),
            times: StageTimes::default(),
        };
        self.desired.mark_changed();
        let message = std::mem::take(&mut *first);
        // What is moved out of a box leaves the box behind, until the stream ends.
        drop(first);
        if let Some(event) = self.read(&mut running, message)? {
            self.act(&mut running, event).await?;
        }
        // Made once: every new one would stand in line with those of all other streams.
        let shutdown = self.shutdown.clone();
        let mut stopping = pin!(shutdown.cancelled());
        let outbound = self.outbound.clone();
        let mut gone = pin!(outbound.closed());
        loop {
            let timer = running.timers.first().map(|(at, _)| *at);
            let expired = async {
                match timer {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let event = tokio::select! {
                () = &mut stopping => return Err(going()),
                () = &mut gone => return Ok(self.farewell().await),
                changed = self.desired.changed() => {
                    changed.map_err(|_| Status::unavailable("this proxy is no longer served here, connect again"))?;
                    let desired = self.desired.borrow_and_update().clone();
                    if let Some(desired) = &desired {
                        running.times.received(desired.revision);
                    }
                    desired.map(SessionEvent::Desired)
                }
                message = self.inbound.next() => match message {
                    Some(Ok(message)) => self.read(&mut running, message)?,
                    last => return Ok(self.ended(last)),
                },
                () = expired => {
                    let due = running.timers.pop_first();
                    due.map(|(_, timer)| SessionEvent::Expired(timer))
                }
            };
            if let Some(event) = event {
                self.act(&mut running, event).await?;
            }
        }
    }

    /// Tells how the client's side ended, and cancels `left` when it did so in good order.
    fn ended<T>(&self, last: Option<Result<T, Status>>) -> End {
        if last.is_none() {
            self.left.cancel();
        }
        end(last)
    }

    /// Waits for the end of the client's side, when this side has seen only that nobody listens any more.
    async fn farewell(&mut self) -> End {
        loop {
            match tokio::time::timeout(FAREWELL, self.inbound.next()).await {
                Ok(Some(Ok(_))) => {}
                Ok(last) => return self.ended(last),
                Err(_) => return End::Broken(Status::unavailable("nobody reads it any more")),
            }
        }
    }

    /// Reads a message for the session; nothing when it is about a type that is not served.
    fn read(
        &self,
        running: &mut Running<W>,
        mut message: W::In,
    ) -> Result<Option<SessionEvent>, Status> {
        if let Some(node) = W::take_node(&mut message)
            && !node.id.is_empty()
            && node.id != self.node_id
        {
            return Err(Status::invalid_argument(format!(
                "node id changed on the stream from {:?} to {:?}: open a new stream",
                self.node_id, node.id
            )));
        }
        let Some(of) = TypeUrl::parse(W::type_url(&message)) else {
            crate::metrics::unknown_type();
            tracing::warn!(node = %self.node_id, type_url = %foreign(W::type_url(&message)), "proxy asks for a type that is not served");
            return Ok(None);
        };
        let request = running.wire.request(of, message);
        tracing::debug!(
            node = %self.node_id, %of, answer = ?request.answer, subscribe = request.subscribe.len(), "request",
        );
        Ok(Some(SessionEvent::Request(request)))
    }

    async fn act(&self, running: &mut Running<W>, event: SessionEvent) -> Result<(), Status> {
        for action in running.session.handle(event) {
            match action {
                SessionAction::Send(response) => {
                    crate::metrics::response(response.of);
                    tracing::debug!(
                        node = %self.node_id, of = %response.of, nonce = response.nonce,
                        upserts = response.upserts.len(), removals = response.removals.len(), "response",
                    );
                    let message = running.wire.response(response, &self.identifier);
                    self.send(message).await?;
                }
                SessionAction::SetTimer(timer) => {
                    let at = Instant::now() + timer.runs(self.hold);
                    running.timers.insert((at, timer));
                }
                SessionAction::Report(event) => {
                    if let ProxyEvent::Answered {
                        of,
                        error: Some(error),
                        ..
                    } = &event
                    {
                        crate::metrics::rejection(*of);
                        tracing::warn!(node = %self.node_id, %of, error = %words(error), "proxy rejected a response");
                    }
                    self.reporter.report(event);
                }
            }
        }
        running.times.reached(running.session.standing());
        if running.session.is_overfull() {
            return Err(Status::resource_exhausted(
                "the proxy asks for more names than any configuration has",
            ));
        }
        Ok(())
    }

    async fn send(&self, message: Framed) -> Result<(), Status> {
        let gone = || Status::cancelled("the client is gone");
        let message = match self.outbound.try_send(Ok(message)) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Closed(_)) => return Err(gone()),
            Err(TrySendError::Full(message)) => message,
        };
        tokio::select! {
            () = self.shutdown.cancelled() => Err(going()),
            sent = self.outbound.send(message) => sent.map_err(|_| gone()),
        }
    }
}

/// Tells how the client's side ended.
fn end<T>(last: Option<Result<T, Status>>) -> End {
    match last {
        Some(Err(status)) if !is_farewell(&status) => End::Broken(status),
        _ => End::Left,
    }
}

/// Whether the client has closed in good order: the stream, or the whole connection. An Envoy that is told to stop says
/// goodbye in TLS before it closes (seen with 1.40: no reset of the stream); one that is killed, or cut off, does not. For one that is
/// gone or hangs `torii dp run` resets the stream with an error.
fn is_farewell(status: &Status) -> bool {
    let Some(error) = of_connection(status) else {
        return status.code() == Code::Cancelled;
    };
    // What h2 says of streams that were open when the connection came to its end. The same kind from the system is a write to
    // somebody who is not there.
    let closed = |io: &io::Error| {
        io.kind() == io::ErrorKind::BrokenPipe && !io.to_string().contains("os error")
    };
    let cancelled = || reset(status).is_some_and(|reason| reason != Reason::INTERNAL_ERROR);
    error.get_io().map_or_else(cancelled, closed)
}

/// Reason for which a client has reset a stream; none when it has not.
fn reset(status: &Status) -> Option<Reason> {
    let error = of_connection(status)?;
    error.reason().filter(|_| error.is_reset())
}

/// Error of the HTTP/2 connection behind a status, if there is one.
fn of_connection(status: &Status) -> Option<&h2::Error> {
    let mut all = std::iter::successors(status.source(), |&error| error.source());
    all.find_map(|error| error.downcast_ref())
}

/// Status that a client is told when this process ends.
pub(crate) fn going() -> Status {
    Status::unavailable("the zone control plane is shutting down, connect again")
}
