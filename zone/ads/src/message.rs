//! Inputs and outputs of the session state machine, independent of the wire format.
//!
//! These types are plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use torii_core::Revision;
use torii_render::trial::Trial;
use torii_render::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

/// Configuration that a proxy should have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredConfig {
    /// Global revision that the configuration was rendered from. This is the revision that gets
    /// acknowledged.
    pub revision: Revision,
    /// Revision of the zone's own store that the configuration was rendered from. Unlike
    /// `revision`, it also advances with changes that are written in the zone.
    pub local_revision: Revision,
    /// All xDS resources rendered for the proxy.
    pub snapshot: Arc<XdsSnapshot>,
    /// `None` if the zone does not search for the causes of this proxy's NACKs.
    pub examination: Option<Examination>,
}

impl DesiredConfig {
    /// Returns the global and the local revision that Envoy has once it has accepted the snapshot.
    pub(crate) fn rendered_revisions(&self) -> (Revision, Revision) {
        let interim = self
            .examination
            .as_ref()
            .and_then(|examination| examination.interim);
        interim.unwrap_or((self.revision, self.local_revision))
    }
}

/// The state of the zone's search for the causes of NACKs (decision 051). A NACK keeps the proxy pending
/// until the zone has replaced its cause or found none, so that no other resource is blamed for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Examination {
    /// Identifies this configuration in the [`Feedback`].
    pub sequence: u64,
    /// The versions for which no cause was found. Their NACKs are reported as the proxy's.
    pub unexplained: BTreeSet<XdsResourceVersion>,
    /// Set during a search, when the proxy is pending because the snapshot may lack the newest changes. It
    /// has the global and the local revision that the snapshot was rendered from.
    pub interim: Option<(Revision, Revision)>,
    /// The trial whose resources the snapshot has.
    pub trial: Option<Box<Trial>>,
}

/// What Envoy has answered, for the zone's search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Feedback {
    /// The [`Examination::sequence`] of the desired configuration.
    pub sequence: u64,
    /// The NACKed versions that the zone has yet to examine, by type and name.
    pub unexamined: BTreeMap<(TypeUrl, Arc<str>), XdsResourceVersion>,
    /// The answer to the trial, once there is one.
    pub trial: Option<TrialOutcome>,
    /// Whether Envoy has answered all listeners and route tables of an interim configuration.
    pub has_answered_routes: bool,
}

/// Envoy's answer to a trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrialOutcome {
    /// An ACK.
    Accepted,
    /// A NACK, with its error detail.
    Rejected(String),
}

/// A discovery request, normalized across delta and state-of-the-world xDS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// Requested resource type.
    pub type_url: TypeUrl,
    /// Names to subscribe or resubscribe to. `*` is the wildcard.
    pub subscribe: Vec<String>,
    /// Names to unsubscribe from.
    pub unsubscribe: Vec<String>,
    /// Names and versions of the resources that the proxy already has. Only set in the first
    /// request for a type on a stream.
    pub initial_versions: Vec<(String, String)>,
    /// Whether the proxy reports that it has accepted resources of this type, on any stream.
    pub has_accepted_before: bool,
    /// ACK or NACK of an earlier response, if any.
    pub ack: Option<Acknowledgement>,
}

impl SessionRequest {
    /// Creates a request with no subscription changes and no ACK.
    pub fn new(type_url: TypeUrl) -> Self {
        Self {
            type_url,
            subscribe: Vec::new(),
            unsubscribe: Vec::new(),
            initial_versions: Vec::new(),
            has_accepted_before: false,
            ack: None,
        }
    }
}

/// ACK or NACK of one response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// Nonce of the response.
    pub nonce: u64,
    /// Envoy's error detail for a NACK, or `None` for an ACK.
    pub error: Option<String>,
}

/// A discovery response to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionResponse {
    /// Type of all resources in the response.
    pub type_url: TypeUrl,
    /// Per-stream counter, shared by all types and starting at 1.
    pub nonce: u64,
    /// New or changed resources.
    pub upserts: Vec<Arc<XdsResource>>,
    /// Names of resources that were removed or do not exist.
    pub removals: Vec<Arc<str>>,
    /// State of the world only: all resources of this type that the proxy has after accepting the
    /// response.
    pub full_set: Option<Vec<Arc<XdsResource>>>,
}

/// Input to a session.
#[derive(Clone, Debug)]
pub enum SessionEvent {
    /// The proxy sent a request.
    Request(SessionRequest),
    /// The desired configuration changed.
    Desired(Arc<DesiredConfig>),
    /// A timer set by [`SessionAction::SetTimer`] expired.
    Expired(Timer),
}

/// A timer requested by a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Limits how long routes and listeners wait for clusters to warm. Contains the sequence number
    /// of the wait.
    Warming(u64),
    /// The same for the first listeners of an Envoy, which serves nothing meanwhile.
    FirstWarming(u64),
    /// Deadline for the ACK or NACK of all responses up to this nonce.
    Ack(u64),
    /// Delay until the next check of whether a pending proxy makes progress.
    Stall,
    /// Delay before removing clusters that nothing uses any more. Contains the sequence number of the wait.
    UnusedClusters(u64),
    /// Delay before resending versions that Envoy rejected.
    Retry {
        /// Sequence number that distinguishes this timer from earlier ones.
        number: u64,
        /// Number of failed retries so far.
        attempts: u32,
    },
}

/// Time after which a proxy that has not ACKed or NACKed a response is reported as unresponsive.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest duration of [`Timer::FirstWarming`].
const FIRST_WARMING_TIMEOUT: Duration = Duration::from_secs(2);
/// Duration of [`Timer::Stall`].
pub(crate) const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Duration of [`Timer::UnusedClusters`]. The default retries of a request take at most 20 s.
const UNUSED_CLUSTER_LIFETIME: Duration = Duration::from_secs(30);
/// Initial and maximum delay before resending a rejected resource. The delay doubles after each
/// retry.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));

impl Timer {
    /// Returns the duration of the timer. `warming_timeout` is how long a route or listener waits
    /// for a cluster.
    pub fn duration(self, warming_timeout: Duration) -> Duration {
        match self {
            Self::Warming(_) => warming_timeout,
            Self::FirstWarming(_) => warming_timeout.min(FIRST_WARMING_TIMEOUT),
            Self::Ack(_) => ACK_TIMEOUT,
            Self::Stall => STALL_CHECK_INTERVAL,
            Self::UnusedClusters(_) => UNUSED_CLUSTER_LIFETIME,
            Self::Retry { attempts, .. } => {
                let factor = 2_u32.saturating_pow(attempts);
                RETRY_BACKOFF.0.saturating_mul(factor).min(RETRY_BACKOFF.1)
            }
        }
    }
}

/// Output of a session. The I/O layer must perform the actions in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionAction {
    /// Sends a response.
    Send(SessionResponse),
    /// Delivers [`SessionEvent::Expired`] with this timer after [`Timer::duration`].
    SetTimer(Timer),
    /// Updates status and metrics.
    Report(ProxyEvent),
}

/// An update for status and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProxyEvent {
    /// The proxy ACKed or NACKed a response.
    Responded {
        /// Type of the response.
        type_url: TypeUrl,
        /// Nonce of the response.
        nonce: u64,
        /// Envoy's error detail for a NACK.
        error: Option<String>,
    },
    /// The proxy's progress changed.
    Progress(ProxyProgress),
}

/// How far a proxy has synced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyProgress {
    /// Newest revision that was sent completely.
    pub sent: Revision,
    /// Newest revision that Envoy has ACKed completely. This defines "a proxy has revision R"
    /// (choices §3).
    pub acknowledged: Revision,
    /// Whether any resource is still unsent or unacknowledged.
    pub pending: bool,
    /// Resources of the current desired configuration that Envoy rejected, ordered by type and
    /// name.
    pub rejections: Vec<Rejection>,
    /// A cluster that is still warming and that a route or listener is waiting for, or timed out
    /// waiting for.
    pub warming_cluster: Option<String>,
    /// Whether an ACK is several seconds overdue, because Envoy hangs or is unreachable.
    pub unresponsive: bool,
    /// What Envoy waits for, if it has been pending for too long without progress.
    pub stall_reason: Option<String>,
    /// A cluster whose DNS lookup seems to hold back Envoy's answers for all clusters. The other fields
    /// do not wait for those answers.
    pub slow_dns_cluster: Option<String>,
    /// `None` without an [`Examination`].
    pub feedback: Option<Box<Feedback>>,
}

/// A configuration to each of whose resources Envoy has responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnsweredConfig {
    /// Its [`DesiredConfig::local_revision`].
    pub local_revision: Revision,
    /// The type and name of each resource that Envoy NACKed.
    pub rejected: Vec<(TypeUrl, String)>,
}

/// A resource that Envoy NACKed. Envoy keeps the last accepted version, and other resources
/// continue to be updated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Type of the resource.
    pub type_url: TypeUrl,
    /// Name of the resource.
    pub resource: String,
    /// Envoy's error detail.
    pub message: String,
    /// Global revision with which the resource was sent.
    pub revision: Revision,
    /// Whether Envoy has accepted the same version without its logs and tracing.
    pub is_served_without_logs: bool,
}
