//! A simulated zone. It opens the same streams as a real one, receives every resource and confirms
//! each checkpoint, but it counts the resources instead of storing them.

use std::collections::BTreeMap;
use std::future::pending;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use prost::Message;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Code, Status};
use tower::ServiceExt as _;

use torii_kds::digest::{Comparison, DigestSeed, Fingerprints, Offer};
use torii_kds::driver::request_encoder;
use torii_kds::frames::grpc_message;
use torii_kds::kuma::{self, NodeInfo, ZoneInstanceId};
use torii_kds::receiver::{ReceivedItem, ReceiverRequest};
use torii_kds::{CHUNK_NONCE_SUFFIX, Checkpoint, PROGRESS};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_resource::KindName;
use torii_status_proto::status::v1::{ReportAck, ZoneReport};

use crate::Fallible;

const GLOBAL_TO_ZONE: &str = "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync";
const ZONE_TO_GLOBAL: &str = "/kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync";
const REPORT: &str = "/torii.status.v1.ZoneStatus/Report";
const QUERIES: &str = "/torii.status.v1.ZoneStatus/StreamQueries";
/// The name of that method in commit 2136824b.
const OLD_QUERIES: &str = "/torii.status.v1.ZoneStatus/Answers";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// All zones use one seed, so that they can share their fingerprints.
const SEED: DigestSeed = DigestSeed(1);

/// The fingerprints of a zone's resources, by type.
pub(crate) type StoredFingerprints = BTreeMap<KindName, Fingerprints>;

/// What a simulated zone remembers between connections.
#[derive(Clone, Debug)]
pub(crate) enum Storage {
    /// Nothing, so it syncs in full.
    None,
    /// It syncs in full, and records what it receives.
    Record(Arc<Mutex<StoredFingerprints>>),
    /// It resumes from a record.
    Resume(Arc<StoredFingerprints>),
}

/// What a simulated zone needs to connect.
#[derive(Debug)]
pub(crate) struct SimulatedConfig {
    pub(crate) name: String,
    pub(crate) token: String,
    /// Source address. Each zone has its own, as in a real fleet.
    pub(crate) address: Ipv4Addr,
    pub(crate) global: Ipv4Addr,
    pub(crate) global_ca: Certificate,
}

/// What a zone has confirmed on its current connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Confirmed {
    pub(crate) revision: u64,
    /// Number of MeshGatewayRoutes received, including updates.
    pub(crate) routes: usize,
    /// Size of the responses received.
    pub(crate) bytes: usize,
    /// Why the previous connection failed, if one did.
    error: String,
}

/// A running zone. Dropping it disconnects the zone.
#[derive(Debug)]
pub(crate) struct SimulatedZone {
    confirmed: watch::Receiver<Confirmed>,
    task: JoinHandle<()>,
}

impl SimulatedZone {
    /// Connects on `runtime`, and again after each failure.
    pub(crate) fn start(
        config: &Arc<SimulatedConfig>,
        storage: Storage,
        runtime: &tokio::runtime::Handle,
    ) -> Self {
        let (sender, confirmed) = watch::channel(Confirmed::default());
        let config = Arc::clone(config);
        let task = runtime.spawn(async move {
            loop {
                let Err(error) = Box::pin(run(&config, &storage, &sender)).await;
                sender.send_replace(Confirmed {
                    error: format!("{}: {error:?}", config.name),
                    ..Confirmed::default()
                });
                tokio::time::sleep(RECONNECT_DELAY).await;
            }
        });
        Self { confirmed, task }
    }

    /// Returns whether the zone has completed its initial sync.
    pub(crate) fn is_synced(&self) -> bool {
        self.confirmed.borrow().revision > 0
    }

    /// Waits until the zone has confirmed `revision`.
    pub(crate) async fn wait_for(&self, revision: u64) -> Fallible<Confirmed> {
        let mut confirmed = self.confirmed.clone();
        let waiting = confirmed.wait_for(|confirmed| confirmed.revision >= revision);
        match tokio::time::timeout(crate::TIMEOUT, waiting).await {
            Ok(confirmed) => Ok(confirmed?.clone()),
            Err(_) => {
                let error = &self.confirmed.borrow().error;
                Err(format!("a zone did not confirm revision {revision}. {error}").into())
            }
        }
    }
}

impl Drop for SimulatedZone {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A `DeltaDiscoveryResponse` whose resources stay encoded.
#[derive(Message)]
struct Response {
    #[prost(string, tag = "1")]
    system_version_info: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    nonce: String,
    #[prost(string, repeated, tag = "6")]
    removed_resources: Vec<String>,
}

impl Response {
    /// Returns the buckets whose fingerprints the global node asks for, if it does.
    fn differing_buckets(&self) -> Option<Vec<u64>> {
        let response = kuma::decode_response(DeltaDiscoveryResponse {
            removed_resources: vec![self.removed_resources.first()?.clone()],
            ..DeltaDiscoveryResponse::default()
        });
        match response.comparison {
            Some(Comparison::Differing(buckets)) => Some(buckets),
            _ => None,
        }
    }

    fn record(&self, stored: &Mutex<StoredFingerprints>) -> Fallible<()> {
        let response = kuma::decode_response(Message::decode(self.encode_to_vec().as_slice())?);
        let mut stored = stored.lock().map_err(|error| error.to_string())?;
        let of_type = stored.entry(response.type_name).or_default();
        for (item, version) in response.items.into_iter().zip(&response.versions) {
            if let ReceivedItem::Valid(key, _) = item {
                of_type.insert(key, SEED.fingerprint(version));
            }
        }
        Ok(())
    }
}

/// Runs one connection until it fails.
async fn run(
    config: &SimulatedConfig,
    storage: &Storage,
    confirmed: &watch::Sender<Confirmed>,
) -> Fallible<!> {
    let channel = Endpoint::from_shared(format!("https://{}:{}", config.global, kuma::PORT))?
        .tls_config(ClientTlsConfig::new().ca_certificate(config.global_ca.clone()))?
        .local_address(Some(config.address.into()))
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20)
        .connect()
        .await?;
    let mut headers = MetadataMap::new();
    let token = Some(config.token.as_str());
    kuma::add_zone_headers(&mut headers, &config.name, VERSION, false, token)?;
    let instance = ZoneInstanceId {
        instance: config.name.clone(),
        data_dir_id: config.name.clone(),
        address: config.address.into(),
    };
    instance.add_to(&mut headers)?;
    let open = |path| GrpcStream::open(channel.clone(), path, headers.clone());
    let mut status = open(REPORT).await?;
    let reports = status.outgoing.clone();
    let acknowledgments = async {
        loop {
            status.receive::<ReportAck>().await?;
        }
    };
    let queries = async {
        let _stream = match open(QUERIES).await {
            Err(status) if status.code() == Code::Unimplemented => open(OLD_QUERIES).await?,
            opened => opened?,
        };
        pending().await
    };
    tokio::select! {
        result = async { download(config, storage, open(GLOBAL_TO_ZONE).await?, &reports, confirmed).await } => result,
        result = async { upload(open(ZONE_TO_GLOBAL).await?).await } => result,
        result = acknowledgments => result,
        result = queries => result,
    }
}

/// Subscribes to every type. At each checkpoint, acknowledges the responses and reports the revision.
async fn download(
    config: &SimulatedConfig,
    storage: &Storage,
    mut stream: GrpcStream,
    reports: &mpsc::UnboundedSender<Bytes>,
    confirmed: &watch::Sender<Confirmed>,
) -> Fallible<!> {
    let node = NodeInfo {
        id: config.name.clone(),
        instance: config.name.clone(),
        version: VERSION.to_owned(),
        config: r#"{"store":{"type":"memory"}}"#.to_owned(),
        checkpoint: None,
        needs_restore: false,
        digest_seed: Some(SEED),
    };
    let mut encode = request_encoder(node);
    let mut request = |type_name, nonce: String, offer| {
        let request = ReceiverRequest {
            type_name,
            subscribe: Vec::from_iter(nonce.is_empty().then(|| "*".to_owned())),
            nonce,
            unsubscribe: Vec::new(),
            error: None,
            offer,
        };
        grpc_message(&encode(request))
    };
    let empty = Fingerprints::new();
    let stored = |name: &KindName| match storage {
        Storage::Resume(stored) => Some(stored.get(name).unwrap_or(&empty)),
        _ => None,
    };
    let subscriptions: Vec<_> = kuma::zone_types()
        .into_iter()
        .map(|name| {
            let offer = stored(&name).map(Offer::digests);
            request(name, String::new(), offer)
        })
        .collect();
    stream.outgoing.send(subscriptions.concat().into())?;
    let mut received = Confirmed::default();
    let mut acks = Vec::new();
    let mut sequence = 0;
    loop {
        let response: Response = stream.receive().await?;
        received.bytes += response.encoded_len();
        if let Some(buckets) = response.differing_buckets() {
            let name = KindName::new(&response.type_url);
            let offer = stored(&name).and_then(|stored| Offer::fingerprints(stored, &buckets));
            stream.outgoing.send(request(name, String::new(), offer))?;
            continue;
        }
        if let Storage::Record(stored) = storage {
            response.record(stored)?;
        }
        if response.type_url == "MeshGatewayRoute" {
            received.routes += response.resources.len();
        }
        if !response.nonce.ends_with(CHUNK_NONCE_SUFFIX) {
            acks.push(request(
                KindName::new(&response.type_url),
                response.nonce,
                None,
            ));
        }
        if response.type_url != PROGRESS {
            continue;
        }
        let checkpoint: Checkpoint = response.system_version_info.parse()?;
        let acks = std::mem::take(&mut acks).concat();
        stream.outgoing.send(acks.into())?;
        received.revision = checkpoint.revision.0;
        sequence += 1;
        reports.send(grpc_message(&ZoneReport {
            zone: config.name.clone(),
            cluster_id: checkpoint.cluster_id,
            epoch: checkpoint.epoch,
            revision: received.revision,
            full: sequence == 1,
            version: VERSION.to_owned(),
            sequence,
            ..ZoneReport::default()
        }))?;
        confirmed.send_replace(received.clone());
    }
}

/// Responds to each subscription as a zone without proxies does.
async fn upload(mut stream: GrpcStream) -> Fallible<!> {
    loop {
        let request: DeltaDiscoveryRequest = stream.receive().await?;
        if request.response_nonce.is_empty() {
            stream.outgoing.send(grpc_message(&DeltaDiscoveryResponse {
                nonce: request.type_url.clone(),
                type_url: request.type_url,
                ..DeltaDiscoveryResponse::default()
            }))?;
        }
    }
}

/// A bidirectional gRPC stream. Tonic's client keeps a buffer as large as its largest message, which
/// would be several GiB for a thousand zones.
struct GrpcStream {
    outgoing: mpsc::UnboundedSender<Bytes>,
    incoming: Body,
    /// The unread rest of the last frame.
    rest: Bytes,
}

impl GrpcStream {
    async fn open(channel: Channel, path: &str, headers: MetadataMap) -> Result<Self, Status> {
        let (outgoing, chunks) = mpsc::unbounded_channel();
        let frames =
            UnboundedReceiverStream::new(chunks).map(|chunk| Ok::<_, !>(Frame::data(chunk)));
        let mut request = http::Request::post(path)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::new(StreamBody::new(frames)))
            .map_err(|error| Status::from_error(error.into()))?;
        request.headers_mut().extend(headers.into_headers());
        let response = channel
            .oneshot(request)
            .await
            .map_err(|error| Status::from_error(error.into()))?;
        match Status::from_header_map(response.headers()) {
            Some(status) => Err(status),
            None => Ok(Self {
                outgoing,
                incoming: response.into_body(),
                rest: Bytes::new(),
            }),
        }
    }

    async fn receive<M: Message + Default>(&mut self) -> Fallible<M> {
        let length = self.read(5).await?.slice(1..).get_u32();
        Ok(M::decode(self.read(length as usize).await?)?)
    }

    async fn read(&mut self, length: usize) -> Fallible<Bytes> {
        let mut bytes = BytesMut::with_capacity(length);
        while bytes.len() < length {
            if self.rest.is_empty() {
                let frame = self.incoming.frame().await.ok_or("the stream ended")??;
                self.rest = frame.into_data().map_err(|frame| format!("{frame:?}"))?;
            }
            let count = self.rest.len().min(length - bytes.len());
            bytes.extend_from_slice(&self.rest.split_to(count));
        }
        Ok(bytes.freeze())
    }
}
