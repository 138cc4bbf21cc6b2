//! Timeout: request, idle, stream and connect timeouts.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::{TcpSocket, TcpStream};
use torii_local::wait_until;

use super::fixture::{PolicyFixture, SERVICE};
use crate::DEADLINE;

pub(super) async fn request_idle_and_stream_timeouts_fire(fixture: &PolicyFixture) {
    fixture.apply_example("timeout").await;
    let started = Instant::now();
    let response = fixture.get("/hold").await;
    assert_eq!(response.status.as_u16(), 504);
    assert_eq!(response.body, "upstream request timeout");
    // Envoy's timers can fire slightly early because it reads the clock once per event loop
    // iteration.
    assert!(started.elapsed() >= Duration::from_millis(900));

    fixture.get("/").await;
    wait_until("idle connections are closed", DEADLINE, || async {
        match fixture.app.connections() {
            0 => Ok(()),
            open => Err(format!("{open} connections")),
        }
    })
    .await
    .unwrap();

    let long_request = ("requestTimeout: 1s", "requestTimeout: 30s");
    let stream_idle = ("idleTimeout: 2s", "streamIdleTimeout: 300ms");
    fixture
        .apply_modified("timeout", &[long_request, stream_idle])
        .await;
    let response = fixture.get("/hold").await;
    assert_eq!(response.status.as_u16(), 504);
    assert_eq!(response.body, "stream timeout");

    let max_duration = ("idleTimeout: 2s", "maxStreamDuration: 300ms");
    fixture
        .apply_modified("timeout", &[long_request, max_duration])
        .await;
    let response = fixture.get("/hold").await;
    assert_eq!(response.body, "upstream max stream duration reached");
    fixture.delete("timeout", "demo-app").await;
    fixture.app.release();
}

/// A zero timeout overrides even a timeout set for all services.
pub(super) async fn zero_disables_timeout(fixture: &PolicyFixture) {
    let other = fixture.start_backend(5016).await;
    fixture.register("other", "other", "http", &other).await;
    fixture
        .apply_route("other", "/hold/other", &["kuma.io/service: other"])
        .await;
    let all_services = [(SERVICE, "'*'"), ("name: demo-app", "name: all-services")];
    fixture.apply_modified("timeout", &all_services).await;
    let unlimited = [("requestTimeout: 1s", "requestTimeout: 0s")];
    fixture.apply_modified("timeout", &unlimited).await;
    fixture.wait_for_status_code("/hold/other", 504).await;

    let unlimited = fixture.get("/hold/unlimited");
    let limited = async {
        wait_until(
            "the request without a timeout reaches the backend",
            DEADLINE,
            || async {
                let hits = fixture.app.hits("GET /hold/unlimited");
                (hits > 0).then_some(()).ok_or_else(String::new)
            },
        )
        .await
        .unwrap();
        let response = fixture.get("/hold/other").await;
        assert_eq!(response.status.as_u16(), 504);
        fixture.app.release();
    };
    let (response, ()) = tokio::join!(unlimited, limited);
    assert_eq!(response.status.as_u16(), 200);
    fixture.delete("timeout", "demo-app").await;
    fixture.delete("timeout", "all-services").await;
    fixture.delete("meshgatewayroute", "other").await;
    fixture.deregister("other").await;
}

/// A listener with a full accept queue. Connection attempts hang instead of failing.
pub(super) struct UnresponsiveListener {
    pub(super) address: SocketAddr,
    _listener: tokio::net::TcpListener,
    _queue: Vec<TcpStream>,
}

impl UnresponsiveListener {
    pub(super) async fn start(address: SocketAddr) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(address).unwrap();
        let listener = socket.listen(1).unwrap();
        let mut queue = Vec::new();
        while let Ok(stream) =
            tokio::time::timeout(Duration::from_millis(200), TcpStream::connect(address)).await
        {
            queue.push(stream.unwrap());
        }
        Self {
            address,
            _listener: listener,
            _queue: queue,
        }
    }
}

pub(super) async fn connect_timeout_fires(fixture: &PolicyFixture) {
    let unresponsive =
        UnresponsiveListener::start(SocketAddr::from((fixture.address(), 5009))).await;
    fixture
        .register_at("deaf", "deaf", "http", unresponsive.address)
        .await;
    fixture
        .apply_route("deaf", "/deaf", &["kuma.io/service: deaf"])
        .await;
    let replacements = [
        (SERVICE, "deaf"),
        ("connectTimeout: 500ms", "connectTimeout: 50ms"),
        ("requestTimeout: 1s", "requestTimeout: 30s"),
    ];
    fixture.apply_modified("timeout", &replacements).await;
    // With the mesh default of 2 s per connection attempt, five retries would take as long as the
    // probe's own timeout.
    let timed_out = wait_until("the connection attempt times out", DEADLINE, || async {
        let response = fixture.get("/deaf").await;
        (response.status.as_u16() == 503 && response.body.contains("connection timeout"))
            .then_some(())
            .ok_or_else(|| format!("{} {}", response.status, response.body))
    });
    timed_out.await.unwrap();
    fixture.delete("timeout", "demo-app").await;
    fixture.delete("meshgatewayroute", "deaf").await;
    fixture.deregister("deaf").await;
}
