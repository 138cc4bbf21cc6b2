//! Tests failover from nodes that accept connections and then stop responding.

use std::future::ready;

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use futures::{StreamExt as _, stream};
use http::Method;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use torii_testing::stub_server::{StubReply, StubServer, unreachable_url};

use super::*;
use crate::tests::{client, mesh};
use crate::{HttpRequest, RestClient};

/// Only reached if a test fails.
const DEADLINE: Duration = Duration::from_secs(60);

/// A TCP relay in front of a server. When frozen, it accepts connections but forwards nothing, like
/// a stopped process.
struct Freezable {
    url: String,
    frozen: watch::Sender<bool>,
}

impl Freezable {
    async fn start(server_url: &str) -> Self {
        let server = server_url.trim_start_matches("http://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (frozen, is_frozen) = watch::channel(false);
        tokio::spawn(async move {
            while let Ok((mut downstream, _)) = listener.accept().await {
                let mut upstream = TcpStream::connect(&server).await.unwrap();
                let mut is_frozen = is_frozen.clone();
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = is_frozen.wait_for(|frozen| *frozen) => {}
                        _ = tokio::io::copy_bidirectional(&mut downstream, &mut upstream) => return,
                    }
                    pending::<()>().await;
                });
            }
        });
        Self { url, frozen }
    }

    fn freeze(&self) {
        self.frozen.send_replace(true);
    }
}

async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    url
}

async fn stub(body: &str) -> StubServer {
    StubServer::http(&[StubReply::respond(200, body)]).await
}

/// Sends a request that never times out, so only hang detection can move it to another node.
async fn send(client: &RestClient, method: Method) -> Result<String, ClientError> {
    let request = HttpRequest {
        timeout: DEADLINE * 10,
        ..HttpRequest::new(method, "/x")
    };
    let response = timeout(DEADLINE, client.request(&request)).await.unwrap()?;
    Ok(String::from_utf8_lossy(&response.http.body).into_owned())
}

#[tokio::test]
async fn every_method_leaves_node_that_hangs_on_pooled_connection() {
    let check = async |method: Method| {
        let first = stub("first").await;
        let second = stub("second").await;
        let relay = Freezable::start(&first.url()).await;
        let client = client(&[relay.url.clone(), second.url()]);
        assert_eq!(send(&client, method.clone()).await.unwrap(), "first");
        relay.freeze();
        assert_eq!(send(&client, method).await.unwrap(), "second");
    };
    let methods = [Method::GET, Method::PUT, Method::POST, Method::DELETE];
    futures::future::join_all(methods.map(check)).await;
}

#[tokio::test]
async fn hung_nodes_are_skipped_together() {
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hung = format!("http://{}", hung.local_addr().unwrap());
    let (sender, mut requests) = mpsc::unbounded_channel();
    let also_hung = Router::new().fallback(move |uri: http::Uri| {
        sender.send(uri).unwrap();
        pending::<()>()
    });
    let live = stub("live").await;
    let client = client(&[hung, serve(also_hung).await, live.url()]);
    assert_eq!(send(&client, Method::PUT).await.unwrap(), "live");
    while let Ok(uri) = requests.try_recv() {
        assert_eq!(uri, "/", "only health checks are expected");
    }
}

#[tokio::test]
async fn slow_request_stays_on_healthy_node() {
    // Responds only after several health checks, which is longer than it takes to detect a hang.
    let (checks, count) = watch::channel(0);
    let health = move || {
        checks.send_modify(|count| *count += 1);
        ready(())
    };
    let slow = move || {
        let mut count = count.clone();
        async move {
            count
                .wait_for(|count| *count >= 5)
                .await
                .map(|_| "slow")
                .unwrap()
        }
    };
    let slow = serve(Router::new().route("/", get(health)).fallback(slow)).await;
    let other = stub("other").await;
    let client = client(&[slow, other.url()]);
    assert_eq!(send(&client, Method::PUT).await.unwrap(), "slow");
    assert!(other.requests().is_empty());
}

#[tokio::test]
async fn stalled_node_is_awaited_if_no_other_node_responds() {
    let (sender, mut requests) = mpsc::unbounded_channel();
    let stalled = move || {
        sender.send(()).unwrap();
        sleep((CHECK_INTERVAL + CHECK_GRACE) * 2)
    };
    let router = Router::new().route("/", get(pending::<()>));
    let stalled = serve(router.fallback(stalled)).await;
    let client = client(&[stalled, unreachable_url().await]);
    send(&client, Method::PUT).await.unwrap();
    requests.recv().await.unwrap();
    assert!(requests.is_empty(), "the request was sent again");
}

#[tokio::test]
async fn write_is_resent_with_same_key_but_post_is_never_resent() {
    // The node receives a request and then hangs.
    let start = async || {
        let (sender, received) = watch::channel(None);
        let hung = received.clone();
        let health = move || {
            let is_hung = hung.borrow().is_some();
            async move {
                if is_hung {
                    pending::<()>().await;
                }
            }
        };
        let handler = move |headers: http::HeaderMap| {
            sender.send_replace(Some(headers));
            pending::<()>()
        };
        let url = serve(Router::new().route("/", get(health)).fallback(handler)).await;
        let other = stub("other").await;
        (client(&[url, other.url()]), received, other)
    };
    let (client, received, other) = start().await;
    assert_eq!(send(&client, Method::PUT).await.unwrap(), "other");
    let first = received.borrow().clone().unwrap();
    let key = "idempotency-key";
    assert_eq!(first[key], other.requests()[0].headers[key]);

    let (client, _received, other) = start().await;
    let request = HttpRequest {
        timeout: (CHECK_INTERVAL + CHECK_GRACE) * 2,
        ..HttpRequest::post("/x")
    };
    let error = client.request(&request).await.unwrap_err();
    assert!(error.may_have_applied(), "{error}");
    assert!(other.requests().is_empty());
}

/// Starts a node whose responses have one line and never end.
async fn unfinished_response(line: &'static str) -> String {
    let handler = move || {
        let line = stream::iter([Ok::<_, !>(line)]);
        ready(Body::from_stream(line.chain(stream::pending())))
    };
    serve(
        Router::new()
            .route("/", get(pending::<()>))
            .fallback(handler),
    )
    .await
}

#[tokio::test]
async fn download_restarts_on_other_node_after_hang() {
    let other = stub("whole").await;
    let client = client(&[unfinished_response("part").await, other.url()]);
    assert_eq!(send(&client, Method::GET).await.unwrap(), "whole");
}

#[tokio::test]
async fn watch_resumes_on_other_node_after_hang() {
    let hung = unfinished_response("{\"revision\":8,\"epoch\":1,\"changes\":[]}\n").await;
    let other = stub("{\"revision\":9,\"epoch\":1,\"resync\":true,\"changes\":[]}\n").await;
    let client = client(&[hung, other.url()]);
    let kinds = [mesh()];
    let watched = client.watch(&kinds, 7, |_, _| Ok::<_, ClientError>(()));
    timeout(DEADLINE, watched).await.unwrap().unwrap();
    assert_eq!(other.requests()[0].path, "/torii/watch?after=8&kind=Mesh");
}

#[tokio::test]
async fn node_that_answered_is_tried_first_by_later_clients() {
    let replies = [StubReply::Disconnect, StubReply::respond(200, "first")];
    let first = StubServer::http(&replies).await;
    let second = stub("second").await;
    let urls = [first.url(), second.url()];
    let dir = tempfile::tempdir().unwrap();
    let cache = dir.path().join("missing");
    let get = async |client: &RestClient| send(client, Method::GET).await.unwrap();

    let original = client(&urls).with_node_cache(&cache);
    assert_eq!(get(&original).await, "second");
    assert_eq!(get(&original.clone()).await, "second");
    assert_eq!(get(&client(&urls).with_node_cache(&cache)).await, "second");

    // The file cannot direct the token to an address that is not configured.
    let file = fs::read_dir(&cache)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    fs::write(&file, stub("foreign").await.url()).unwrap();
    assert_eq!(get(&client(&urls).with_node_cache(&cache)).await, "first");

    // A directory below a file cannot be created, even by root.
    let client = client(&[unreachable_url().await, second.url()]);
    assert_eq!(
        get(&client.with_node_cache(&file.join("x"))).await,
        "second"
    );
}
