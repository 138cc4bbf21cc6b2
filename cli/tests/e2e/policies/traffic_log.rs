//! TrafficLog: lines in a file, and lines sent to an address through the data plane.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use http::Method;
use http::header::USER_AGENT;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use torii_local::wait_until;

use super::stage::{SERVICE, Stage, TCP_PORT, changed};
use crate::DEADLINE;

pub(super) async fn lines_arrive_in_files_and_at_addresses(stage: &Stage) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("access.log");
    let file_lines = || std::fs::read_to_string(&file).unwrap_or_default();
    let received = Received::start(SocketAddr::from((stage.address(), 6514))).await;
    let (path, address) = (file.display().to_string(), received.address.to_string());
    let places = [
        ("/tmp/torii-access.log", path.as_str()),
        ("127.0.0.1:6514", &address),
    ];
    let one_service = (
        "kuma.io/service: '*'",
        &*format!("kuma.io/service: {SERVICE}"),
    );
    let to_collector = ("backend: file", "backend: collector");
    stage.add_tcp_listener(SERVICE).await;

    stage
        .apply_changed("traffic-log", &[&places[..], &[one_service]].concat())
        .await;
    for _ in 0..40 {
        ask(stage, "/for-one-service").await;
    }

    stage.apply_changed("traffic-log", &places).await;
    let ip = stage.address();
    let ends = format!("\"foo.example.com\" \"edge-gateway\" \"*\" \"{ip}\" \"{ip}:5000\"");
    let is_http = |line: &str| {
        line.starts_with("[20")
            && line.contains("] default \"GET /to-file HTTP/1.1\" 200 - 0 0 ")
            && line.ends_with(&ends)
    };
    let is_tcp = |line: &str| {
        line.starts_with("[20")
            && line.contains(&format!(
                "] - default {ip}(edge-gateway)->{ip}:5000(*) took "
            ))
            && line.ends_with(" bytes")
    };
    wait_until("the file has a line for each", DEADLINE, || async {
        ask(stage, "/to-file").await;
        stage.status(0, TCP_PORT, "/").await?;
        let text = file_lines();
        (text.lines().any(is_http) && text.lines().any(is_tcp))
            .then_some(())
            .ok_or_else(|| short(&text))
    })
    .await
    .unwrap();
    assert!(
        !file_lines().contains("/for-one-service"),
        "a policy for one service is none for a gateway"
    );

    stage
        .apply_changed("traffic-log", &[&places[..], &[to_collector]].concat())
        .await;
    wait_until("the address has got a line", DEADLINE, || async {
        ask(stage, "/to-address").await;
        let lines = received.lines();
        lines
            .iter()
            .any(|line| {
                line.starts_with("[20") && line.contains("\"GET /to-address HTTP/1.1\" 200")
            })
            .then_some(())
            .ok_or_else(|| short(&lines.join("\n")))
    })
    .await
    .unwrap();
    let to_nobody = ("backend: file", "backend: nobody");
    stage
        .apply_changed("traffic-log", &[&places[..], &[to_nobody]].concat())
        .await;
    stage
        .says(&["TrafficLog default/edge", "conf.backend", "no such backend"])
        .await;
    stage.delete("trafficlog", "edge").await;
    stage.remove_tcp_listener().await;
}

/// Envoy refuses a whole listener for a file that it cannot open, and after a restart it has no older one.
pub(super) async fn a_log_that_cannot_be_opened_costs_nobody_a_request(stage: &Stage) {
    let file = "/no/such/folder/access.log";
    stage.add_tcp_listener(SERVICE).await;
    let policy = changed("traffic-log", &[("/tmp/torii-access.log", file)]);
    let told = stage.site.apply_and_wait(&policy).await.unwrap_err();
    assert!(told.to_string().contains(file), "{told}");
    let gateway = stage.site.gateway("east").unwrap();
    gateway.restart().await.unwrap();
    stage.answers("/", 200).await;
    wait_until("the TCP listener answers", DEADLINE, || {
        stage.status(0, TCP_PORT, "/")
    })
    .await
    .unwrap();
    stage.says(&[file, "serves without logs"]).await;
    stage.delete("trafficlog", "edge").await;
    stage.remove_tcp_listener().await;
}

/// A request with a long line in the log: Envoy writes when it has 64 KiB, or after ten seconds.
async fn ask(stage: &Stage, path: &str) {
    let long = "agent".repeat(800);
    stage
        .send(&Method::GET, path, &[(USER_AGENT, &long)])
        .await
        .unwrap();
}

/// Last lines, without what makes them long.
fn short(lines: &str) -> String {
    let lines: Vec<_> = lines.lines().rev().take(6).collect();
    lines.join("\n").replace("agent", "")
}

/// An address that takes lines.
struct Received {
    address: SocketAddr,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Received {
    async fn start(address: SocketAddr) -> Self {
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

    fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }
}
