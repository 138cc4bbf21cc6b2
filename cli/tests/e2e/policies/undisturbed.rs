//! Changes disturb nobody whom they are not about: what was counted stays counted, and whoever is connected stays connected.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use torii_local::{gateway, route_with_header, wait_until};

use super::stage::{SERVICE, Stage, TCP_PORT, route};
use crate::DEADLINE;

/// Each with the name that `torii delete` knows it by.
const POLICIES: [(&str, &str); 6] = [
    ("circuit-breaker", "circuitbreaker"),
    ("fault-injection", "faultinjection"),
    ("health-check", "healthcheck"),
    ("rate-limit", "ratelimit"),
    ("retry", "retry"),
    ("timeout", "timeout"),
];

/// A listener that is changed ends its connections after a while.
pub(super) async fn policies_come_and_go_and_change_no_listener(stage: &Stage) {
    let before = listeners(stage).await;
    for (policy, kind) in POLICIES {
        stage.apply_example(policy).await;
        assert_eq!(listeners(stage).await, before, "{policy}");
        stage.delete(kind, "demo-app").await;
        assert_eq!(listeners(stage).await, before, "without {policy}");
    }
    // The counters do count.
    stage.apply_example("proxy-template").await;
    assert_ne!(listeners(stage).await, before);
    stage.delete("proxytemplate", "edge").await;
}

/// A RateLimit of another service.
fn other_limit(requests: u32) -> String {
    format!(
        "type: RateLimit\nmesh: default\nname: other\nsources:\n- match: {{kuma.io/service: edge-gateway}}\ndestinations:\n\
         - match: {{kuma.io/service: other}}\nconf:\n  http: {{requests: {requests}, interval: 1h}}\n"
    )
}

pub(super) async fn a_limit_goes_on_counting_through_changes_of_everything_else(stage: &Stage) {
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
    let words = [
        ("requests: 3", &*requests),
        ("interval: 10s", "interval: 1h"),
    ];
    stage.apply_changed("rate-limit", &words).await;
    for change in &changes {
        assert_eq!(stage.ask("/").await.status.as_u16(), 200, "before {change}");
        stage.apply(change).await;
    }
    assert_eq!(stage.ask("/").await.status.as_u16(), 429, "all are used up");
    stage.delete("ratelimit", "other").await;
    stage.delete("timeout", "other").await;
    stage.delete("meshgatewayroute", "other").await;
    assert_eq!(stage.ask("/").await.status.as_u16(), 429, "and stay so");
    // A new limit is a new beginning.
    stage.apply_example("rate-limit").await;
    assert_eq!(stage.ask("/").await.status.as_u16(), 200);
    stage.delete("ratelimit", "demo-app").await;
}

/// Envoy chooses its filters before it finds the table of such a host.
pub(super) async fn a_limit_counts_for_hosts_without_a_table_of_their_own(stage: &Stage) {
    let zone = &stage.site.zone("east").unwrap().control_plane;
    zone.set_variable("TORII_ZONE_HOST_TABLES", Some("true"));
    zone.restart().await.unwrap();
    stage.site.zone_ready("east").await.unwrap();
    let wildcard = gateway().replace("foo.example.com", "'*.example.com'");
    stage.apply(&wildcard).await;
    let words = [("interval: 10s", "interval: 1h")];
    stage.apply_changed("rate-limit", &words).await;
    for _ in 0..3 {
        assert_eq!(stage.ask("/").await.status.as_u16(), 200);
    }
    assert_eq!(stage.ask("/").await.status.as_u16(), 429);
}

pub(super) async fn a_tcp_connection_lives_on_when_new_ones_go_elsewhere(stage: &Stage) {
    let other = stage.backend(5020).await;
    stage.join("other", "other", "tcp", &other).await;
    stage.add_tcp_listener(SERVICE).await;
    let listener = SocketAddr::from((stage.address(), TCP_PORT));
    let mut old = wait_until("a connection", DEADLINE, || connect(listener))
        .await
        .unwrap();
    let listeners = listeners(stage).await;
    for (n, weights) in [(1, [1, 1]), (2, [0, 1])] {
        stage.apply(&tcp(weights)).await;
        ask(&mut old, "/old").await.unwrap();
        assert_eq!(stage.app.hits("GET /old"), n);
    }
    for n in 1..=5 {
        ask(&mut connect(listener).await.unwrap(), "/new")
            .await
            .unwrap();
        assert_eq!(other.hits("GET /new"), n);
    }
    // No listener was replaced, after which Envoy would close the connection in the end.
    assert_eq!(self::listeners(stage).await, listeners);
    ask(&mut old, "/old").await.unwrap();
    stage.remove_tcp_listener().await;
    stage.leave("other").await;
}

/// The TCP route, with weights for the service of the demo and the other one.
fn tcp(weights: [u32; 2]) -> String {
    let [app, other] = weights;
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: tcp\nselectors:\n- match:\n    kuma.io/service: edge-gateway\n    port: tcp\nconf:\n  \
         tcp:\n    rules:\n    - backends:\n      - {{weight: {app}, destination: {{kuma.io/service: {SERVICE}}}}}\n      \
         - {{weight: {other}, destination: {{kuma.io/service: other}}}}\n"
    )
}

/// Envoy's counters of changed listeners, and of those that it is about to end.
async fn listeners(stage: &Stage) -> String {
    let filter = "/stats?filter=^listener_manager.(listener_(added|modified|in_place_updated|removed)|total_.*draining)$";
    stage.site.envoy("east", filter).await.unwrap()
}

/// A connection that has answered a request.
async fn connect(listener: SocketAddr) -> Result<TcpStream, String> {
    let connected = TcpStream::connect(listener).await;
    let mut stream = connected.map_err(|error| error.to_string())?;
    ask(&mut stream, "/").await?;
    Ok(stream)
}

async fn ask(stream: &mut TcpStream, path: &str) -> Result<(), String> {
    let exchange = async {
        let request = format!("GET {path} HTTP/1.1\r\nhost: a.example.com\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            answer.push(stream.read_u8().await?);
        }
        std::io::Result::Ok(answer)
    };
    let answer = exchange.await.map_err(|error| error.to_string())?;
    let answer = String::from_utf8_lossy(&answer);
    let good = answer.starts_with("HTTP/1.1 200");
    good.then_some(()).ok_or_else(|| answer.into_owned())
}
