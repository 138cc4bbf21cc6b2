//! Retry: the number of attempts that reach the backend.

use std::net::SocketAddr;

use http::Method;

use super::fixture::{PolicyFixture, SERVICE, TCP_PORT};

const GRPC_DESTINATION: &str = "kuma.io/service: greeter";

pub(super) async fn http_retries_follow_policy(fixture: &PolicyFixture) {
    let app = &fixture.app;
    assert_eq!(fixture.get("/status/502").await.status.as_u16(), 502);
    assert_eq!(app.hits("GET /status/502"), 6, "the mesh's default policy");

    fixture.apply_example("retry").await;
    assert_eq!(fixture.get("/status/503").await.status.as_u16(), 503);
    assert_eq!(
        app.hits("GET /status/503"),
        3,
        "one attempt and two retries"
    );
    fixture.get("/status/504").await;
    assert_eq!(
        app.hits("GET /status/504"),
        1,
        "this status is not retriable"
    );
    fixture
        .send(&Method::POST, "/status/503", &[])
        .await
        .unwrap();
    assert_eq!(
        app.hits("POST /status/503"),
        1,
        "this method is not retriable"
    );

    let replacements = [
        ("numRetries: 2", "numRetries: 1"),
        ("[GET]", "[PUT]"),
        ("[503]", "[500]"),
    ];
    fixture.apply_modified("retry", &replacements).await;
    fixture
        .send(&Method::PUT, "/status/500", &[])
        .await
        .unwrap();
    assert_eq!(app.hits("PUT /status/500"), 2, "the updated policy applies");
    fixture.delete("retry", "demo-app").await;
}

pub(super) async fn grpc_retries_use_grpc_status(fixture: &PolicyFixture) {
    let greeter = fixture.start_backend(5001).await;
    fixture
        .register("greeter", "greeter", "grpc", &greeter)
        .await;
    fixture
        .apply_route("greeter", "/grpc", &[GRPC_DESTINATION])
        .await;
    let service = [(SERVICE, "greeter")];
    fixture.apply_modified("retry", &service).await;
    fixture.wait_for_status_code("/grpc", 200).await;
    let before = greeter.hits("GET /grpc");
    let response = fixture.get("/grpc").await;
    assert_eq!(response.header("grpc-status"), "14");
    assert_eq!(
        greeter.hits("GET /grpc") - before,
        4,
        "one attempt and three retries"
    );
    fixture.delete("retry", "demo-app").await;
    fixture.delete("meshgatewayroute", "greeter").await;
}

pub(super) async fn tcp_connect_is_retried(fixture: &PolicyFixture) {
    let open = fixture.start_backend(5004).await;
    fixture.register("open", "half", "tcp", &open).await;
    // Nothing listens on this port, so every second connection attempt fails.
    let closed = SocketAddr::from((fixture.address(), 5005));
    fixture.register_at("closed", "half", "tcp", closed).await;
    fixture.add_tcp_listener("half").await;

    let service = (SERVICE, "half");
    let single_attempt = ("maxConnectAttempts: 5", "maxConnectAttempts: 1");
    fixture
        .apply_modified("retry", &[service, single_attempt])
        .await;
    let successes = count_successful_connections(fixture).await;
    assert!((3..8).contains(&successes), "{successes} of 10");
    fixture.apply_modified("retry", &[service]).await;
    assert_eq!(count_successful_connections(fixture).await, 10);

    fixture.delete("retry", "demo-app").await;
    fixture.remove_tcp_listener().await;
}

async fn count_successful_connections(fixture: &PolicyFixture) -> usize {
    let mut successes = 0;
    for _ in 0..10 {
        successes += usize::from(fixture.status_code(0, TCP_PORT, "/").await.is_ok());
    }
    successes
}
