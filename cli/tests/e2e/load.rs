//! Changes while a gateway is under load: routes, backends, certificates and policies, one a second.
//!
//! Every request is answered, and every answer is the old or the new one. `TORII_LOAD_SECONDS` says for how long (8).

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::time::MissedTickBehavior;
use tokio_rustls::TlsConnector;
use torii_local::{HttpProbe, Playground, wait_until};

use crate::{DEADLINE, binary, with_envoy};

const HOST: &str = "foo.example.com";
/// Connections with requests at 250 a second each.
const CONNECTIONS: usize = 4;
const PERIOD: Duration = Duration::from_millis(4);
/// Of new connections with TLS.
const HANDSHAKES: Duration = Duration::from_millis(50);
/// Answers after which every worker of Envoy has what the first one has.
const SETTLED: usize = 100;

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

/// Configuration that the gateway is to serve.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    header: usize,
    backend: &'static str,
    certificate: usize,
    seconds: u32,
}

/// Part of the state that changes.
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
            Change::Policy => next.seconds = if self.seconds == 5 { 6 } else { 5 },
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

    /// Timeout whose connect timeout is the clusters', so that these are changed and warm again.
    fn timeout(&self) -> String {
        let seconds = self.seconds;
        format!(
            "{{type: Timeout, mesh: default, name: load, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: \
             [{{match: {{kuma.io/service: '*'}}}}], conf: {{connectTimeout: {seconds}s, http: {{requestTimeout: \
             {seconds}s}}}}}}\n"
        )
    }
}

/// States that clients may see, and what they saw.
struct Shared {
    allowed: Mutex<[State; 2]>,
    wrong: Mutex<Vec<String>>,
    answers: AtomicUsize,
    handshakes: AtomicUsize,
    stop: AtomicBool,
}

impl Shared {
    fn judge(&self, seen: Result<(), String>, counter: &AtomicUsize) {
        counter.fetch_add(1, Ordering::Relaxed);
        if let Err(wrong) = seen {
            self.wrong.lock().unwrap().push(wrong);
        }
    }

    fn allow(&self, states: [&State; 2]) {
        *self.allowed.lock().unwrap() = states.map(State::clone);
    }

    fn is_allowed(&self, fits: impl Fn(&State) -> bool) -> bool {
        self.allowed.lock().unwrap().iter().any(fits)
    }
}

/// Requests on one kept-alive connection.
async fn requests(shared: Arc<Shared>, url: String) {
    let probe = HttpProbe::new();
    let mut pace = tokio::time::interval(PERIOD);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.stop.load(Ordering::Relaxed) {
        pace.tick().await;
        let seen = match probe.get(&url, Some(HOST)).await {
            Err(error) => Err(error),
            Ok(answer) => {
                let header = answer.header("x-change");
                let fits = shared.is_allowed(|state| {
                    answer.status.as_u16() == 200
                        && answer.body == state.backend
                        && header == state.header.to_string()
                });
                fits.then_some(()).ok_or_else(|| format!("{answer:?}"))
            }
        };
        shared.judge(seen, &shared.answers);
    }
}

/// New connections with TLS, a request on each.
async fn handshakes(
    shared: Arc<Shared>,
    address: (std::net::Ipv4Addr, u16),
    known: [CertificateDer<'static>; 2],
) {
    let mut roots = RootCertStore::empty();
    for certificate in &known {
        roots.add(certificate.clone()).unwrap();
    }
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let mut pace = tokio::time::interval(HANDSHAKES);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.stop.load(Ordering::Relaxed) {
        pace.tick().await;
        let seen = match once(&connector, address).await {
            Err(error) => Err(format!("TLS: {error}")),
            Ok((status, shown)) => {
                let fits =
                    shared.is_allowed(|state| status == 200 && known[state.certificate] == shown);
                fits.then_some(())
                    .ok_or_else(|| format!("TLS: {status} with another certificate"))
            }
        };
        shared.judge(seen, &shared.handshakes);
    }
}

async fn once(
    connector: &TlsConnector,
    address: (std::net::Ipv4Addr, u16),
) -> Result<(u16, CertificateDer<'static>), Box<dyn std::error::Error + Send + Sync>> {
    let tcp = TcpStream::connect(address).await?;
    let tls = connector.connect(ServerName::try_from(HOST)?, tcp).await?;
    let shown = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let shown = shown.ok_or("no certificate")?.clone().into_owned();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(tls)).await?;
    tokio::spawn(connection);
    let request = http::Request::get("/")
        .header("host", HOST)
        .body(Empty::<Bytes>::new())?;
    Ok((sender.send_request(request).await?.status().as_u16(), shown))
}

/// An application that says a word.
struct App(Child);

impl App {
    async fn start(site: &Playground, word: &str, port: u16) -> Self {
        let address = site.layout().zone_address(0);
        let child = Command::new(binary())
            .args([
                "demo-app",
                "--say",
                word,
                "--address",
                &format!("{address}:{port}"),
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let app = Self(child);
        let url = format!("http://{address}:{port}/");
        wait_until("the application answers", DEADLINE, || {
            site.probe().get(&url, None)
        })
        .await
        .unwrap();
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {word}, networking: {{address: {address}, inbound: [{{port: {port}, \
             tags: {{kuma.io/service: {word}, kuma.io/protocol: http}}}}]}}}}"
        );
        site.torii_in("east", &["apply", "-f", "-"], &dataplane)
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

/// A certificate with its key, in PEM and as it is shown.
fn certificate() -> (String, CertificateDer<'static>) {
    let key = KeyPair::generate().unwrap();
    let made = CertificateParams::new([HOST.to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    (
        format!("{}{}", made.pem(), key.serialize_pem()),
        made.der().clone(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_under_load_fail_no_request_and_give_old_or_new_answers_only() {
    let Some(options) = with_envoy() else { return };
    let seconds = std::env::var("TORII_LOAD_SECONDS").ok();
    let seconds: usize = seconds.and_then(|text| text.parse().ok()).unwrap_or(8);
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let _apps = [
        App::start(&site, "blue", 5101).await,
        App::start(&site, "green", 5102).await,
    ];
    let (pems, known): (Vec<_>, Vec<_>) = (0..2).map(|_| certificate()).unzip();
    let (pems, known) = (
        <[String; 2]>::try_from(pems).unwrap(),
        <[CertificateDer<'static>; 2]>::try_from(known).unwrap(),
    );
    let mut state = State {
        header: 0,
        backend: "blue",
        certificate: 0,
        seconds: 5,
    };
    site.torii(&["delete", "meshgatewayroute", "edge-gateway-route"], "")
        .await
        .unwrap();
    let first = [
        state.secret(&pems),
        GATEWAY.to_owned(),
        state.route(),
        state.timeout(),
    ]
    .join("---\n");
    site.apply_and_wait(&first).await.unwrap();
    wait_until("the first state is served", DEADLINE, || async {
        let answer = site.ask("east", "/").await?;
        (answer.body == "blue").then_some(()).ok_or(answer.body)
    })
    .await
    .unwrap();

    let shared = Arc::new(Shared {
        allowed: Mutex::new([state.clone(), state.clone()]),
        wrong: Mutex::default(),
        answers: AtomicUsize::new(0),
        handshakes: AtomicUsize::new(0),
        stop: AtomicBool::new(false),
    });
    let address = site.layout().zone_address(0);
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CONNECTIONS {
        clients.spawn(requests(shared.clone(), format!("http://{address}:8080/")));
    }
    clients.spawn(handshakes(shared.clone(), (address, 8443), known));

    let mut pace = tokio::time::interval(Duration::from_secs(1));
    let cycle = [
        Change::Header,
        Change::Backend,
        Change::Certificate,
        Change::Policy,
    ];
    for change in cycle.into_iter().cycle().take(seconds) {
        pace.tick().await;
        let next = state.after(change);
        shared.allow([&state, &next]);
        site.apply_and_wait(&next.document(change, &pems))
            .await
            .unwrap();
        let reached = shared.answers.load(Ordering::Relaxed) + SETTLED;
        wait_until("requests go on", DEADLINE, || async {
            let answers = shared.answers.load(Ordering::Relaxed);
            (answers >= reached)
                .then_some(())
                .ok_or_else(|| answers.to_string())
        })
        .await
        .unwrap();
        shared.allow([&next, &next]);
        state = next;
    }
    shared.stop.store(true, Ordering::Relaxed);
    while let Some(ended) = clients.join_next().await {
        ended.unwrap();
    }
    let (answers, handshakes) = (
        shared.answers.load(Ordering::Relaxed),
        shared.handshakes.load(Ordering::Relaxed),
    );
    println!("{seconds} changes, {answers} requests, {handshakes} handshakes");
    let wrong = std::mem::take(&mut *shared.wrong.lock().unwrap());
    assert!(
        wrong.is_empty(),
        "{} of {answers} and {handshakes}: {:?}",
        wrong.len(),
        &wrong[..wrong.len().min(3)]
    );
    site.stop().await;
}
