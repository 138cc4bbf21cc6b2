//! The ADS server: authenticates and admits clients, and runs one task per stream.
//!
//! The zone implements tokens, registration and rendering behind [`Admission`].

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

use torii_ir::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::config::core::v3::node::UserAgentVersionType;
use torii_proto::envoy::google::protobuf::Struct;
use torii_render::DataplaneFeatures;
use torii_runtime::PeerInfo;
use torii_runtime::grpc_limits::StreamPermit;
use torii_runtime::rejection_log::{untrusted, untrusted_message};

use crate::dp_features;
use crate::frames::FramedMessage;
use crate::message::DesiredConfig;
use crate::metrics::OpenStream;
use crate::service::AdsService;
use crate::session::DEFAULT_WARMING_TIMEOUT;
use crate::status::ProxyStatusTable;
use crate::stream::{ResponseSender, StreamDriver, XdsProtocol, shutdown_status};

/// Maximum number of responses queued per stream.
const RESPONSE_QUEUE_CAPACITY: usize = 16;
/// Time that a client has to send its first request, which identifies it.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Client identity from the first request of a stream.
pub struct FirstRequest {
    /// Node ID. Kuma data planes use `<mesh>.<name>`.
    pub node_id: String,
    /// Node metadata, including `dataplane.resource` (control-plane-api §11.6).
    pub metadata: Option<Struct>,
    /// Version reported by Envoy, for example `1.40.0`. Empty if not reported.
    pub envoy_version: String,
}

impl FirstRequest {
    /// Returns the features that the client's data plane agent advertises.
    pub fn dataplane_features(&self) -> DataplaneFeatures {
        DataplaneFeatures {
            envoy_version: self.envoy_version.as_str().into(),
            ..dp_features::from_metadata(&self.node_id, self.metadata.as_ref())
        }
    }
}

impl fmt::Debug for FirstRequest {
    /// Omits the metadata, which contains entire resources.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FirstRequest")
            .field("node_id", &self.node_id)
            .field("envoy_version", &self.envoy_version)
            .finish_non_exhaustive()
    }
}

/// An admitted proxy and the inputs of its stream.
pub struct ProxyStream {
    /// ID of the proxy.
    pub key: ProxyId,
    /// Desired configuration of the proxy, or `None` until it is first rendered. Dropping the
    /// sender closes the stream with `UNAVAILABLE`.
    pub desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    /// Resolves to the status to close the stream with when the proxy loses access.
    pub revoked: Pin<Box<dyn Future<Output = Status> + Send>>,
    /// Canceled when the client closes its side of the stream cleanly. Envoy never does this
    /// itself. `torii dp run` does it when its proxy shuts down permanently.
    pub client_closed: CancellationToken,
    /// Dropped when the stream closes.
    pub guard: Box<dyn Any + Send>,
}

impl fmt::Debug for ProxyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyStream")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

/// Authenticates and registers proxies, and provides their desired configuration.
pub trait Admission: Send + Sync + 'static {
    /// Caller identity established from the request headers.
    type Principal: Send + 'static;

    /// Authenticates the caller. Called once per stream, before any message is read.
    ///
    /// # Errors
    /// Returns the status to close the stream with if authentication fails.
    fn authenticate(&self, head: &Parts) -> Result<Self::Principal, Status>;

    /// Admits the proxy of an authenticated stream. Called once per stream. An error closes the
    /// stream with that status.
    fn admit(
        &self,
        principal: Self::Principal,
        first: &FirstRequest,
    ) -> impl Future<Output = Result<ProxyStream, Status>> + Send;

    /// Returns the `system_version_info` of a delta response that is sent now.
    fn version(&self) -> String {
        String::new()
    }
}

impl<A: Admission> Admission for Arc<A> {
    type Principal = A::Principal;

    fn authenticate(&self, head: &Parts) -> Result<A::Principal, Status> {
        (**self).authenticate(head)
    }

    fn version(&self) -> String {
        (**self).version()
    }

    fn admit(
        &self,
        principal: A::Principal,
        first: &FirstRequest,
    ) -> impl Future<Output = Result<ProxyStream, Status>> + Send {
        (**self).admit(principal, first)
    }
}

/// The Aggregated Discovery Service (ADS) of a zone.
pub struct AdsServer<A> {
    shared: Arc<Shared<A>>,
}

struct Shared<A> {
    admission: A,
    status_table: ProxyStatusTable,
    identifier: Arc<str>,
    warming_timeout: Duration,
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
    /// Creates a server that sends `identifier` as its control plane identifier and closes its
    /// streams when `shutdown` is canceled.
    pub fn new(
        admission: A,
        status_table: ProxyStatusTable,
        identifier: &str,
        shutdown: CancellationToken,
    ) -> Self {
        Self::with_warming_timeout(
            admission,
            status_table,
            identifier,
            shutdown,
            DEFAULT_WARMING_TIMEOUT,
        )
    }

    /// Like [`new`](Self::new), with a custom limit on how long routes and listeners wait for a
    /// cluster to warm.
    pub fn with_warming_timeout(
        admission: A,
        status_table: ProxyStatusTable,
        identifier: &str,
        shutdown: CancellationToken,
        warming_timeout: Duration,
    ) -> Self {
        let shared = Shared {
            admission,
            status_table,
            identifier: Arc::from(identifier),
            warming_timeout,
            shutdown,
            streams: TaskTracker::new(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Converts the server into a service for a tonic router.
    pub fn into_service(self) -> AdsService<A> {
        AdsService::new(self)
    }

    /// Waits until all streams have closed. Cancel the shutdown token first.
    pub async fn drained(&self) {
        self.shared.streams.close();
        self.shared.streams.wait().await;
    }

    /// Spawns the task of a stream and returns the receiver of its responses.
    pub(crate) fn open<W: XdsProtocol>(
        &self,
        head: &Parts,
        inbound: Streaming<W::Request>,
    ) -> mpsc::Receiver<Result<FramedMessage, Status>> {
        let (outbound, receiver) = mpsc::channel(RESPONSE_QUEUE_CAPACITY);
        let principal = match self.shared.admission.authenticate(head) {
            Ok(principal) => principal,
            Err(status) => {
                // Cannot fail, because the queue is empty.
                let _ = outbound.try_send(Err(status));
                return receiver;
            }
        };
        let permit = head.extensions.get::<StreamPermit>().cloned();
        let peer = head.extensions.get::<PeerInfo>().cloned();
        let shared = Arc::clone(&self.shared);
        self.shared.streams.spawn(async move {
            if let Err(status) = shared.serve::<W>(principal, peer, permit.as_ref(), inbound, outbound.clone()).await {
                tracing::info!(code = ?status.code(), reason = %untrusted_message(status.message()), "xDS stream closed");
                // Do not wait, because the client may be gone or not reading.
                let _ = outbound.try_send(Err(status));
            }
        });
        receiver
    }
}

/// A stream whose proxy was admitted.
struct AdmittedStream<W: XdsProtocol> {
    driver: Box<StreamDriver<W>>,
    first: Box<W::Request>,
    revoked: Pin<Box<dyn Future<Output = Status> + Send>>,
    guard: Box<dyn Any + Send>,
}

impl<A: Admission> Shared<A> {
    async fn serve<W: XdsProtocol>(
        self: &Arc<Self>,
        principal: A::Principal,
        peer: Option<PeerInfo>,
        permit: Option<&StreamPermit>,
        inbound: Streaming<W::Request>,
        outbound: ResponseSender,
    ) -> Result<(), Status> {
        // Boxed so that a long-lived stream does not keep this future's memory.
        let Some(stream) =
            Box::pin(self.admit_stream::<W>(principal, peer, permit, inbound, outbound)).await?
        else {
            return Ok(());
        };
        let _open = OpenStream::new();
        let result = stream.driver.run(stream.first, stream.revoked).await;
        drop(stream.guard);
        result
    }

    /// Reads the first request and admits the proxy. Returns `None` if the client has already
    /// closed the stream.
    async fn admit_stream<W: XdsProtocol>(
        self: &Arc<Self>,
        principal: A::Principal,
        peer: Option<PeerInfo>,
        permit: Option<&StreamPermit>,
        mut inbound: Streaming<W::Request>,
        outbound: ResponseSender,
    ) -> Result<Option<AdmittedStream<W>>, Status> {
        let first = tokio::select! {
            () = self.shutdown.cancelled() => return Err(shutdown_status()),
            first = tokio::time::timeout(FIRST_REQUEST_TIMEOUT, inbound.message()) => first,
        };
        let Some(mut message) = first.map_err(|_| {
            Status::deadline_exceeded("timed out after 10s waiting for the first request")
        })??
        else {
            return Ok(None);
        };
        let node = W::take_node(&mut message).ok_or_else(|| {
            Status::invalid_argument("the first request of a stream must include a node")
        })?;
        let first = parse_first_request(node);
        let admit_future = Box::pin(self.admission.admit(principal, &first));
        let admitted = tokio::select! {
            () = self.shutdown.cancelled() => return Err(shutdown_status()),
            admitted = admit_future => admitted?,
        };
        let ProxyStream {
            key,
            desired,
            revoked,
            client_closed,
            guard,
        } = admitted;
        if let Some(permit) = permit {
            permit.assign(&key.to_string())?;
        }
        tracing::info!(proxy = %key, envoy = %untrusted(&first.envoy_version), protocol = ?W::VARIANT, "xDS stream opened");
        let reporter = self.status_table.open(key, first.envoy_version);
        let metadata = first.metadata.as_ref();
        reporter.set_agent(
            dp_features::agent_version(metadata),
            dp_features::keeps_config(metadata),
        );
        let driver = StreamDriver::<W> {
            inbound,
            peer,
            has_torii_agent: dp_features::is_torii_agent(metadata),
            client_closed,
            outbound,
            desired,
            reporter,
            identifier: Arc::clone(&self.identifier),
            version: {
                let shared = Arc::clone(self);
                Box::new(move || shared.admission.version())
            },
            node_id: first.node_id,
            warming_timeout: self.warming_timeout,
            shutdown: self.shutdown.clone(),
        };
        Ok(Some(AdmittedStream {
            driver: Box::new(driver),
            first: Box::new(message),
            revoked,
            guard,
        }))
    }
}

fn parse_first_request(node: Node) -> FirstRequest {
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
