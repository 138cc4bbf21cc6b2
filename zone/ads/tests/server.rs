//! Tests of stream admission and termination, using a plain gRPC client instead of Envoy.

#![expect(clippy::expect_used, clippy::panic, reason = "tests fail by panicking")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::codegen::http::request::Parts;
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use torii_ads::{
    Admission, AdsServer, DesiredConfig, DisconnectReason, FirstRequest, ProxyStatusTable,
    ProxyStream,
};
use torii_core::Revision;
use torii_ir::ProxyId;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};
use torii_runtime::{PeerInfo, ServeOptions, serve_plain};
use torii_testing::eventually;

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
        let peer = head
            .extensions
            .get::<PeerInfo>()
            .expect("request has a peer");
        peer.mark_authenticated();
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
    admission: Arc<FakeAdmission>,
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
            Arc::clone(&admission),
            status_table.clone(),
            "zone-east",
            shutdown.clone(),
        );
        let router = Routes::new(server.clone().into_service()).into_axum_router();
        let options = ServeOptions::new("test");
        tokio::spawn(serve_plain(
            listener,
            router,
            CancellationToken::new(),
            options,
        ));
        Self {
            server,
            admission,
            status_table,
            closed,
            shutdown,
            addr,
        }
    }

    /// Connects a proxy through a relay, and returns the relay's socket to the server.
    async fn connected_socket(&mut self) -> TcpStream {
        let mut socket = TcpStream::connect(self.addr)
            .await
            .expect("failed to connect");
        let listener = TcpListener::bind("127.0.0.61:0")
            .await
            .expect("failed to bind");
        self.addr = listener.local_addr().expect("listener has an address");
        let relay = async {
            let (mut client, _) = listener.accept().await?;
            copy_bidirectional(&mut client, &mut socket).await
        };
        let connect = async {
            let stream = self.stream(&["good"]).await;
            stream.request_clusters("default.gw").await;
            eventually("the proxy is admitted", async || {
                self.status_table.get(&key()).is_some()
            })
            .await;
        };
        tokio::select! {
            result = relay => panic!("the relay has ended: {result:?}"),
            () = connect => socket,
        }
    }

    /// Waits until the proxy's stream has ended, and returns why.
    async fn disconnect_reason(&mut self) -> Option<DisconnectReason> {
        timeout(TIMEOUT, self.closed.recv())
            .await
            .expect("timed out waiting for the stream to end");
        self.status_table.get(&key())?.disconnect_reason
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
async fn proxy_that_closes_its_connection_has_stopped() {
    let mut fixture = Fixture::start().await;
    let mut socket = fixture.connected_socket().await;
    socket.shutdown().await.expect("failed to close");
    assert_eq!(
        fixture.disconnect_reason().await,
        Some(DisconnectReason::Stopped)
    );
}

#[tokio::test]
async fn proxy_is_lost_whether_read_or_write_finds_reset() {
    for has_response in [false, true] {
        let mut fixture = Fixture::start().await;
        let config = fixture.admission.desired.send_replace(None);
        let socket = fixture.connected_socket().await;
        socket.set_zero_linger().expect("failed to set SO_LINGER");
        drop(socket);
        if has_response {
            // The runtime has one thread, so the server writes before it learns of the reset.
            fixture.admission.desired.send_replace(config);
        }
        let reason = fixture.disconnect_reason().await;
        assert!(
            matches!(reason, Some(DisconnectReason::Lost(_))),
            "{reason:?}, with a response: {has_response}"
        );
    }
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
