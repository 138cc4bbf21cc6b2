//! The defaults for missing policies and unset policy fields (`docs/reference/defaults.md`), tested
//! with crashed, unreachable and slow services.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use torii_local::wait_until;

use super::fixture::{PolicyFixture, SERVICE};
use super::timeout::UnresponsiveListener;
use crate::DEADLINE;

/// Number of concurrent clients. Exceeds Envoy's default limit of three concurrent retries.
const CLIENTS: usize = 30;
/// Upload size in bytes. Exceeds the per-connection buffer limit.
const UPLOAD_BYTES: usize = 100_000;

/// Sends a request with a body of `body_bytes` bytes and returns the response's status line. Has no
/// timeout.
async fn status_line(gateway: SocketAddr, method: Method, path: &str, body_bytes: usize) -> String {
    let mut stream = TcpStream::connect(gateway).await.unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: foo.example.com\r\nconnection: close\r\ncontent-length: {body_bytes}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    // An early response may close the connection before the body is written.
    let _ = stream.write_all(&vec![b'x'; body_bytes]).await;
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    let response = String::from_utf8_lossy(&response);
    response.lines().next().unwrap_or_default().to_owned()
}

/// Starts a service that reads each request and closes the connection without responding. Returns
/// the request counter.
async fn start_crashing_service(address: SocketAddr) -> Arc<AtomicUsize> {
    let listener = TcpListener::bind(address).await.unwrap();
    let attempts = Arc::new(AtomicUsize::new(0));
    let count = attempts.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 4096];
            // Do not count connections that carry no request.
            if stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    attempts
}

/// Envoy lists an unused cluster and its endpoints, but has not allocated its traffic stats.
pub(super) async fn cluster_gets_traffic_stats_with_first_request(fixture: &PolicyFixture) {
    let admin = async |path| fixture.deployment.envoy_admin("east", path).await.unwrap();
    let traffic = "/stats?filter=^cluster.unused-.*upstream_rq_total$";
    let backend = fixture.start_backend(5030).await;
    fixture.register("unused", "unused", "http", &backend).await;
    fixture
        .apply_route("unused", "/unused", &["kuma.io/service: unused"])
        .await;
    wait_until("Envoy lists the endpoint", DEADLINE, || async {
        let clusters = admin("/clusters").await;
        let is_listed = clusters.contains(&format!("{}::health_flags::healthy", backend.address));
        is_listed.then_some(()).ok_or(clusters)
    })
    .await
    .unwrap();
    assert_eq!(admin(traffic).await, "");
    fixture.wait_for_status_code("/unused", 200).await;
    assert_ne!(admin(traffic).await, "");
    assert_eq!(admin("/stats?filter=vcluster").await, "");
    fixture.delete("meshgatewayroute", "unused").await;
    fixture.deregister("unused").await;
}

pub(super) async fn only_safe_requests_are_retried_after_sending(fixture: &PolicyFixture) {
    let address = SocketAddr::from((fixture.address(), 5011));
    let attempts = start_crashing_service(address).await;
    fixture.register_at("dying", "dying", "http", address).await;
    fixture
        .apply_route("dying", "/dying", &["kuma.io/service: dying"])
        .await;
    wait_until("the service receives requests", DEADLINE, || async {
        fixture.get("/dying").await;
        let attempts = attempts.swap(0, Ordering::SeqCst);
        (attempts > 0).then_some(()).ok_or_else(String::new)
    })
    .await
    .unwrap();
    for (method, expected) in [(Method::POST, 1), (Method::PATCH, 1), (Method::GET, 6)] {
        let response = fixture.send(&method, "/dying", &[]).await.unwrap();
        assert_eq!(response.status.as_u16(), 503, "{method}");
        assert_eq!(attempts.swap(0, Ordering::SeqCst), expected, "{method}");
    }
    fixture.delete("meshgatewayroute", "dying").await;
    fixture.deregister("dying").await;
}

/// An attempt that times out has still reached the service. The policy selects all services, so it
/// is configured once per virtual host.
pub(super) async fn per_try_timeout_retries_only_safe_requests_by_default(fixture: &PolicyFixture) {
    let policy = |conditions: &str| {
        format!(
            "{{type: Retry, mesh: default, name: slow, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: [{{match: \
             {{kuma.io/service: '*'}}}}], conf: {{http: {{numRetries: 1, perTryTimeout: 1s{conditions}}}}}}}"
        )
    };
    for (conditions, rows) in [
        ("", &[(Method::POST, 1), (Method::GET, 2)][..]),
        (", retryOn: [gateway_error]", &[(Method::PUT, 2)]),
        (", retryOn: [connect_failure]", &[(Method::OPTIONS, 1)]),
    ] {
        fixture.apply(&policy(conditions)).await;
        for (method, expected) in rows {
            let response = fixture.send(method, "/hold/work", &[]).await.unwrap();
            assert_eq!(response.status.as_u16(), 504, "{method}{conditions}");
            let attempts = fixture.app.hits(&format!("{method} /hold/work"));
            assert_eq!(attempts, *expected, "{method}{conditions}");
        }
    }
    fixture.delete("retry", "slow").await;
    fixture.app.release();
}

/// Holds requests open like long polls or WebSockets, exceeding the default limit of 1,024 in Envoy
/// and in Kuma's policies.
pub(super) async fn long_running_requests_do_not_block_new_ones(fixture: &PolicyFixture) {
    const PENDING_REQUESTS: usize = 1_100;
    torii_runtime::fd_limit::raise_limit();
    let gateway = SocketAddr::from((fixture.address(), 8080));
    let mut waiting = JoinSet::new();
    for _ in 0..PENDING_REQUESTS {
        waiting.spawn(status_line(gateway, Method::GET, "/hold/many", 0));
    }
    wait_until("all requests reach the backend", DEADLINE, || async {
        match fixture.app.hits("GET /hold/many") {
            PENDING_REQUESTS => Ok(()),
            hits => Err(hits.to_string()),
        }
    })
    .await
    .unwrap();
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    fixture.app.release();
    let responses = waiting.join_all().await;
    assert!(
        responses
            .iter()
            .all(|response| response == "HTTP/1.1 200 OK")
    );
}

pub(super) async fn unreachable_endpoint_fails_no_requests(fixture: &PolicyFixture) {
    let healthy = fixture.start_backend(5012).await;
    fixture.register("good", "half", "http", &healthy).await;
    fixture
        .apply_route("half", "/half", &["kuma.io/service: half"])
        .await;
    fixture.wait_for_status_code("/half", 200).await;

    // The process has crashed, so connections are refused.
    let crashed = SocketAddr::from((fixture.address(), 5013));
    fixture.register_at("dead", "half", "http", crashed).await;
    assert_all_requests_succeed(fixture, "crashed process").await;
    fixture.deregister("dead").await;

    // The host is down, so connection attempts time out.
    let unresponsive =
        UnresponsiveListener::start(SocketAddr::from((fixture.address(), 5014))).await;
    fixture
        .register_at("gone", "half", "http", unresponsive.address)
        .await;
    assert_all_requests_succeed(fixture, "unresponsive host").await;
    fixture.deregister("gone").await;
    fixture.delete("meshgatewayroute", "half").await;
    fixture.deregister("good").await;
}

/// Sends several rounds of concurrent requests, with and without a body, and asserts that all
/// succeed.
async fn assert_all_requests_succeed(fixture: &PolicyFixture, scenario: &str) {
    let gateway = SocketAddr::from((fixture.address(), 8080));
    for round in 0..4 {
        let mut clients = JoinSet::new();
        for _ in 0..CLIENTS / 2 {
            clients.spawn(status_line(gateway, Method::GET, "/half", 0));
            clients.spawn(status_line(gateway, Method::POST, "/half", UPLOAD_BYTES));
        }
        for response in clients.join_all().await {
            assert_eq!(response, "HTTP/1.1 200 OK", "{scenario}, round {round}");
        }
    }
}

pub(super) async fn removed_endpoint_gets_no_requests_despite_health_check(
    fixture: &PolicyFixture,
) {
    fixture.apply_example("health-check").await;
    let other = fixture.start_backend(5015).await;
    fixture.register("other", SERVICE, "http", &other).await;
    let count_hits = || async {
        let before = other.hits("GET /");
        for _ in 0..10 {
            fixture.get("/").await;
        }
        other.hits("GET /") - before
    };
    wait_until("the endpoint receives requests", DEADLINE, || async {
        (count_hits().await > 0)
            .then_some(())
            .ok_or_else(String::new)
    })
    .await
    .unwrap();
    fixture.deregister("other").await;
    wait_until(
        "the removed endpoint receives no requests",
        DEADLINE,
        || async {
            match count_hits().await {
                0 => Ok(()),
                hits => Err(format!("{hits} of 10 requests")),
            }
        },
    )
    .await
    .unwrap();
    fixture.delete("healthcheck", "demo-app").await;
}

/// Kuma gateways wait at most 5 s for a response regardless of the policy. Torii honors the
/// configured request timeout.
pub(super) async fn slow_response_succeeds_within_request_timeout(fixture: &PolicyFixture) {
    const RESPONSE_DELAY: Duration = Duration::from_millis(5_500);
    let replacements = [
        ("requestTimeout: 1s", "requestTimeout: 60s"),
        ("  connectTimeout: 500ms\n", ""),
    ];
    fixture.apply_modified("timeout", &replacements).await;
    let release_later = async {
        tokio::time::sleep(RESPONSE_DELAY).await;
        fixture.app.release();
    };
    let gateway = SocketAddr::from((fixture.address(), 8080));
    let page = status_line(gateway, Method::GET, "/hold/page", 0);
    let (response, ()) = tokio::join!(page, release_later);
    assert_eq!(response, "HTTP/1.1 200 OK");
    fixture.delete("timeout", "demo-app").await;
}
