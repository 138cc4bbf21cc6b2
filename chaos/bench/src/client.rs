//! Simulates Envoys with real delta ADS streams over TLS, many per connection.
//!
//! Each stream subscribes like Envoy (clusters, their endpoints, listeners, their route
//! configurations) and ACKs every response immediately. Only the type, nonce, names and versions
//! are decoded.

use std::error::Error;
use std::net::Ipv4Addr;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::client::Grpc;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic_prost::ProstCodec;

use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_render::TypeUrl;

const DELTA_ADS_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
/// Maximum number of streams being opened concurrently. The zone authenticates each of them.
const MAX_CONCURRENT_OPENS: usize = 256;

/// The decoded fields of a `DeltaDiscoveryResponse`. The resources remain encoded.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PartialResponse {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    nonce: String,
}

impl PartialResponse {
    /// Returns the type of the resources.
    pub fn resource_type(&self) -> Option<TypeUrl> {
        TypeUrl::parse(&self.type_url)
    }
}

/// The decoded fields of an xDS resource.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PartialResource {
    #[prost(string, tag = "1")]
    pub version: String,
    #[prost(string, tag = "3")]
    pub name: String,
}

/// Address, credentials, connection sharing and subscriptions of the streams.
#[derive(Clone, Debug)]
pub struct Target {
    pub address: Ipv4Addr,
    pub ca: String,
    pub token: String,
    pub streams_per_connection: usize,
    /// Node metadata that each stream sends.
    pub metadata: Struct,
    /// Route configuration that every stream subscribes to. With `None`, the initial sync ends with
    /// the listeners.
    pub route_config: Option<String>,
}

/// Receives events from all streams.
pub trait StreamObserver: Send + Sync + 'static {
    /// Called when a stream has ACKed a response.
    fn on_ack(&self, response: &PartialResponse);

    /// Returns the subscriptions that a response causes, or `None` for those of [`Target`].
    fn subscriptions(&self, _response: &PartialResponse) -> Option<Vec<(TypeUrl, Vec<String>)>> {
        None
    }

    /// Called when a stream has completed its initial sync.
    fn on_synced(&self) {}

    /// Called when a stream has ended.
    fn on_closed(&self);
}

/// Opens a stream for each proxy name. The streams stay open until the returned set is dropped.
///
/// # Errors
/// Fails if a connection cannot be established.
pub async fn open_streams(
    target: &Target,
    names: Vec<String>,
    observer: &Arc<impl StreamObserver>,
) -> Result<JoinSet<()>, Box<dyn Error>> {
    let mut streams = JoinSet::new();
    let open_permits = Arc::new(tokio::sync::Semaphore::new(MAX_CONCURRENT_OPENS));
    for names in names.chunks(target.streams_per_connection) {
        let channel = connect(target).await?;
        for name in names {
            let permit = Arc::clone(&open_permits).acquire_owned().await?;
            let target = target.clone();
            let name = name.clone();
            let observer = Arc::clone(observer);
            let channel = channel.clone();
            streams.spawn(async move {
                let result = run_stream(&target, &name, &*observer, channel, permit).await;
                observer.on_closed();
                if let Err(error) = result {
                    eprintln!("stream {name} failed: {error}");
                }
            });
        }
    }
    Ok(streams)
}

async fn connect(target: &Target) -> Result<Channel, tonic::transport::Error> {
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&target.ca));
    Endpoint::from_shared(format!("https://{}:5678", target.address))?
        .tcp_nodelay(true)
        .tls_config(tls)?
        .connect()
        .await
}

async fn run_stream(
    target: &Target,
    name: &str,
    observer: &impl StreamObserver,
    channel: Channel,
    open_permit: tokio::sync::OwnedSemaphorePermit,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (requests, receiver) = mpsc::channel(8);
    let mut request = tonic::Request::new(ReceiverStream::new(receiver));
    request
        .metadata_mut()
        .insert("authorization", target.token.parse()?);
    let node = Node {
        id: format!("default.{name}"),
        metadata: Some(target.metadata.clone()),
        ..Node::default()
    };
    requests
        .send(subscribe_request(Some(node), TypeUrl::Cluster, Vec::new()))
        .await?;
    requests
        .send(subscribe_request(None, TypeUrl::Listener, Vec::new()))
        .await?;
    let mut grpc = Grpc::new(channel);
    grpc.ready().await?;
    let codec = ProstCodec::<DeltaDiscoveryRequest, PartialResponse>::new();
    let response = grpc
        .streaming(
            request,
            http::uri::PathAndQuery::from_static(DELTA_ADS_PATH),
            codec,
        )
        .await?;
    let mut responses = response.into_inner();
    let mut open_permit = Some(open_permit);
    let last_initial_type = match target.route_config {
        Some(_) => TypeUrl::Route,
        None => TypeUrl::Listener,
    };
    while let Some(delta) = responses.message().await? {
        let custom = observer.subscriptions(&delta);
        let subscription = match (delta.resource_type(), &target.route_config) {
            _ if custom.is_some() => None,
            (Some(TypeUrl::Cluster), _) if !delta.resources.is_empty() => {
                let resources = delta
                    .resources
                    .iter()
                    .map(|bytes| PartialResource::decode(bytes.clone()));
                let names: Result<Vec<_>, _> = resources
                    .map(|resource| resource.map(|resource| resource.name))
                    .collect();
                Some(subscribe_request(None, TypeUrl::Endpoint, names?))
            }
            (Some(TypeUrl::Listener), Some(route_config)) if open_permit.is_some() => Some(
                subscribe_request(None, TypeUrl::Route, vec![route_config.clone()]),
            ),
            _ => None,
        };
        for (type_url, names) in custom.into_iter().flatten() {
            requests
                .send(subscribe_request(None, type_url, names))
                .await?;
        }
        let ack = DeltaDiscoveryRequest {
            type_url: delta.type_url.clone(),
            response_nonce: delta.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        };
        requests.send(ack).await?;
        if let Some(subscription) = subscription {
            requests.send(subscription).await?;
        }
        observer.on_ack(&delta);
        if delta.resource_type() == Some(last_initial_type) && open_permit.take().is_some() {
            observer.on_synced();
        }
    }
    Ok(())
}

fn subscribe_request(
    node: Option<Node>,
    type_url: TypeUrl,
    names: Vec<String>,
) -> DeltaDiscoveryRequest {
    DeltaDiscoveryRequest {
        node,
        type_url: type_url.as_str().to_owned(),
        resource_names_subscribe: names,
        ..DeltaDiscoveryRequest::default()
    }
}
