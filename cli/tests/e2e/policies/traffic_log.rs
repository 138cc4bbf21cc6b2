//! TrafficLog: access logs written to a file, or forwarded to a TCP collector by the data plane
//! agent.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use http::Method;
use http::header::USER_AGENT;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use torii_local::wait_until;

use super::fixture::{PolicyFixture, SERVICE, TCP_PORT, modified_example};
use crate::DEADLINE;

pub(super) async fn access_logs_reach_file_and_tcp_backends(fixture: &PolicyFixture) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("access.log");
    let file_lines = || std::fs::read_to_string(&file).unwrap_or_default();
    let collector = LogCollector::start(SocketAddr::from((fixture.address(), 6514))).await;
    let path = file.display().to_string();
    let address = collector.address.to_string();
    let replacements = [
        ("/tmp/torii-access.log", path.as_str()),
        ("127.0.0.1:6514", &address),
    ];
    let one_service = (
        "kuma.io/service: '*'",
        &*format!("kuma.io/service: {SERVICE}"),
    );
    let to_collector = ("backend: file", "backend: collector");
    fixture.add_tcp_listener(SERVICE).await;

    fixture
        .apply_modified("traffic-log", &[&replacements[..], &[one_service]].concat())
        .await;
    for _ in 0..40 {
        send_padded_request(fixture, "/for-one-service").await;
    }

    fixture.apply_modified("traffic-log", &replacements).await;
    let ip = fixture.address();
    let suffix = format!("\"foo.example.com\" \"edge-gateway\" \"*\" \"{ip}\" \"{ip}:5000\"");
    let is_http = |line: &str| {
        line.starts_with("[20")
            && line.contains("] default \"GET /to-file HTTP/1.1\" 200 - 0 0 ")
            && line.ends_with(&suffix)
    };
    let is_tcp = |line: &str| {
        line.starts_with("[20")
            && line.contains(&format!(
                "] - default {ip}(edge-gateway)->{ip}:5000(*) took "
            ))
            && line.ends_with(" bytes")
    };
    wait_until(
        "the file has an HTTP and a TCP log line",
        DEADLINE,
        || async {
            send_padded_request(fixture, "/to-file").await;
            fixture.status_code(0, TCP_PORT, "/").await?;
            let text = file_lines();
            (text.lines().any(is_http) && text.lines().any(is_tcp))
                .then_some(())
                .ok_or_else(|| summarize(&text))
        },
    )
    .await
    .unwrap();
    assert!(
        !file_lines().contains("/for-one-service"),
        "a policy that selects one destination must not apply to a gateway"
    );

    fixture
        .apply_modified(
            "traffic-log",
            &[&replacements[..], &[to_collector]].concat(),
        )
        .await;
    wait_until("the collector receives a log line", DEADLINE, || async {
        send_padded_request(fixture, "/to-address").await;
        let lines = collector.lines();
        lines
            .iter()
            .any(|line| {
                line.starts_with("[20") && line.contains("\"GET /to-address HTTP/1.1\" 200")
            })
            .then_some(())
            .ok_or_else(|| summarize(&lines.join("\n")))
    })
    .await
    .unwrap();
    let to_unknown = ("backend: file", "backend: unknown");
    fixture
        .apply_modified("traffic-log", &[&replacements[..], &[to_unknown]].concat())
        .await;
    fixture
        .wait_for_status_line(&[
            "TrafficLog default/edge",
            "conf.backend",
            "logging backend not found",
        ])
        .await;
    fixture.delete("trafficlog", "edge").await;
    fixture.remove_tcp_listener().await;
}

/// Envoy rejects the entire listener if it cannot open a log file, and after a restart it has no
/// previous listener to keep.
pub(super) async fn unwritable_log_file_fails_no_requests(fixture: &PolicyFixture) {
    let file = "/no/such/dir/access.log";
    fixture.add_tcp_listener(SERVICE).await;
    let policy = modified_example("traffic-log", &[("/tmp/torii-access.log", file)]);
    let error = fixture
        .deployment
        .apply_and_wait(&policy)
        .await
        .unwrap_err();
    assert!(error.to_string().contains(file), "{error}");
    let gateway = fixture.deployment.gateway("east").unwrap();
    gateway.restart().await.unwrap();
    fixture.wait_for_status_code("/", 200).await;
    wait_until("the TCP listener responds", DEADLINE, || {
        fixture.status_code(0, TCP_PORT, "/")
    })
    .await
    .unwrap();
    fixture
        .wait_for_status_line(&[file, "serving without access logs"])
        .await;
    fixture.delete("trafficlog", "edge").await;
    fixture.remove_tcp_listener().await;
}

/// Sends a request that produces a long log line, because Envoy flushes only after 64 KiB or ten
/// seconds.
async fn send_padded_request(fixture: &PolicyFixture, path: &str) {
    let padding = "agent".repeat(800);
    fixture
        .send(&Method::GET, path, &[(USER_AGENT, &padding)])
        .await
        .unwrap();
}

/// Returns the last log lines without their padding.
fn summarize(lines: &str) -> String {
    let lines: Vec<_> = lines.lines().rev().take(6).collect();
    lines.join("\n").replace("agent", "")
}

/// A TCP server that collects log lines.
pub(super) struct LogCollector {
    address: SocketAddr,
    lines: Arc<Mutex<Vec<String>>>,
}

impl LogCollector {
    pub(super) async fn start(address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let lines: Arc<Mutex<Vec<String>>> = Arc::default();
        let received = lines.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let received = received.clone();
                tokio::spawn(async move {
                    let mut stream = BufReader::new(stream).lines();
                    while let Ok(Some(line)) = stream.next_line().await {
                        received.lock().unwrap().push(line);
                    }
                });
            }
        });
        Self { address, lines }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }
}
