//! Tests that long-lived streams are re-authenticated, and closed when their token is revoked.

use http::Method;
use http_body_util::BodyExt as _;
use tokio::task::JoinHandle;
use torii_local::LocalDeployment;

use super::Ports;
use super::callers::{PROXY, ZONE};
use super::endpoints::{
    ADS, HDS, LRS, PROXY_ADMIN, PROXY_RATE_LIMITS, PROXY_TRAFFIC, ServerPort, Transport,
};
use super::requests::first_message;
use torii_system_tests::raw_client::{Port, full_body, grpc_frame, unfinished_body};
use torii_system_tests::support::{DEADLINE, without_envoy};

/// Token holders to revoke: a user and a zone that is not running. The demo application's token is
/// revoked too.
const REVOKED_USER: &str = "leaver";
const REVOKED_ZONE: &str = "west";

/// A streaming response that is still open.
struct OpenStream {
    path: String,
    /// Resolves to the gRPC status when the stream closes.
    closed: JoinHandle<Option<String>>,
}

/// Opens a stream. `first` is `None` for REST. For gRPC it is the first message, or empty if the
/// server sends first.
async fn open_stream(port: &Port, path: &str, token: &str, first: Option<Vec<u8>>) -> OpenStream {
    let connection = port.connect().await.unwrap();
    let token = token.trim();
    let request = match first {
        None => {
            let request = connection.request(&Method::GET, path);
            let request = request.header("authorization", format!("Bearer {token}"));
            request.body(full_body("")).unwrap()
        }
        Some(first) => {
            let request = connection
                .grpc_request(path)
                .header("client-id", REVOKED_ZONE);
            let request = request.header("authorization", token);
            let first_message = (!first.is_empty()).then(|| grpc_frame(&first, first.len()));
            request
                .body(unfinished_body(first_message.unwrap_or_default()))
                .unwrap()
        }
    };
    let response = tokio::time::timeout(DEADLINE, connection.send(request))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(response.status(), 200, "{path}: {response:?}");
    let status = response.headers().get("grpc-status");
    assert_eq!(status, None, "{path}: {response:?}");
    OpenStream {
        path: path.to_owned(),
        closed: tokio::spawn(async move {
            let result = response.into_body().collect().await;
            drop(connection);
            let trailers = result.ok()?.trailers().cloned()?;
            let status = trailers.get("grpc-status")?.to_str().ok()?;
            Some(status.to_owned())
        }),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_lived_streams_close_when_token_is_revoked() {
    let options = without_envoy().nodes(1).zones(&[ZONE]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let ports = Ports::new(&deployment);
    let user = [
        "generate",
        "user-token",
        "--name",
        REVOKED_USER,
        "--valid-for",
        "1h",
    ];
    let global_token = deployment.torii(&user, "").await.unwrap();
    let zone_user_token = deployment.torii_in(ZONE, &user, "").await.unwrap();
    let zone = ["generate", "zone-token", "--zone", REVOKED_ZONE];
    let zone = deployment.torii(&zone, "").await.unwrap();
    let proxy = ["generate", "dataplane-token", "--name", PROXY];
    let proxy = deployment.torii(&proxy, "").await.unwrap();

    let mut streams = Vec::new();
    for (server_port, path, token) in [
        (
            ServerPort::Global(Transport::Secure),
            "/torii/watch",
            &global_token,
        ),
        (
            ServerPort::Global(Transport::Secure),
            "/torii/propagation/1000000?timeout=10m",
            &global_token,
        ),
        (
            ServerPort::Global(Transport::Secure),
            "/torii/traffic/watch",
            &global_token,
        ),
        (
            ServerPort::Zone(Transport::Secure),
            "/torii/watch",
            &zone_user_token,
        ),
        (
            ServerPort::Zone(Transport::Secure),
            "/torii/watch",
            &global_token,
        ),
    ] {
        streams.push(open_stream(&ports.port(server_port), path, token, None).await);
    }
    for (service, method) in [
        (ADS, "DeltaAggregatedResources"),
        (ADS, "StreamAggregatedResources"),
        (LRS, "StreamLoadStats"),
        (HDS, "StreamHealthCheck"),
        (PROXY_ADMIN, "StreamAdminRequests"),
        (PROXY_TRAFFIC, "ReportProxyTraffic"),
        (PROXY_RATE_LIMITS, "CheckRateLimits"),
    ] {
        let path = format!("/{service}/{method}");
        let first = first_message(&path, PROXY);
        streams.push(open_stream(&ports.port(ServerPort::Xds), &path, &proxy, Some(first)).await);
    }
    for method in [
        "kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync",
        "kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync",
        "torii.status.v1.ZoneStatus/Report",
        "torii.status.v1.ZoneStatus/StreamQueries",
        "torii.traffic.v1.ZoneTraffic/ReportZoneTraffic",
    ] {
        let path = format!("/{method}");
        streams
            .push(open_stream(&ports.port(ServerPort::Kds), &path, &zone, Some(Vec::new())).await);
    }

    let closed_early: Vec<_> = streams
        .iter()
        .filter(|stream| stream.closed.is_finished())
        .map(|stream| &stream.path)
        .collect();
    assert!(
        closed_early.is_empty(),
        "streams closed before the revocation: {closed_early:?}"
    );
    for name in [REVOKED_ZONE, REVOKED_USER, PROXY] {
        let revoke = ["tokens", "revoke", "--name", name];
        deployment.torii(&revoke, "").await.unwrap();
    }
    let revoke = ["tokens", "revoke", "--name", REVOKED_USER];
    deployment.torii_in(ZONE, &revoke, "").await.unwrap();
    for OpenStream { path, closed } in streams {
        let result = tokio::time::timeout(DEADLINE, closed).await;
        assert!(result.is_ok(), "{path} is still open after the revocation");
        let status = result.unwrap().unwrap();
        // REST streams close without a status.
        let expected = (!path.starts_with("/torii/")).then_some("16");
        assert_eq!(status.as_deref(), expected, "{path}");
    }
    deployment.stop().await;
}
