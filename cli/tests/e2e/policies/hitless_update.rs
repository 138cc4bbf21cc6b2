//! Hitless updates: unrelated changes neither reset rate limit counters nor close connections.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use torii_local::kuma::{gateway, route_with_header};
use torii_local::wait_until;

use super::fixture::{PolicyFixture, SERVICE, TCP_PORT, route};
use crate::DEADLINE;
use crate::scoped_routes::many_hosts;

/// Example name and resource kind of each policy.
const POLICIES: [(&str, &str); 6] = [
    ("circuit-breaker", "circuitbreaker"),
    ("fault-injection", "faultinjection"),
    ("health-check", "healthcheck"),
    ("rate-limit", "ratelimit"),
    ("retry", "retry"),
    ("timeout", "timeout"),
];

/// Modifying a listener would eventually drain its connections.
pub(super) async fn policy_changes_do_not_modify_listeners(fixture: &PolicyFixture) {
    let before = listener_stats(fixture).await;
    for (policy, kind) in POLICIES {
        fixture.apply_example(policy).await;
        assert_eq!(listener_stats(fixture).await, before, "{policy}");
        fixture.delete(kind, "demo-app").await;
        assert_eq!(listener_stats(fixture).await, before, "without {policy}");
    }
    // Control: a ProxyTemplate does modify the listener, so the counters must change.
    fixture.apply_example("proxy-template").await;
    assert_ne!(listener_stats(fixture).await, before);
    fixture.delete("proxytemplate", "edge").await;
}

/// The filters of both policies are disabled when the connection opens.
pub(super) async fn new_policies_apply_to_open_connection(fixture: &PolicyFixture) {
    let selectors = "mesh: default\nname: open\nsources: [{match: {kuma.io/service: '*'}}]\n\
                     destinations: [{match: {kuma.io/service: '*', kuma.io/protocol: http}}]";
    let mut stream = TcpStream::connect((fixture.address(), 8080)).await.unwrap();
    assert_eq!(status(&mut stream).await, "200");
    let before = listener_stats(fixture).await;

    let abort = "conf: {abort: {httpStatus: 418, percentage: 100}}";
    fixture
        .apply(&format!("type: FaultInjection\n{selectors}\n{abort}"))
        .await;
    assert_eq!(status(&mut stream).await, "418");
    fixture.delete("faultinjection", "open").await;

    let replacements = [
        ("requests: 3", "requests: 1"),
        ("interval: 10s", "interval: 1h"),
    ];
    fixture.apply_modified("rate-limit", &replacements).await;
    assert_eq!(status(&mut stream).await, "200");
    assert_eq!(status(&mut stream).await, "429");
    fixture.delete("ratelimit", "demo-app").await;

    assert_eq!(status(&mut stream).await, "200");
    assert_eq!(listener_stats(fixture).await, before);
}

/// Sends a HEAD request, whose response has no body, and returns the status code.
async fn status(stream: &mut TcpStream) -> String {
    let response = exchange(stream, "HEAD / HTTP/1.1\r\nhost: foo.example.com\r\n\r\n")
        .await
        .unwrap();
    response.split(' ').nth(1).unwrap().to_owned()
}

/// Returns a RateLimit for another service.
fn other_limit(requests: u32) -> String {
    format!(
        "type: RateLimit\nmesh: default\nname: other\nsources:\n- match: {{kuma.io/service: edge-gateway}}\ndestinations:\n\
         - match: {{kuma.io/service: other}}\nconf:\n  http: {{requests: {requests}, interval: 1h}}\n"
    )
}

pub(super) async fn rate_limit_counter_survives_unrelated_changes(fixture: &PolicyFixture) {
    let timeout = "type: Timeout\nmesh: default\nname: other\nsources:\n- match: {kuma.io/service: edge-gateway}\ndestinations:\n\
                   - match: {kuma.io/service: '*'}\nconf:\n  http: {requestTimeout: 7s}\n";
    let both = [
        &*format!("kuma.io/service: {SERVICE}"),
        "kuma.io/service: other",
    ];
    let changes = [
        route("other", "/other", &["kuma.io/service: other"]),
        route("other", "/other", &both),
        route_with_header("x-change", "one"),
        other_limit(1),
        other_limit(2),
        timeout.to_owned(),
    ];
    let requests = format!("requests: {}", changes.len());
    let replacements = [
        ("requests: 3", &*requests),
        ("interval: 10s", "interval: 1h"),
    ];
    fixture.apply_modified("rate-limit", &replacements).await;
    for change in &changes {
        assert_eq!(
            fixture.get("/").await.status.as_u16(),
            200,
            "before {change}"
        );
        fixture.apply(change).await;
    }
    assert_eq!(
        fixture.get("/").await.status.as_u16(),
        429,
        "the limit is exhausted"
    );
    fixture.delete("ratelimit", "other").await;
    fixture.delete("timeout", "other").await;
    fixture.delete("meshgatewayroute", "other").await;
    assert_eq!(
        fixture.get("/").await.status.as_u16(),
        429,
        "the limit stays exhausted"
    );
    // Changing the limit itself resets the counter.
    fixture.apply_example("rate-limit").await;
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    fixture.delete("ratelimit", "demo-app").await;
}

/// With scoped routes, Envoy selects the filters before it finds the route configuration for a host
/// that matches only a wildcard.
pub(super) async fn rate_limit_applies_to_wildcard_hosts_with_scoped_routes(
    fixture: &PolicyFixture,
) {
    let any_host = gateway().replace("      hostname: foo.example.com\n", "");
    fixture
        .apply(&format!("{any_host}---\n{}", many_hosts()))
        .await;
    let replacements = [("interval: 10s", "interval: 1h")];
    fixture.apply_modified("rate-limit", &replacements).await;
    let url = fixture.deployment.layout().gateway_url(0);
    // The last host has its own route configuration, which it reaches with both lookups.
    for hosts in [["foo.example.com"; 2], ["host-1.test", "HOST-1.test"]] {
        for (n, status) in [200, 200, 200, 429, 429].into_iter().enumerate() {
            let host = hosts[n % 2];
            let response = fixture.deployment.probe().get(&url, Some(host)).await;
            assert_eq!(response.unwrap().status.as_u16(), status, "{host} {n}");
        }
    }
}

pub(super) async fn tcp_connection_survives_route_change(fixture: &PolicyFixture) {
    let other = fixture.start_backend(5020).await;
    fixture.register("other", "other", "tcp", &other).await;
    fixture.add_tcp_listener(SERVICE).await;
    let listener = SocketAddr::from((fixture.address(), TCP_PORT));
    let mut old = wait_until("a connection is accepted", DEADLINE, || connect(listener))
        .await
        .unwrap();
    let before = listener_stats(fixture).await;
    for (n, weights) in [(1, [1, 1]), (2, [0, 1])] {
        fixture.apply(&tcp_route(weights)).await;
        send_request(&mut old, "/old").await.unwrap();
        assert_eq!(fixture.app.hits("GET /old"), n);
    }
    for n in 1..=5 {
        send_request(&mut connect(listener).await.unwrap(), "/new")
            .await
            .unwrap();
        assert_eq!(other.hits("GET /new"), n);
    }
    // No listener was replaced, so Envoy will not drain the connection later.
    assert_eq!(listener_stats(fixture).await, before);
    send_request(&mut old, "/old").await.unwrap();
    fixture.remove_tcp_listener().await;
    fixture.deregister("other").await;
}

/// Returns the TCP route with weights for the demo service and the other service.
fn tcp_route(weights: [u32; 2]) -> String {
    let [app, other] = weights;
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: tcp\nselectors:\n- match:\n    kuma.io/service: edge-gateway\n    port: tcp\nconf:\n  \
         tcp:\n    rules:\n    - backends:\n      - {{weight: {app}, destination: {{kuma.io/service: {SERVICE}}}}}\n      \
         - {{weight: {other}, destination: {{kuma.io/service: other}}}}\n"
    )
}

/// Returns Envoy's stats for added, modified, removed and draining listeners.
async fn listener_stats(fixture: &PolicyFixture) -> String {
    let filter = "/stats?filter=^listener_manager.(listener_(added|modified|in_place_updated|removed)|total_.*draining)$";
    fixture
        .deployment
        .envoy_admin("east", filter)
        .await
        .unwrap()
}

/// Opens a connection and completes one request on it.
async fn connect(listener: SocketAddr) -> Result<TcpStream, String> {
    let connected = TcpStream::connect(listener).await;
    let mut stream = connected.map_err(|error| error.to_string())?;
    send_request(&mut stream, "/").await?;
    Ok(stream)
}

async fn send_request(stream: &mut TcpStream, path: &str) -> Result<(), String> {
    let request = format!("GET {path} HTTP/1.1\r\nhost: a.example.com\r\n\r\n");
    let response = exchange(stream, &request)
        .await
        .map_err(|error| error.to_string())?;
    let is_ok = response.starts_with("HTTP/1.1 200");
    is_ok.then_some(()).ok_or(response)
}

/// Sends a request and returns the head of the response.
async fn exchange(stream: &mut TcpStream, request: &str) -> std::io::Result<String> {
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        response.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&response).into_owned())
}
