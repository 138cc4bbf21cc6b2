//! Changes a route, backend, certificate or policy every second while a gateway is under load.
//!
//! Every request must succeed and match either the old or the new configuration.
//! `TORII_LOAD_SECONDS` sets the duration (default 8).

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::time::MissedTickBehavior;
use tokio_rustls::TlsConnector;
use torii_local::{HttpProbe, LocalDeployment, wait_until};
use torii_testing::Client;

use crate::{DEADLINE, binary, with_mesh_gateway};

const HOST: &str = "foo.example.com";
/// Number of keep-alive connections. Each sends 250 requests per second.
const CONNECTIONS: usize = 4;
const REQUEST_INTERVAL: Duration = Duration::from_millis(4);
/// Interval between new TLS connections.
const HANDSHAKE_INTERVAL: Duration = Duration::from_millis(50);
/// Number of responses after which all Envoy workers are assumed to have the new configuration.
const SETTLE_RESPONSES: usize = 100;

const GATEWAY: &str = "
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      hostname: foo.example.com
      tags:
        port: http-8080
    - port: 8443
      protocol: HTTPS
      hostname: foo.example.com
      tags:
        port: https-8443
      tls:
        mode: TERMINATE
        certificates:
          - secret: shop
";

/// The configuration that the gateway should serve.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    header: usize,
    backend: &'static str,
    certificate: usize,
    timeout_seconds: u32,
}

/// The part of the configuration to change.
#[derive(Clone, Copy, Debug)]
enum Change {
    Header,
    Backend,
    Certificate,
    Policy,
}

impl State {
    fn after(&self, change: Change) -> Self {
        let mut next = self.clone();
        match change {
            Change::Header => next.header += 1,
            Change::Backend => {
                next.backend = if self.backend == "blue" {
                    "green"
                } else {
                    "blue"
                }
            }
            Change::Certificate => next.certificate = 1 - self.certificate,
            Change::Policy => next.timeout_seconds = if self.timeout_seconds == 5 { 6 } else { 5 },
        }
        next
    }

    fn document(&self, change: Change, pems: &[String; 2]) -> String {
        match change {
            Change::Header | Change::Backend => self.route(),
            Change::Certificate => self.secret(pems),
            Change::Policy => self.timeout(),
        }
    }

    fn route(&self) -> String {
        format!(
            "{{type: MeshGatewayRoute, mesh: default, name: load, selectors: [{{match: {{kuma.io/service: \
             edge-gateway}}}}], conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /}}}}], filters: \
             [{{responseHeader: {{set: [{{name: x-change, value: \"{}\"}}]}}}}], backends: [{{destination: \
             {{kuma.io/service: {}}}}}]}}]}}}}}}\n",
            self.header, self.backend
        )
    }

    fn secret(&self, pems: &[String; 2]) -> String {
        let data = base64::engine::general_purpose::STANDARD.encode(&pems[self.certificate]);
        format!("{{type: Secret, mesh: default, name: shop, data: {data}}}\n")
    }

    /// Returns a Timeout policy. Changing its connect timeout modifies the clusters, which forces
    /// them to warm again.
    fn timeout(&self) -> String {
        let seconds = self.timeout_seconds;
        format!(
            "{{type: Timeout, mesh: default, name: load, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: \
             [{{match: {{kuma.io/service: '*'}}}}], conf: {{connectTimeout: {seconds}s, http: {{requestTimeout: \
             {seconds}s}}}}}}\n"
        )
    }
}

/// The states that clients may observe, and the clients' results.
struct Shared {
    allowed: Mutex<[State; 2]>,
    failures: Mutex<Vec<String>>,
    responses: AtomicUsize,
    handshakes: AtomicUsize,
    stop: AtomicBool,
}

impl Shared {
    fn record(&self, result: Result<(), String>, counter: &AtomicUsize) {
        counter.fetch_add(1, Ordering::Relaxed);
        if let Err(failure) = result {
            self.failures.lock().unwrap().push(failure);
        }
    }

    fn allow(&self, states: [&State; 2]) {
        *self.allowed.lock().unwrap() = states.map(State::clone);
    }

    fn allowed(&self) -> [State; 2] {
        self.allowed.lock().unwrap().clone()
    }

    /// Returns whether a state matches that was allowed at the start of a request, or is now.
    fn is_allowed(&self, at_start: &[State; 2], matches: impl Fn(&State) -> bool) -> bool {
        at_start.iter().chain(&self.allowed()).any(matches)
    }
}

/// Sends requests over one keep-alive connection.
async fn run_http_client(shared: Arc<Shared>, url: String) {
    let probe = HttpProbe::new();
    let mut ticker = tokio::time::interval(REQUEST_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.stop.load(Ordering::Relaxed) {
        ticker.tick().await;
        let at_start = shared.allowed();
        let result = match probe.get(&url, Some(HOST)).await {
            Err(error) => Err(error),
            Ok(response) => {
                let header = response.header("x-change");
                let is_expected = shared.is_allowed(&at_start, |state| {
                    response.status.as_u16() == 200
                        && response.body == state.backend
                        && header == state.header.to_string()
                });
                is_expected
                    .then_some(())
                    .ok_or_else(|| format!("{response:?}"))
            }
        };
        shared.record(result, &shared.responses);
    }
}

/// Repeatedly opens a TLS connection and sends one request on it.
async fn run_tls_client(
    shared: Arc<Shared>,
    address: (std::net::Ipv4Addr, u16),
    certificates: [CertificateDer<'static>; 2],
) {
    let mut roots = RootCertStore::empty();
    for certificate in &certificates {
        roots.add(certificate.clone()).unwrap();
    }
    let config = ClientConfig::builder_with_provider(torii_auth::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let mut ticker = tokio::time::interval(HANDSHAKE_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.stop.load(Ordering::Relaxed) {
        ticker.tick().await;
        let at_start = shared.allowed();
        let result = match request_over_tls(&connector, address).await {
            Err(error) => Err(format!("TLS: {error}")),
            Ok((status, presented)) => {
                let is_expected = shared.is_allowed(&at_start, |state| {
                    status == 200 && certificates[state.certificate] == presented
                });
                is_expected
                    .then_some(())
                    .ok_or_else(|| format!("TLS: unexpected status {status} or certificate"))
            }
        };
        shared.record(result, &shared.handshakes);
    }
}

async fn request_over_tls(
    connector: &TlsConnector,
    address: (std::net::Ipv4Addr, u16),
) -> Result<(u16, CertificateDer<'static>), Box<dyn std::error::Error + Send + Sync>> {
    let tcp = TcpStream::connect(address).await?;
    let tls = connector.connect(ServerName::try_from(HOST)?, tcp).await?;
    let presented = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let presented = presented
        .ok_or("the server presented no certificate")?
        .clone()
        .into_owned();
    let mut client = Client::from_stream(tls).await?;
    let request = http::Request::get("/").header("host", HOST);
    let response = client.send_streaming(request, "").await?;
    Ok((response.status().as_u16(), presented))
}

/// A demo application that responds with its name.
struct App(Child);

impl App {
    async fn start(deployment: &LocalDeployment, name: &str, port: u16) -> Self {
        let address = deployment.layout().zone_address(0);
        let child = Command::new(binary())
            .args([
                "demo-app",
                "--message",
                name,
                "--address",
                &format!("{address}:{port}"),
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let app = Self(child);
        let url = format!("http://{address}:{port}/");
        wait_until("the application responds", DEADLINE, || {
            deployment.probe().get(&url, None)
        })
        .await
        .unwrap();
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {name}, networking: {{address: {address}, inbound: [{{port: {port}, \
             tags: {{kuma.io/service: {name}, kuma.io/protocol: http}}}}]}}}}"
        );
        deployment
            .torii_in("east", &["apply", "-f", "-"], &dataplane)
            .await
            .unwrap();
        app
    }
}

impl Drop for App {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Generates a self-signed certificate. Returns the certificate and key as PEM, and the certificate
/// as DER.
fn certificate() -> (String, CertificateDer<'static>) {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new([HOST.to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    (
        format!("{}{}", certificate.pem(), key.serialize_pem()),
        certificate.der().clone(),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn config_changes_under_load_fail_no_requests() {
    let options = with_mesh_gateway();
    let seconds: usize = std::env::var("TORII_LOAD_SECONDS")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(8);
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let _apps = [
        App::start(&deployment, "blue", 5101).await,
        App::start(&deployment, "green", 5102).await,
    ];
    let (pems, certificates): (Vec<_>, Vec<_>) = (0..2).map(|_| certificate()).unzip();
    let pems = <[String; 2]>::try_from(pems).unwrap();
    let certificates = <[CertificateDer<'static>; 2]>::try_from(certificates).unwrap();
    let mut state = State {
        header: 0,
        backend: "blue",
        certificate: 0,
        timeout_seconds: 5,
    };
    deployment
        .torii(&["delete", "meshgatewayroute", "edge-gateway-route"], "")
        .await
        .unwrap();
    let initial = [
        state.secret(&pems),
        GATEWAY.to_owned(),
        state.route(),
        state.timeout(),
    ]
    .join("---\n");
    deployment.apply_and_wait(&initial).await.unwrap();
    wait_until("the initial configuration is served", DEADLINE, || async {
        let response = deployment.request("east", "/").await?;
        (response.body == "blue").then_some(()).ok_or(response.body)
    })
    .await
    .unwrap();

    let shared = Arc::new(Shared {
        allowed: Mutex::new([state.clone(), state.clone()]),
        failures: Mutex::default(),
        responses: AtomicUsize::new(0),
        handshakes: AtomicUsize::new(0),
        stop: AtomicBool::new(false),
    });
    let address = deployment.layout().zone_address(0);
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CONNECTIONS {
        clients.spawn(run_http_client(
            shared.clone(),
            format!("http://{address}:8080/"),
        ));
    }
    clients.spawn(run_tls_client(
        shared.clone(),
        (address, 8443),
        certificates,
    ));

    let mut ticker = tokio::time::interval(Duration::from_secs(1));
    let cycle = [
        Change::Header,
        Change::Backend,
        Change::Certificate,
        Change::Policy,
    ];
    for change in cycle.into_iter().cycle().take(seconds) {
        ticker.tick().await;
        let next = state.after(change);
        shared.allow([&state, &next]);
        deployment
            .apply_and_wait(&next.document(change, &pems))
            .await
            .unwrap();
        let target = shared.responses.load(Ordering::Relaxed) + SETTLE_RESPONSES;
        wait_until("requests make progress", DEADLINE, || async {
            let responses = shared.responses.load(Ordering::Relaxed);
            (responses >= target)
                .then_some(())
                .ok_or_else(|| responses.to_string())
        })
        .await
        .unwrap();
        shared.allow([&next, &next]);
        state = next;
    }
    shared.stop.store(true, Ordering::Relaxed);
    while let Some(result) = clients.join_next().await {
        result.unwrap();
    }
    let responses = shared.responses.load(Ordering::Relaxed);
    let handshakes = shared.handshakes.load(Ordering::Relaxed);
    println!("{seconds} changes, {responses} requests, {handshakes} handshakes");
    let failures = std::mem::take(&mut *shared.failures.lock().unwrap());
    assert!(
        failures.is_empty(),
        "{} failures in {responses} requests and {handshakes} handshakes: {:?}",
        failures.len(),
        &failures[..failures.len().min(3)]
    );
    deployment.stop().await;
}
