//! Simulated Envoys: real delta ADS streams over TLS, many of them on one connection. Each subscribes as an Envoy does
//! (clusters, their endpoints, listeners, their route configurations) and acknowledges everything at once.
//!
//! Only what is needed is decoded: type, nonce, names and versions.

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

const PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
/// Streams that are opened at a time: a zone proves every one of them.
const OPENING: usize = 256;

/// Fields that are read of a response; the resources stay as they are.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Head {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    nonce: String,
}

impl Head {
    /// The type of the resources.
    pub fn of(&self) -> Option<TypeUrl> {
        TypeUrl::parse(&self.type_url)
    }
}

/// Fields that are read of a resource.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Label {
    #[prost(string, tag = "1")]
    pub version: String,
    #[prost(string, tag = "3")]
    pub name: String,
}

/// Address and credentials for the streams, how they share connections, and what they ask for.
#[derive(Clone, Debug)]
pub struct Target {
    pub address: Ipv4Addr,
    pub ca: String,
    pub token: String,
    pub per_connection: usize,
    /// Node metadata that the programs send.
    pub metadata: Struct,
    /// Name of the route configuration that every proxy asks for; none: listeners are the last that comes.
    pub table: Option<String>,
}

/// Observer of all that the streams see.
pub trait Audience: Send + Sync + 'static {
    /// A stream has acknowledged this.
    fn acknowledged(&self, response: &Head);

    /// A stream has everything for the first time.
    fn opened(&self) {}

    fn ended(&self);
}

/// Opens a stream for each name; they live as long as the set.
pub async fn open(
    target: &Target,
    names: Vec<String>,
    seen: &Arc<impl Audience>,
) -> Result<JoinSet<()>, Box<dyn Error>> {
    let mut streams = JoinSet::new();
    let opening = Arc::new(tokio::sync::Semaphore::new(OPENING));
    for names in names.chunks(target.per_connection) {
        let channel = connect(target).await?;
        for name in names {
            let place = Arc::clone(&opening).acquire_owned().await?;
            let (target, name, seen, channel) = (
                target.clone(),
                name.clone(),
                Arc::clone(seen),
                channel.clone(),
            );
            streams.spawn(async move {
                let ended = stream(&target, &name, &*seen, channel, place).await;
                seen.ended();
                if let Err(error) = ended {
                    eprintln!("stream of {name}: {error}");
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

async fn stream(
    target: &Target,
    name: &str,
    seen: &impl Audience,
    channel: Channel,
    opening: tokio::sync::OwnedSemaphorePermit,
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
        .send(ask(Some(node), TypeUrl::Cluster, Vec::new()))
        .await?;
    requests
        .send(ask(None, TypeUrl::Listener, Vec::new()))
        .await?;
    let mut grpc = Grpc::new(channel);
    grpc.ready().await?;
    let codec = ProstCodec::<DeltaDiscoveryRequest, Head>::new();
    let answer = grpc
        .streaming(request, http::uri::PathAndQuery::from_static(PATH), codec)
        .await?;
    let mut responses = answer.into_inner();
    let mut opening = Some(opening);
    let last = match target.table {
        Some(_) => TypeUrl::Route,
        None => TypeUrl::Listener,
    };
    while let Some(head) = responses.message().await? {
        let more = match (head.of(), &target.table) {
            (Some(TypeUrl::Cluster), _) if !head.resources.is_empty() => {
                let labels = head.resources.iter().map(|one| Label::decode(one.clone()));
                let names: Result<Vec<_>, _> =
                    labels.map(|label| label.map(|label| label.name)).collect();
                Some(ask(None, TypeUrl::Endpoint, names?))
            }
            (Some(TypeUrl::Listener), Some(table)) if opening.is_some() => {
                Some(ask(None, TypeUrl::Route, vec![table.clone()]))
            }
            _ => None,
        };
        let acknowledgement = DeltaDiscoveryRequest {
            type_url: head.type_url.clone(),
            response_nonce: head.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        };
        requests.send(acknowledgement).await?;
        if let Some(more) = more {
            requests.send(more).await?;
        }
        seen.acknowledged(&head);
        if head.of() == Some(last) && opening.take().is_some() {
            seen.opened();
        }
    }
    Ok(())
}

fn ask(node: Option<Node>, of: TypeUrl, names: Vec<String>) -> DeltaDiscoveryRequest {
    DeltaDiscoveryRequest {
        node,
        type_url: of.as_str().to_owned(),
        resource_names_subscribe: names,
        ..DeltaDiscoveryRequest::default()
    }
}
