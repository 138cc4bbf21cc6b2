//! What a gateway's token can do to the traffic counters.

use prost::Message as _;
use torii_local::LocalDeployment;
use torii_status_proto::traffic::v1::{Counts, ProxySeries, ProxyTrafficReport};
use torii_system_tests::raw_client::{Port, full_body, grpc_frame};
use torii_system_tests::support::without_envoy;

use super::Ports;
use super::callers::{ZONE, context_token};
use super::client::ApiClient;
use super::endpoints::{PROXY_TRAFFIC, ServerPort, Transport};
use super::requests::first_message;

const ROUTE: &str = "HTTPRoute/web.kuma-demo/rule/0/match/0";
const SERVICE: &str = "demo-app_kuma-demo_svc_5000";

/// Returns the gRPC frame of a report.
pub(super) fn report(route: &str, cluster: &str, requests: u64) -> Vec<u8> {
    let series = ProxySeries {
        port: 8080,
        route: route.to_owned(),
        cluster: cluster.to_owned(),
        counts: Some(Counts {
            outcomes: vec![requests],
            ..Counts::default()
        }),
        ..ProxySeries::default()
    };
    let report = ProxyTrafficReport {
        series: vec![series],
        ..ProxyTrafficReport::default()
    };
    let bytes = report.encode_to_vec();
    grpc_frame(&bytes, bytes.len()).into()
}

/// Sends a frame as `proxy`, and returns the gRPC status with which the stream ends.
pub(super) async fn send(ports: &Ports, token: &str, proxy: &str, frame: &[u8]) -> Option<u16> {
    let path = format!("/{PROXY_TRAFFIC}/ReportProxyTraffic");
    let first = first_message(&path, proxy);
    let first = grpc_frame(&first, first.len());
    let connection = ports.port(ServerPort::Xds).connect().await.unwrap();
    let request = connection
        .grpc_request(&path)
        .header("authorization", token.trim());
    let request = request.body(full_body([&first[..], frame].concat()));
    connection.round_trip(request.unwrap()).await.unwrap().grpc
}

#[tokio::test(flavor = "multi_thread")]
async fn unserved_names_count_as_other_and_bad_reports_get_error() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let resources = [torii_local::gateway(), torii_local::route()];
    deployment.apply(&resources.join("---\n")).await.unwrap();
    let proxy = torii_local::gateway_dataplane("reporter", [10, 0, 0, 1].into());
    let apply = deployment.torii_in(ZONE, &["apply", "-f", "-"], &proxy);
    apply.await.unwrap();
    let generate = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = deployment.torii(&generate, &proxy).await.unwrap();

    let ports = Ports::new(&deployment);
    let status = async |frame: &[u8]| send(&ports, &token, "reporter", frame).await;
    let admin = context_token(&deployment.layout().zone_context(ZONE));
    let zone = ports.port(ServerPort::Zone(Transport::Secure));
    let zone = ApiClient::connect(&zone, Some(&admin)).await;
    zone.wait_for("/torii/proxies/default/reporter/routes", ROUTE)
        .await;
    assert_eq!(status(&report(ROUTE, SERVICE, 3)).await, Some(0));
    let forged = report("\u{1b}[31mforged", "\u{1b}[31mforged", 5);
    assert_eq!(status(&forged).await, Some(0));
    assert_eq!(status(&report(ROUTE, SERVICE, u64::MAX)).await, Some(3));
    assert_eq!(
        status(&grpc_frame(&[0xff; 3], 3)).await,
        Some(13),
        "malformed"
    );
    assert_eq!(
        status(&grpc_frame(&[], 9 << 20)).await,
        Some(11),
        "too large"
    );

    let diagnostics = ApiClient::connect(&Port::plain((ports.zone, 5680).into()), None).await;
    let metrics = diagnostics.get("/metrics").await.text;
    let counted = metrics.lines().filter(|line| {
        line.starts_with("torii_gateway_requests_total") && line.contains("\"success\"")
    });
    let counted: Vec<_> = counted.collect();
    let [other, served] = counted[..] else {
        panic!("{counted:#?}")
    };
    assert!(
        other.contains(r#"backend="(other)""#) && other.ends_with(" 5"),
        "{other}"
    );
    assert!(served.contains(r#"route="web.kuma-demo""#), "{served}");
    assert!(
        served.contains(r#"backend="demo-app_kuma-demo_svc_5000""#) && served.ends_with(" 3"),
        "{served}"
    );
    assert!(!metrics.contains("forged"));
    let limited = r#"torii_server_limited_streams_total{role="zone",zone="east",server="dataplane",reason="message too large"} 1"#;
    assert!(metrics.contains(limited), "{metrics}");
    deployment.stop().await;
}
