//! Tests of stream admission and termination, using a plain gRPC client instead of Envoy.

#![expect(clippy::expect_used, clippy::panic, reason = "tests fail by panicking")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tokio_util::sync::CancellationToken;
use tonic::codegen::http::request::Parts;
use tonic::transport::{Channel, Server};
use tonic::{Code, Request, Status, Streaming};

use torii_ads::{Admission, AdsServer, DesiredConfig, FirstRequest, ProxyStatusTable, ProxyStream};
use torii_core::Revision;
use torii_ir::ProxyId;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

const TIMEOUT: Duration = Duration::from_secs(30);

struct FakeAdmission {
    desired: watch::Sender<Option<Arc<DesiredConfig>>>,
    closed: mpsc::Sender<()>,
}

/// Sends a notification when dropped.
struct Guard(mpsc::Sender<()>);

impl Drop for Guard {
    fn drop(&mut self) {
        let _ = self.0.try_send(());
    }
}

impl Admission for FakeAdmission {
    type Principal = ();

    fn authenticate(&self, head: &Parts) -> Result<(), Status> {
        let tokens: Vec<_> = head.headers.get_all("authorization").iter().collect();
        if tokens != ["good"] {
            return Err(Status::unauthenticated("invalid token"));
        }
        Ok(())
    }

    async fn admit(&self, (): (), _: &FirstRequest) -> Result<ProxyStream, Status> {
        Ok(ProxyStream {
            key: key(),
            desired: self.desired.subscribe(),
            revoked: Box::pin(std::future::pending()),
            client_closed: CancellationToken::new(),
            guard: Box::new(Guard(self.closed.clone())),
        })
    }
}

fn key() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    }
}

/// A running server and its handles.
struct Fixture {
    server: AdsServer<Arc<FakeAdmission>>,
    status_table: ProxyStatusTable,
    closed: mpsc::Receiver<()>,
    shutdown: CancellationToken,
    addr: SocketAddr,
}

/// Client side of a stream.
struct Stream {
    requests: mpsc::Sender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
}

impl Fixture {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.61:0")
            .await
            .expect("failed to bind");
        let addr = listener.local_addr().expect("listener has an address");
        let (closed_sender, closed) = mpsc::channel(8);
        let resource = XdsResource::new(
            "blue",
            &Cluster {
                name: "blue".to_owned(),
                ..Cluster::default()
            },
        );
        let mut snapshot = XdsSnapshot::new();
        snapshot.insert(TypeUrl::Cluster, resource);
        let desired = Some(Arc::new(DesiredConfig {
            examination: None,
            revision: Revision(5),
            local_revision: Revision::ZERO,
            snapshot: Arc::new(snapshot),
        }));
        let admission = Arc::new(FakeAdmission {
            desired: watch::Sender::new(desired),
            closed: closed_sender,
        });
        let status_table = ProxyStatusTable::new();
        let shutdown = CancellationToken::new();
        let server = AdsServer::new(
            admission,
            status_table.clone(),
            "zone-east",
            shutdown.clone(),
        );
        let router = Server::builder().add_service(server.clone().into_service());
        tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
        Self {
            server,
            status_table,
            closed,
            shutdown,
            addr,
        }
    }

    async fn stream(&self, tokens: &[&str]) -> Stream {
        let channel = Channel::from_shared(format!("http://{}", self.addr))
            .expect("valid URI")
            .connect()
            .await
            .expect("failed to connect");
        let (requests, receiver) = mpsc::channel(8);
        let mut request = Request::new(ReceiverStream::new(receiver));
        for token in tokens {
            request
                .metadata_mut()
                .append("authorization", token.parse().expect("valid header value"));
        }
        let mut client = AggregatedDiscoveryServiceClient::new(channel);
        let responses = client
            .delta_aggregated_resources(request)
            .await
            .expect("failed to open stream")
            .into_inner();
        Stream {
            requests,
            responses,
        }
    }
}

impl Stream {
    async fn request_clusters(&self, node: &str) {
        let node = Some(Node {
            id: node.to_owned(),
            ..Node::default()
        });
        let request = DeltaDiscoveryRequest {
            node,
            type_url: TypeUrl::Cluster.as_str().to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        self.requests
            .send(request)
            .await
            .expect("the stream is open");
    }

    async fn next(&mut self) -> Result<Option<DeltaDiscoveryResponse>, Status> {
        timeout(TIMEOUT, self.responses.message())
            .await
            .expect("timed out waiting for a response")
    }

    /// Waits for the error status that closes the stream.
    async fn final_status(&mut self) -> Status {
        loop {
            match self.next().await {
                Ok(Some(_)) => {}
                Ok(None) => panic!("stream closed without an error"),
                Err(status) => return status,
            }
        }
    }
}

#[tokio::test]
async fn admitted_proxy_is_served_and_reported() {
    let mut fixture = Fixture::start().await;
    let mut stream = fixture.stream(&["good"]).await;
    stream.request_clusters("default.gw").await;
    let response = stream
        .next()
        .await
        .expect("stream failed")
        .expect("stream closed");
    assert_eq!(
        response
            .control_plane
            .expect("response has a control plane identifier")
            .identifier,
        "zone-east"
    );
    assert_eq!(response.nonce, "1");
    assert_eq!(response.resources[0].name, "blue");
    assert_eq!(
        response.resources[0]
            .resource
            .as_ref()
            .expect("resource has a body")
            .type_url,
        TypeUrl::Cluster.as_str()
    );
    assert!(
        fixture
            .status_table
            .get(&key())
            .expect("proxy has a status")
            .connected
    );
    drop(stream);
    timeout(TIMEOUT, fixture.closed.recv())
        .await
        .expect("timed out waiting for the guard to be dropped")
        .expect("sender is alive");
    assert!(
        !fixture
            .status_table
            .get(&key())
            .expect("proxy has a status")
            .connected
    );
}

#[tokio::test]
async fn invalid_token_is_rejected() {
    let fixture = Fixture::start().await;
    for tokens in [&[][..], &["bad"], &["good", "good"]] {
        // The client has not sent any request yet.
        let mut stream = fixture.stream(tokens).await;
        assert_eq!(
            stream.final_status().await.code(),
            Code::Unauthenticated,
            "{tokens:?}"
        );
    }
    assert_eq!(fixture.status_table.get(&key()), None);
}

#[tokio::test]
async fn missing_or_changed_node_id_closes_stream() {
    let fixture = Fixture::start().await;
    let mut nameless = fixture.stream(&["good"]).await;
    let request = DeltaDiscoveryRequest {
        type_url: TypeUrl::Cluster.as_str().to_owned(),
        ..DeltaDiscoveryRequest::default()
    };
    nameless
        .requests
        .send(request)
        .await
        .expect("the stream is open");
    assert_eq!(nameless.final_status().await.code(), Code::InvalidArgument);

    let mut stream = fixture.stream(&["good"]).await;
    stream.request_clusters("default.gw").await;
    stream.request_clusters("default.gw").await;
    stream.request_clusters("default.other").await;
    let status = stream.final_status().await;
    assert_eq!(status.code(), Code::InvalidArgument);
    assert!(
        status.message().contains("default.other"),
        "{}",
        status.message()
    );
}

#[tokio::test]
async fn shutdown_closes_streams() {
    let fixture = Fixture::start().await;
    let mut stream = fixture.stream(&["good"]).await;
    stream.request_clusters("default.gw").await;
    stream.next().await.expect("stream failed");
    fixture.shutdown.cancel();
    assert_eq!(stream.final_status().await.code(), Code::Unavailable);
    timeout(TIMEOUT, fixture.server.drained())
        .await
        .expect("timed out waiting for streams to close");
}

#[tokio::test]
async fn unsupported_type_is_ignored() {
    let fixture = Fixture::start().await;
    let mut stream = fixture.stream(&["good"]).await;
    let node = Some(Node {
        id: "default.gw".to_owned(),
        ..Node::default()
    });
    let request = DeltaDiscoveryRequest {
        node,
        type_url: "type.googleapis.com/unknown".to_owned(),
        ..DeltaDiscoveryRequest::default()
    };
    stream
        .requests
        .send(request)
        .await
        .expect("the stream is open");
    stream.request_clusters("default.gw").await;
    assert_eq!(
        stream
            .next()
            .await
            .expect("stream failed")
            .expect("stream closed")
            .nonce,
        "1"
    );
}
