//! The server: who is there, may it in, and a task per stream.
//!
//! Tokens, registration and generation are the zone's, behind [`Admission`].

use std::any::Any;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::codegen::http::request::Parts;
use tonic::{Status, Streaming};

use torii_mesh::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::config::core::v3::node::UserAgentVersionType;
use torii_proto::envoy::google::protobuf::Struct;
use torii_render::DataplaneFeatures;
use torii_runtime::rejection_log::{foreign, words};

use crate::dp_features;
use crate::frames::Framed;
use crate::message::DesiredConfig;
use crate::metrics::OpenStream;
use crate::service::AdsService;
use crate::session::DEFAULT_HOLD;
use crate::status::ProxyStatusTable;
use crate::stream::{ResponseSender, StreamDriver, XdsProtocol, going};

/// Responses that may wait for the connection.
const QUEUE: usize = 16;
/// Time that a client may take to say who it is.
const FIRST_REQUEST: Duration = Duration::from_secs(10);

/// First request of a stream, as far as it tells about the client.
pub struct FirstRequest {
    /// Node id, `<mesh>.<name>` for Kuma's data planes.
    pub node_id: String,
    /// The node's metadata, with `dataplane.resource` and others (control-plane-api §11.6).
    pub metadata: Option<Struct>,
    /// Envoy's version as it says, e.g. `1.40.0`; empty when it does not.
    pub envoy_version: String,
}

impl FirstRequest {
    /// Data plane program of the client: all that it does itself.
    pub fn program(&self) -> DataplaneFeatures {
        dp_features::of(&self.node_id, self.metadata.as_ref())
    }
}

impl fmt::Debug for FirstRequest {
    /// Without the metadata, which carries whole resources.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FirstRequest")
            .field("node_id", &self.node_id)
            .field("envoy_version", &self.envoy_version)
            .finish_non_exhaustive()
    }
}

/// An admitted proxy, with all that its stream needs.
pub struct ProxyStream {
    /// Key of the proxy.
    pub key: ProxyId,
    /// Desired state of the proxy; none until it has been generated. When the sender is dropped the stream ends with
    /// UNAVAILABLE.
    pub desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    /// Resolves when the proxy may not have the stream any more, to what it is told then.
    pub ended: Pin<Box<dyn Future<Output = Status> + Send>>,
    /// Cancelled when the client has ended its side in good order: no Envoy does so by itself, `torii dp run` does when
    /// its proxy leaves for good.
    pub left: CancellationToken,
    /// Dropped when the stream has ended.
    pub guard: Box<dyn Any + Send>,
}

impl fmt::Debug for ProxyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyStream")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

/// Decides who may connect, registers proxies, and says what they shall hold.
pub trait Admission: Send + Sync + 'static {
    /// Proof that a caller has given with the head of its call.
    type Proof: Send + 'static;

    /// Called once per stream, before anything that the client sends is read. An error ends the stream and is what the
    /// client is told.
    ///
    /// # Errors
    /// When the caller has proved nothing.
    fn prove(&self, head: &Parts) -> Result<Self::Proof, Status>;

    /// Called once per stream that has a proof. An error ends the stream and is what the client is told.
    fn admit(
        &self,
        proof: Self::Proof,
        first: &FirstRequest,
    ) -> impl Future<Output = Result<ProxyStream, Status>> + Send;
}

impl<A: Admission> Admission for Arc<A> {
    type Proof = A::Proof;

    fn prove(&self, head: &Parts) -> Result<A::Proof, Status> {
        (**self).prove(head)
    }

    fn admit(
        &self,
        proof: A::Proof,
        first: &FirstRequest,
    ) -> impl Future<Output = Result<ProxyStream, Status>> + Send {
        (**self).admit(proof, first)
    }
}

/// The aggregated discovery service of a zone.
pub struct AdsServer<A> {
    shared: Arc<Shared<A>>,
}

struct Shared<A> {
    admission: A,
    reports: ProxyStatusTable,
    identifier: Arc<str>,
    hold: Duration,
    shutdown: CancellationToken,
    streams: TaskTracker,
}

impl<A> Clone for AdsServer<A> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

impl<A> fmt::Debug for AdsServer<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdsServer")
            .field("identifier", &self.shared.identifier)
            .field("streams", &self.shared.streams.len())
            .finish_non_exhaustive()
    }
}

impl<A: Admission> AdsServer<A> {
    /// A server that is known as `identifier` to its clients and ends its streams when `shutdown` is cancelled.
    pub fn new(
        admission: A,
        reports: ProxyStatusTable,
        identifier: &str,
        shutdown: CancellationToken,
    ) -> Self {
        Self::with_hold(admission, reports, identifier, shutdown, DEFAULT_HOLD)
    }

    /// The same with another limit for how long a route is held for a cluster that does not get warm.
    pub fn with_hold(
        admission: A,
        reports: ProxyStatusTable,
        identifier: &str,
        shutdown: CancellationToken,
        hold: Duration,
    ) -> Self {
        let shared = Shared {
            admission,
            reports,
            identifier: Arc::from(identifier),
            hold,
            shutdown,
            streams: TaskTracker::new(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// The service, to be added to a tonic router.
    pub fn into_service(self) -> AdsService<A> {
        AdsService::new(self)
    }

    /// Waits until every stream has ended. Cancel the token first.
    pub async fn drained(&self) {
        self.shared.streams.close();
        self.shared.streams.wait().await;
    }

    /// Begins a task for a stream; gives what is to be sent.
    pub(crate) fn open<W: XdsProtocol>(
        &self,
        head: &Parts,
        inbound: Streaming<W::In>,
    ) -> mpsc::Receiver<Result<Framed, Status>> {
        let (outbound, receiver) = mpsc::channel(QUEUE);
        let proof = match self.shared.admission.prove(head) {
            Ok(proof) => proof,
            Err(status) => {
                // The queue is empty.
                let _ = outbound.try_send(Err(status));
                return receiver;
            }
        };
        let shared = Arc::clone(&self.shared);
        self.shared.streams.spawn(async move {
            if let Err(status) = shared.serve::<W>(proof, inbound, outbound.clone()).await {
                tracing::info!(code = ?status.code(), reason = %words(status.message()), "xDS stream ends");
                // The client may be gone, or not reading: nobody waits for that.
                let _ = outbound.try_send(Err(status));
            }
        });
        receiver
    }
}

/// A stream whose proxy was let in.
struct Begun<W: XdsProtocol> {
    pump: Box<StreamDriver<W>>,
    first: Box<W::In>,
    ended: Pin<Box<dyn Future<Output = Status> + Send>>,
    guard: Box<dyn Any + Send>,
}

impl<A: Admission> Shared<A> {
    async fn serve<W: XdsProtocol>(
        &self,
        proof: A::Proof,
        inbound: Streaming<W::In>,
        outbound: ResponseSender,
    ) -> Result<(), Status> {
        // In a place of its own: a stream that lasts for weeks would keep the room for it.
        let Some(begun) = Box::pin(self.begin::<W>(proof, inbound, outbound)).await? else {
            return Ok(());
        };
        let _open = OpenStream::new();
        let served = begun.pump.run(begun.first, begun.ended).await;
        drop(begun.guard);
        served
    }

    /// Learns who the client is, and whether he may have the stream; none when he has ended it already.
    async fn begin<W: XdsProtocol>(
        &self,
        proof: A::Proof,
        mut inbound: Streaming<W::In>,
        outbound: ResponseSender,
    ) -> Result<Option<Begun<W>>, Status> {
        let first = tokio::select! {
            () = self.shutdown.cancelled() => return Err(going()),
            first = tokio::time::timeout(FIRST_REQUEST, inbound.message()) => first,
        };
        let Some(mut message) =
            first.map_err(|_| Status::deadline_exceeded("no first request within 10 s"))??
        else {
            return Ok(None);
        };
        let node = W::take_node(&mut message).ok_or_else(|| {
            Status::invalid_argument("the first request of a stream has to name its node")
        })?;
        let first = first_request(node);
        let admitting = Box::pin(self.admission.admit(proof, &first));
        let admitted = tokio::select! {
            () = self.shutdown.cancelled() => return Err(going()),
            admitted = admitting => admitted?,
        };
        let ProxyStream {
            key,
            desired,
            ended,
            left,
            guard,
        } = admitted;
        tracing::info!(proxy = %key, envoy = %foreign(&first.envoy_version), protocol = ?W::DIALECT, "xDS stream begins");
        let pump = StreamDriver::<W> {
            inbound,
            left,
            outbound,
            desired,
            reporter: self.reports.open(key, first.envoy_version),
            identifier: Arc::clone(&self.identifier),
            node_id: first.node_id,
            hold: self.hold,
            shutdown: self.shutdown.clone(),
        };
        Ok(Some(Begun {
            pump: Box::new(pump),
            first: Box::new(message),
            ended,
            guard,
        }))
    }
}

fn first_request(node: Node) -> FirstRequest {
    let envoy_version = match node.user_agent_version_type {
        Some(UserAgentVersionType::UserAgentVersion(version)) => version,
        Some(UserAgentVersionType::UserAgentBuildVersion(build)) => build
            .version
            .map(|version| {
                format!(
                    "{}.{}.{}",
                    version.major_number, version.minor_number, version.patch
                )
            })
            .unwrap_or_default(),
        None => String::new(),
    };
    FirstRequest {
        node_id: node.id,
        metadata: node.metadata,
        envoy_version,
    }
}
