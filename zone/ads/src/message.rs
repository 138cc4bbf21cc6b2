//! Messages between a session and its shell: requests, responses and reports, free of wire formats.
//!
//! Plain data, no decisions.

use std::sync::Arc;
use std::time::Duration;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};
use torii_resource::Revision;

/// State that a proxy shall hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredConfig {
    /// Revision of the global that it was generated from: what gets acknowledged.
    pub revision: Revision,
    /// Everything generated for the proxy.
    pub parts: Arc<XdsSnapshot>,
}

/// A request of either protocol (delta, state of the world) in one form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// The type that it is about.
    pub of: TypeUrl,
    /// Names newly asked for, or asked for again; `*` is everything.
    pub subscribe: Vec<String>,
    /// Names no longer wanted.
    pub unsubscribe: Vec<String>,
    /// Name and version of what the proxy holds already (first request of a type on a stream).
    pub initial: Vec<(String, String)>,
    /// The response that it answers, if any.
    pub answer: Option<Acknowledgement>,
}

impl SessionRequest {
    /// A request about a type that neither subscribes nor answers anything.
    pub fn new(of: TypeUrl) -> Self {
        Self {
            of,
            subscribe: Vec::new(),
            unsubscribe: Vec::new(),
            initial: Vec::new(),
            answer: None,
        }
    }
}

/// ACK or NACK of one response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// Nonce of the response.
    pub nonce: u64,
    /// Envoy's words when it rejects, none when it accepts.
    pub error: Option<String>,
}

/// A response to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionResponse {
    /// Type of everything in it.
    pub of: TypeUrl,
    /// A counter per stream over all types, from 1.
    pub nonce: u64,
    /// New or changed resources.
    pub upserts: Vec<Arc<XdsResource>>,
    /// Names that do not exist (any more).
    pub removals: Vec<Arc<str>>,
    /// State of the world only: everything of the type that the proxy holds once it has taken this response in.
    pub set: Option<Vec<Arc<XdsResource>>>,
}

/// Events of a session.
#[derive(Clone, Debug)]
pub enum SessionEvent {
    /// The proxy sent something.
    Request(SessionRequest),
    /// A new desired state.
    Desired(Arc<DesiredConfig>),
    /// The time of a timer set by [`SessionAction::SetTimer`] is up.
    Expired(Timer),
}

/// Timers by which a session wants to be woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Routes and listeners have waited for clusters long enough; the number of the wait.
    Hold(u64),
    /// The responses up to this nonce should have been answered by now.
    Answer(u64),
    /// Rejected versions may be offered to Envoy again.
    Retry {
        /// Tells it from the timers before it.
        number: u64,
        /// Offers in vain before it.
        tries: u32,
    },
}

/// Time that Envoy may take for an answer before status says that it does not answer.
const ANSWER: Duration = Duration::from_secs(5);
/// First and longest pause before what Envoy rejected is offered again; each is twice as long as the one before.
const RETRY: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));

impl Timer {
    /// Duration of the timer; `hold` is the time that a route or listener waits for a cluster.
    pub fn runs(self, hold: Duration) -> Duration {
        match self {
            Self::Hold(_) => hold,
            Self::Answer(_) => ANSWER,
            Self::Retry { tries, .. } => {
                let factor = 2_u32.saturating_pow(tries);
                RETRY.0.saturating_mul(factor).min(RETRY.1)
            }
        }
    }
}

/// Tasks for the shell, to be done in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionAction {
    /// Send a response.
    Send(SessionResponse),
    /// Give [`SessionEvent::Expired`] with this timer when it has run ([`Timer::runs`]).
    SetTimer(Timer),
    /// Tell status and metrics.
    Report(ProxyEvent),
}

/// Reports for status and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProxyEvent {
    /// The proxy answered a response.
    Answered {
        /// Type of the response.
        of: TypeUrl,
        /// Nonce of the response.
        nonce: u64,
        /// Envoy's words when it rejected.
        error: Option<String>,
    },
    /// Progress of the proxy; told whenever it changes.
    Standing(ProxyProgress),
}

/// Progress of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyProgress {
    /// Newest revision of which everything has been sent.
    pub sent: Revision,
    /// Newest revision of which Envoy has accepted everything; "a proxy has R" (choices §3).
    pub acknowledged: Revision,
    /// Whether something has still to be sent or answered.
    pub pending: bool,
    /// Resources that Envoy rejects of the current desired state, by type and name.
    pub rejections: Vec<Rejection>,
    /// A cluster that is not warm yet and that a route or listener waits, or waited in vain, for.
    pub waiting: Option<String>,
    /// Whether Envoy has not answered for some seconds: it hangs, or cannot be reached.
    pub silent: bool,
}

/// A resource that Envoy does not take. It keeps the last version that it took; everything else moves on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Type of the resource.
    pub of: TypeUrl,
    /// Name of the resource.
    pub resource: String,
    /// Envoy's words.
    pub message: String,
    /// Revision of the global with which it was sent.
    pub revision: Revision,
}
