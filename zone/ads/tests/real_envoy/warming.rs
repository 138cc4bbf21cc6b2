//! Verifies the delta xDS behavior of Envoy during cluster warming that the session relies on.
//!
//! A scripted server sends the responses. The tests do not depend on timing: to show that a message
//! was not sent, they wait for the ACK of a later response.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_server::{
    AggregatedDiscoveryService, AggregatedDiscoveryServiceServer,
};
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse, Resource,
};
use torii_render::TypeUrl;
use torii_testing::{EchoServer, Envoy};

use crate::config::{TypedResource, cluster, endpoints, listener, route, runtime};
use crate::process;

const TIMEOUT: Duration = Duration::from_secs(60);

type StreamHalves = (
    Streaming<DeltaDiscoveryRequest>,
    mpsc::Sender<Result<DeltaDiscoveryResponse, Status>>,
);

/// ADS service that passes each stream to the test.
struct RawAdsService(mpsc::Sender<StreamHalves>);

#[tonic::async_trait]
impl AggregatedDiscoveryService for RawAdsService {
    type StreamAggregatedResourcesStream = ReceiverStream<Result<DiscoveryResponse, Status>>;

    async fn stream_aggregated_resources(
        &self,
        _: Request<Streaming<DiscoveryRequest>>,
    ) -> Result<Response<Self::StreamAggregatedResourcesStream>, Status> {
        Err(Status::unimplemented("delta only"))
    }

    type DeltaAggregatedResourcesStream = ReceiverStream<Result<DeltaDiscoveryResponse, Status>>;

    async fn delta_aggregated_resources(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::DeltaAggregatedResourcesStream>, Status> {
        let (sender, receiver) = mpsc::channel(16);
        self.0
            .send((request.into_inner(), sender))
            .await
            .map_err(|_| Status::unavailable("test finished"))?;
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// A delta stream to a started Envoy.
struct ScriptedStream {
    inbound: Streaming<DeltaDiscoveryRequest>,
    outbound: mpsc::Sender<Result<DeltaDiscoveryResponse, Status>>,
    nonce: u64,
    blue: SocketAddr,
    gateway: SocketAddr,
    _envoy: Envoy,
}

/// Summarizes a request, for example as `ACK Cluster 3`, or `Endpoint+blue` for a subscription.
fn summarize(request: &DeltaDiscoveryRequest) -> Vec<String> {
    let type_url = TypeUrl::parse(&request.type_url).expect("a known type");
    let mut summaries = Vec::new();
    if !request.response_nonce.is_empty() {
        let summary = if request.error_detail.is_some() {
            "NACK"
        } else {
            "ACK"
        };
        summaries.push(format!("{summary} {type_url:?} {}", request.response_nonce));
    }
    summaries.extend(
        request
            .resource_names_subscribe
            .iter()
            .map(|name| format!("{type_url:?}+{name}")),
    );
    summaries.extend(
        request
            .resource_names_unsubscribe
            .iter()
            .map(|name| format!("{type_url:?}-{name}")),
    );
    if summaries.is_empty() {
        summaries.push(format!("{type_url:?}"));
    }
    summaries
}

impl ScriptedStream {
    async fn start(address: Ipv4Addr) -> Self {
        let binary = torii_testing::envoy();
        let listener_socket = tokio::net::TcpListener::bind((address, 0))
            .await
            .expect("failed to bind");
        let server = listener_socket
            .local_addr()
            .expect("listener has an address");
        let (streams, mut accepted) = mpsc::channel(4);
        tokio::spawn(
            Server::builder()
                .add_service(AggregatedDiscoveryServiceServer::new(RawAdsService(
                    streams,
                )))
                .serve_with_incoming(TcpListenerStream::new(listener_socket)),
        );
        let envoy = process::start_envoy(&binary, server, "DELTA_GRPC");
        let (inbound, outbound) = timeout(TIMEOUT, accepted.recv())
            .await
            .expect("timed out waiting for Envoy to connect")
            .expect("server is running");
        let blue = EchoServer::start((address, 0), "blue").await.address;
        let gateway = SocketAddr::from((address, process::free_port(address)));
        let mut stream = Self {
            inbound,
            outbound,
            nonce: 0,
            blue,
            gateway,
            _envoy: envoy,
        };
        stream.handle_startup().await;
        stream
    }

    /// Responds to all of Envoy's startup requests.
    async fn handle_startup(&mut self) {
        let mut seen = Vec::new();
        while !seen.contains(&"ACK Route 5".to_owned()) {
            for summary in self.next().await {
                match summary.as_str() {
                    "Runtime+gateway.listeners" => self.send(&[runtime()]).await,
                    "Cluster" | "Cluster+*" => self.send(&[cluster("blue", 5)]).await,
                    "Endpoint+blue" => self.send(&[endpoints("blue", self.blue)]).await,
                    "Listener" | "Listener+*" => {
                        self.send(&[listener("first", self.gateway, "first")]).await
                    }
                    "Route+first" => self.send(&[route("first", "0", "blue")]).await,
                    _ => 0,
                };
                seen.push(summary);
            }
        }
        println!("start: {seen:?}");
    }

    async fn send(&mut self, resources: &[TypedResource]) -> u64 {
        self.nonce += 1;
        let type_url = resources[0].0;
        let resource = |(type_url, item): &TypedResource| Resource {
            name: item.name.clone(),
            version: item.version.to_string(),
            resource: Some(item.to_any(*type_url)),
            ..Resource::default()
        };
        let response = DeltaDiscoveryResponse {
            resources: resources.iter().map(resource).collect(),
            type_url: type_url.as_str().to_owned(),
            nonce: self.nonce.to_string(),
            ..DeltaDiscoveryResponse::default()
        };
        self.outbound
            .send(Ok(response))
            .await
            .expect("stream is open");
        self.nonce
    }

    async fn next(&mut self) -> Vec<String> {
        let message = timeout(TIMEOUT, self.inbound.message())
            .await
            .expect("timed out waiting for a request");
        summarize(&message.expect("stream failed").expect("stream closed"))
    }

    /// Collects request summaries up to and including `expected`.
    async fn read_until(&mut self, expected: &str) -> Vec<String> {
        let mut seen = Vec::new();
        while !seen.iter().any(|summary| summary == expected) {
            seen.extend(self.next().await);
        }
        seen
    }

    /// Sends a route and collects request summaries until its ACK, at which point Envoy has
    /// processed all earlier responses.
    async fn barrier(&mut self) -> Vec<String> {
        let nonce = self
            .send(&[route("first", &format!("barrier {}", self.nonce), "blue")])
            .await;
        self.read_until(&format!("ACK Route {nonce}")).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn envoy_delays_cds_ack_until_clusters_are_warm() {
    let mut stream = ScriptedStream::start(Ipv4Addr::new(127, 0, 0, 66)).await;
    let clusters = stream.send(&[cluster("green", 5)]).await;
    let ack = format!("ACK Cluster {clusters}");
    let mut seen = stream.barrier().await;
    if !seen.contains(&"Endpoint+green".to_owned()) {
        seen.extend(stream.read_until("Endpoint+green").await);
        seen.extend(stream.barrier().await);
    }
    println!("new cluster, no endpoints yet: {seen:?}");
    assert!(!seen.contains(&ack), "the cluster is not warm");

    // Envoy processes another cluster and requests its endpoints while the CDS ACK is still
    // delayed.
    let second = stream.send(&[cluster("red", 5)]).await;
    let seen = stream.read_until("Endpoint+red").await;
    println!("second cluster: {seen:?}");
    let red_nonce = stream.send(&[endpoints("red", stream.blue)]).await;
    let mut seen = stream
        .read_until(&format!("ACK Endpoint {red_nonce}"))
        .await;
    seen.extend(stream.barrier().await);
    println!("endpoints of the second cluster: {seen:?}");
    assert!(
        !seen.contains(&format!("ACK Cluster {second}")),
        "one warming cluster delays both ACKs"
    );

    let green_nonce = stream.send(&[endpoints("green", stream.blue)]).await;
    let mut seen = stream.read_until(&format!("ACK Cluster {second}")).await;
    println!("endpoints: {seen:?}");
    if !seen.contains(&format!("ACK Endpoint {green_nonce}")) {
        seen.extend(
            stream
                .read_until(&format!("ACK Endpoint {green_nonce}"))
                .await,
        );
    }
    assert!(seen.contains(&ack));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn envoy_waits_for_endpoints_of_changed_cluster_without_requesting_them() {
    let mut stream = ScriptedStream::start(Ipv4Addr::new(127, 0, 0, 67)).await;
    let clusters = stream.send(&[cluster("blue", 6)]).await;
    let ack = format!("ACK Cluster {clusters}");
    let mut seen = stream.barrier().await;
    seen.extend(stream.barrier().await);
    println!("changed cluster: {seen:?}");
    let requested = seen.contains(&"Endpoint+blue".to_owned());
    let acknowledged = seen.contains(&ack);
    println!("requested endpoints again: {requested}; ACKed without them: {acknowledged}");
    assert!(
        !acknowledged,
        "the cluster must not be warm without endpoints"
    );
    assert!(!requested, "Envoy must not request the endpoints again");
    stream.send(&[endpoints("blue", stream.blue)]).await;
    let seen = stream.read_until(&ack).await;
    println!("unsolicited endpoints: {seen:?}");
}
