//! MeshMetric, MeshTrace, MeshAccessLog and MeshProxyPatch on a gateway and a sidecar, with a real
//! Prometheus and an OTLP receiver that uses OpenTelemetry's Python packages.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;

use http::Method;
use http::header::USER_AGENT;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use torii_local::{Server, wait_until};

use super::fixture::{PolicyFixture, SERVICE, send};
use super::traffic_log::LogCollector;
use crate::DEADLINE;

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/policies/telemetry");
/// The metrics ports of the gateway and of the sidecar.
const METRICS_PORTS: [u16; 2] = [5670, 5671];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn metrics_port_serves_only_statistics_and_sidecar_logs_over_tcp() {
    let (fixture, _sidecar) = start().await;
    let probe = fixture.deployment.probe();
    let address = fixture.address();
    for port in METRICS_PORTS {
        let request = async |method, path| send(probe, address, port, &method, path, &[]).await;
        wait_until("the proxy has counted a request", DEADLINE, || async {
            let body = request(Method::GET, "/metrics").await?.body;
            let is_counted = body.contains("envoy_http_downstream_rq_total");
            is_counted.then_some(()).ok_or(body)
        })
        .await
        .unwrap();
        for (method, path) in [
            (Method::GET, "/config_dump"),
            (Method::GET, "/stats"),
            (Method::GET, "/metrics/x"),
            (Method::GET, "/metrics?filter=x"),
            (Method::POST, "/metrics"),
            (Method::POST, "/quitquitquit"),
        ] {
            assert_eq!(request(method, path).await.unwrap().status, 404, "{path}");
        }
    }

    let explain = [
        "explain",
        "http://foo.example.com:8080/web",
        "--gateway",
        "edge-gateway",
        "--zone",
        "east",
    ];
    // Requests failed while the sidecar started, and `explain` says so until the next traffic report.
    let explanation = wait_until("explain finds a working backend", DEADLINE, || async {
        let explanation = fixture.deployment.torii(&explain, "").await;
        explanation.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    for policy in ["MeshAccessLog default/outbound", "MeshTrace default/all"] {
        assert!(explanation.contains(policy), "{explanation}");
    }

    let collector = LogCollector::start(SocketAddr::from((address, 5140))).await;
    // Envoy flushes after 64 KiB or ten seconds. The quote must be escaped.
    let agent = format!("\"{}", "a".repeat(16_000));
    wait_until("the log entry arrives", DEADLINE, || async {
        fixture
            .send(&Method::GET, "/web", &[(USER_AGENT, &agent)])
            .await?;
        let found = collector
            .lines()
            .contains(&json!({ "agent": agent }).to_string());
        found
            .then_some(())
            .ok_or_else(|| "no such entry".to_owned())
    })
    .await
    .unwrap();
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-telemetry`"]
async fn prometheus_and_opentelemetry_receiver_get_telemetry() {
    let (fixture, _sidecar) = start().await;
    let layout = fixture.deployment.layout();
    let address = fixture.address();
    let received = layout.file("otlp.jsonl");
    let python = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/tools/telemetry/bin/python");
    let mut receiver = Command::new(python);
    receiver
        .arg(format!("{DIR}/receiver.py"))
        .arg(address.to_string());
    let _receiver = spawn(receiver.stdout(File::create(&received).unwrap()));
    let _prometheus = start_prometheus(&fixture);

    wait_for_spans_and_logs(&fixture, &received, "grpc").await;
    fixture
        .apply(&collector(&fixture, "http", "port: 4318, path: /otlp"))
        .await;
    wait_for_spans_and_logs(&fixture, &received, "http").await;

    for (port, prefix) in METRICS_PORTS.into_iter().zip(["edge-gateway", SERVICE]) {
        let labels =
            format!("instance='{address}:{port}',envoy_http_conn_manager_prefix='{prefix}'");
        let query = format!("envoy_http_downstream_rq_total{{{labels}}}");
        let url = format!("http://{address}:9090/api/v1/query?query={query}");
        wait_until(&query, DEADLINE, || async {
            let body = fixture.deployment.probe().get(&url, None).await?.body;
            let answer: Value = serde_json::from_str(&body).map_err(|_| body.clone())?;
            let count = answer["data"]["result"][0]["value"][1].as_str();
            count
                .is_some_and(|count| count != "0")
                .then_some(())
                .ok_or(body)
        })
        .await
        .unwrap();
    }
    fixture.stop().await;
}

/// Starts a gateway and a sidecar with the policies of `resources.yaml`.
async fn start() -> (PolicyFixture, Server) {
    let fixture = PolicyFixture::start(&["east"]).await;
    let address = fixture.address();
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: web\nnetworking:\n  address: {address}\n  \
         inbound: [{{port: 5100, servicePort: 5101, serviceAddress: {address}, tags: {{kuma.io/service: web, kuma.io/protocol: http}}}}]\n  \
         outbound: [{{address: {address}, port: 5101, tags: {{kuma.io/service: {SERVICE}}}}}]\n"
    );
    let sidecar = fixture
        .deployment
        .proxy("east", "web", &dataplane)
        .await
        .unwrap();
    let resources = fs::read_to_string(format!("{DIR}/resources.yaml")).unwrap();
    let resources = resources.replace("ADDRESS", &address.to_string());
    let collector = collector(&fixture, "grpc", "port: 4317");
    fixture.apply(&format!("{collector}---\n{resources}")).await;
    wait_until("the sidecar is patched", DEADLINE, || async {
        let response = fixture.send(&Method::GET, "/web", &[]).await?;
        let is_patched = response.status == 200 && response.header("x-patched") == "outbound";
        is_patched
            .then_some(())
            .ok_or_else(|| format!("{response:?}"))
    })
    .await
    .unwrap();
    (fixture, sidecar)
}

fn collector(fixture: &PolicyFixture, protocol: &str, endpoint: &str) -> String {
    format!(
        "type: MeshOpenTelemetryBackend\nmesh: default\nname: otel\n\
         spec: {{protocol: {protocol}, endpoint: {{address: {}, {endpoint}}}}}\n",
        fixture.address()
    )
}

fn spawn(command: &mut Command) -> Child {
    let child = command.kill_on_drop(true).spawn();
    child.expect("`make test-telemetry` should have installed the program")
}

fn start_prometheus(fixture: &PolicyFixture) -> Child {
    let layout = fixture.deployment.layout();
    let address = fixture.address();
    let targets = METRICS_PORTS.map(|port| format!("{address}:{port}"));
    let config = json!({ "scrape_configs": [{
        "job_name": "proxies",
        "scrape_interval": "3s",
        "static_configs": [{ "targets": targets }],
    }] });
    let file = layout.file("prometheus.yaml");
    fs::write(&file, config.to_string()).unwrap();
    let mut prometheus = Command::new("prometheus");
    prometheus.arg("--config.file").arg(file);
    prometheus
        .arg("--storage.tsdb.path")
        .arg(layout.data_dir("prometheus"));
    prometheus.arg(format!("--web.listen-address={address}:9090"));
    spawn(prometheus.stderr(File::create(layout.log("prometheus")).unwrap()))
}

/// Sends requests until the receiver has a log record of each proxy, and one trace with spans of both.
async fn wait_for_spans_and_logs(fixture: &PolicyFixture, received: &Path, transport: &str) {
    wait_until(
        &format!("telemetry arrives over {transport}"),
        DEADLINE,
        || async {
            fixture.send(&Method::GET, "/web", &[]).await?;
            let text = fs::read_to_string(received).unwrap();
            // The last line may be incomplete.
            let items = text
                .lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let items: Vec<_> = items
                .filter(|item| item["transport"] == transport)
                .filter(|item| item["kuma.mesh"] == "default" && item["kuma.zone"] == "east")
                .collect();
            let has_log = |service| {
                items
                    .iter()
                    .any(|item| item["body"] == format!("{service} /web 200"))
            };
            let traces = |service: &'static str| {
                let spans = items
                    .iter()
                    .filter(move |item| item["service.name"] == service);
                spans
                    .filter(|span| span["team"] == "shop")
                    .map(|span| &span["trace"])
            };
            let has_trace =
                traces("edge-gateway").any(|trace| traces("web").any(|other| other == trace));
            let has_all = has_trace && has_log("edge-gateway") && has_log("web");
            has_all
                .then_some(())
                .ok_or_else(|| format!("{:?}", items.last()))
        },
    )
    .await
    .unwrap();
}
