//! Changes the listeners, routes and Services of a Gateway while its Envoy carries traffic.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use torii_local::{LocalDeployment, Server, wait_until};
use torii_testing::stub_server::{StubReply, StubServer};

use crate::{DEADLINE, with_envoy};

const HTTP_PORT: u16 = 8180;
/// The port of both the TCP listener and the UDP listener.
const STREAM_PORT: u16 = 8153;
const READINESS_PORT: u16 = 8199;

struct Fixture {
    deployment: LocalDeployment,
    address: Ipv4Addr,
    proxy: Server,
}

impl Fixture {
    /// Starts the proxy of a Gateway whose only listener cannot be served, and waits until it is ready.
    async fn start() -> Self {
        let mut options = with_envoy().nodes(1).zones(&["east"]);
        options.apps = false;
        let deployment = LocalDeployment::start(options).await.unwrap();
        let address = deployment.layout().zone_address(0);
        let dataplane = format!(
            "type: Dataplane\nmesh: default\nname: api\nnetworking:\n  address: {address}\n  admin: {{port: 8198}}\n  \
             gateway: {{type: BUILTIN, tags: {{kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}}}\n"
        );
        let proxy = deployment.stopped_proxy("east", "api", &dataplane).await;
        let fixture = Self {
            proxy: proxy.unwrap(),
            deployment,
            address,
        };
        let class =
            "type: GatewayClass\nname: torii\nspec: {controllerName: torii.io/gateway-controller}";
        fixture.apply(class).await;
        let https =
            "{name: https, port: 8143, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}";
        fixture.set_listeners(https).await;
        let readiness = format!("{address}:{READINESS_PORT}");
        fixture.proxy.set_flag("--readiness-address", &readiness);
        fixture.proxy.start().await.unwrap();
        let ready = || fixture.get(READINESS_PORT, "/ready");
        wait_for("yes", ready).await;
        fixture
    }

    async fn stop(self) {
        self.proxy.kill9().await;
        self.deployment.stop().await;
    }

    async fn apply(&self, document: &str) {
        let applied = self
            .deployment
            .torii_in("east", &["apply", "-f", "-"], document);
        applied.await.unwrap();
    }

    async fn set_listeners(&self, listeners: &str) {
        let spec = format!("{{gatewayClassName: torii, listeners: [{listeners}]}}");
        self.apply(&format!("type: Gateway\nname: edge.ns\nspec: {spec}"))
            .await;
    }

    async fn set_route(&self, kind: &str, service: &str) {
        let rules = format!("[{{backendRefs: [{{name: {service}, port: 80}}]}}]");
        let spec = format!("{{parentRefs: [{{name: edge}}], rules: {rules}}}");
        self.apply(&format!("type: {kind}\nname: route.ns\nspec: {spec}"))
            .await;
    }

    /// Each endpoint is a port, optionally followed by more fields.
    async fn set_service(&self, name: &str, endpoints: &[&str]) {
        let endpoints: Vec<_> = endpoints
            .iter()
            .map(|endpoint_port| format!("{{address: {}, port: {endpoint_port}}}", self.address))
            .collect();
        let port = format!("port: 80, endpoints: [{}]", endpoints.join(", "));
        let spec =
            format!("{{ports: [{{name: tcp, {port}}}, {{name: udp, protocol: UDP, {port}}}]}}");
        self.apply(&format!(
            "type: BackendService\nname: {name}.ns\nspec: {spec}"
        ))
        .await;
    }

    /// Starts a backend that answers HTTP requests and datagrams with its port.
    async fn start_backend(&self, port: u16) {
        let address = SocketAddr::from((self.address, port));
        let listener = TcpListener::bind(address).await.unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve_http(stream, port));
            }
        });
        let socket = UdpSocket::bind(address).await.unwrap();
        tokio::spawn(async move {
            while let Ok((_, peer)) = socket.recv_from(&mut [0; 16]).await {
                let _ = socket.send_to(port.to_string().as_bytes(), peer).await;
            }
        });
    }

    /// Returns the body of a successful response.
    async fn get(&self, port: u16, path: &str) -> Result<String, String> {
        let url = format!("http://{}:{port}{path}", self.address);
        let response = self.deployment.probe().get(&url, None).await?;
        if response.status.is_success() {
            Ok(response.body)
        } else {
            Err(format!("{}: {}", response.status, response.body))
        }
    }

    /// Returns the port of the backend that answers a new UDP session.
    async fn datagram(&self) -> Result<String, String> {
        let exchange = async {
            let socket = UdpSocket::bind((self.address, 0)).await?;
            socket.connect((self.address, STREAM_PORT)).await?;
            socket.send(b"x").await?;
            let mut port = [0; 4];
            let timeout = std::time::Duration::from_secs(1);
            tokio::time::timeout(timeout, socket.recv(&mut port)).await??;
            std::io::Result::Ok(String::from_utf8_lossy(&port).into_owned())
        };
        exchange.await.map_err(|error| error.to_string())
    }

    /// Returns the port of the backend that answers a new TCP connection.
    async fn connection(&self) -> Result<String, String> {
        let exchange = async { request(&mut self.connect().await?).await };
        exchange.await.map_err(|error| error.to_string())
    }

    async fn connect(&self) -> std::io::Result<BufReader<TcpStream>> {
        let stream = TcpStream::connect((self.address, STREAM_PORT)).await?;
        Ok(BufReader::new(stream))
    }
}

async fn serve_http(stream: TcpStream, port: u16) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        if line.is_empty() {
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n{port}\n");
            lines.get_mut().write_all(response.as_bytes()).await?;
        }
    }
    Ok(())
}

/// Sends a request directly to [`serve_http`] and returns the body.
async fn request(stream: &mut BufReader<TcpStream>) -> std::io::Result<String> {
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
    let mut line = String::new();
    for _ in 0..4 {
        line.clear();
        stream.read_line(&mut line).await?;
    }
    Ok(line.trim().to_owned())
}

async fn wait_for<F: Future<Output = Result<String, String>>>(expected: &str, get: impl Fn() -> F) {
    wait_until(&format!("the answer is {expected}"), DEADLINE, || async {
        let answer = get().await?;
        (answer == expected).then_some(()).ok_or(answer)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn rollouts_and_route_changes_lose_no_request() {
    let fixture = Fixture::start().await;
    for port in 7101..=7103 {
        fixture.start_backend(port).await;
    }
    let http = format!("{{name: http, port: {HTTP_PORT}, protocol: HTTP}}");
    fixture.set_listeners(&http).await;
    fixture.set_service("a", &["7101"]).await;
    fixture.set_service("b", &["7103"]).await;
    fixture.set_route("HTTPRoute", "a").await;
    let get = || fixture.get(HTTP_PORT, "/");
    wait_for("7101", get).await;

    let is_done = AtomicBool::new(false);
    let traffic = async {
        while !is_done.load(Ordering::Relaxed) {
            get().await.unwrap();
        }
    };
    let changes = async {
        for (endpoints, expected) in [
            (["7101, isTerminating: true", "7102"].as_slice(), "7102"),
            (&["7101, isTerminating: true"], "7101"),
            (&["7102"], "7102"),
        ] {
            fixture.set_service("a", endpoints).await;
            wait_for(expected, get).await;
        }
        for (service, expected) in [("b", "7103"), ("a", "7102")].repeat(5) {
            fixture.set_route("HTTPRoute", service).await;
            wait_for(expected, get).await;
        }
        is_done.store(true, Ordering::Relaxed);
    };
    tokio::join!(traffic, changes);

    // Nothing listens on the second endpoint.
    fixture.set_service("a", &["7102", "7104"]).await;
    wait_until("status names the endpoint", DEADLINE, || async {
        let _ = get().await;
        let status = fixture
            .deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_named = status.contains(":7104 of service a_ns_svc_80") && status.contains("1 of 2");
        is_named.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn tcp_and_udp_listeners_of_one_port_change_independently() {
    let fixture = Fixture::start().await;
    for (service, port) in [("a", 7101), ("b", 7102)] {
        fixture.start_backend(port).await;
        fixture.set_service(service, &[&port.to_string()]).await;
    }
    let tcp = format!("{{name: tcp, port: {STREAM_PORT}, protocol: TCP}}");
    let both = format!("{tcp}, {{name: udp, port: {STREAM_PORT}, protocol: UDP}}");
    fixture.set_listeners(&both).await;
    fixture.set_route("TCPRoute", "a").await;
    fixture.set_route("UDPRoute", "a").await;
    wait_for("7101", || fixture.connection()).await;
    wait_for("7101", || fixture.datagram()).await;

    let mut open = fixture.connect().await.unwrap();
    let first = request(&mut open).await.unwrap();
    fixture.set_route("TCPRoute", "b").await;
    fixture.set_route("UDPRoute", "b").await;
    wait_for("7102", || fixture.connection()).await;
    wait_for("7102", || fixture.datagram()).await;

    fixture.set_listeners(&tcp).await;
    wait_until("UDP is not served", DEADLINE, || async {
        fixture.datagram().await.map_or(Ok(()), Err)
    })
    .await
    .unwrap();
    fixture.set_listeners(&both).await;
    wait_for("7102", || fixture.datagram()).await;
    assert_eq!(request(&mut open).await.unwrap(), first);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn replaced_ca_ends_open_backend_connections() {
    let fixture = Fixture::start().await;
    let replies = [StubReply::respond(200, "trusted")];
    let backend = StubServer::https(&replies).await;
    let other = StubServer::https(&replies).await;
    let trust = async |server: &StubServer| {
        let spec = serde_json::json!({"certificates": server.ca_pem});
        fixture
            .apply(&format!("type: CABundle\nname: ca.ns\nspec: {spec}"))
            .await;
    };
    trust(&backend).await;
    let resources = format!(
        "{{type: BackendService, name: a.ns, spec: {{ports: [{{port: 80, endpoints: [{{address: 127.0.0.1, port: {}}}]}}]}}}}
---
{{type: BackendTLSPolicy, name: a.ns, spec: {{targetRefs: [{{group: '', kind: Service, name: a}}],
  validation: {{hostname: torii.test, caCertificateRefs: [{{group: '', kind: ConfigMap, name: ca}}]}}}}}}",
        backend.address.port()
    );
    fixture.apply(&resources).await;
    fixture
        .set_listeners(&format!(
            "{{name: http, port: {HTTP_PORT}, protocol: HTTP}}"
        ))
        .await;
    fixture.set_route("HTTPRoute", "a").await;
    // The connections must stay open, and each retry of a failed request would wait.
    for (kind, settings) in [
        ("BackendTrafficPolicy", "timeouts: {connectionIdle: 1h}"),
        ("ClientTrafficPolicy", "retry: {attempts: 0}"),
    ] {
        let spec = format!("{{targetRefs: [{{kind: Gateway, name: edge}}], {settings}}}");
        fixture
            .apply(&format!("type: {kind}\nname: a.ns\nspec: {spec}"))
            .await;
    }
    let get = || fixture.get(HTTP_PORT, "/page");
    wait_for("trusted", get).await;

    // Each worker of Envoy has its own connections, so one failure would prove nothing.
    trust(&other).await;
    wait_until("all requests fail", DEADLINE, || async {
        for _ in 0..20 {
            get().await.map_or(Ok(()), Err)?;
        }
        Ok(())
    })
    .await
    .unwrap();
    trust(&backend).await;
    wait_for("trusted", get).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn metric_names_have_no_hostnames() {
    let fixture = Fixture::start().await;
    fixture.start_backend(7101).await;
    let named =
        format!("{{name: named, port: {HTTP_PORT}, protocol: HTTP, hostname: '*.shop.test'}}");
    fixture
        .set_listeners(&format!(
            "{{name: http, port: {HTTP_PORT}, protocol: HTTP}}, {named}"
        ))
        .await;
    let route = |name: &str, hostnames: &str, host: &str| {
        format!(
            "{{type: HTTPRoute, name: {name}.ns, spec: {{parentRefs: [{{name: edge}}], hostnames: [{hostnames}],
              rules: [{{backendRefs: [{{group: torii.io, kind: Host, name: {host}, port: 7101}}]}}]}}}}"
        )
    };
    fixture
        .apply(&route("named", "www.shop.test", "app.shop.localhost"))
        .await;
    fixture
        .apply(&route("all", "", &fixture.address.to_string()))
        .await;
    wait_for("7101", || fixture.get(HTTP_PORT, "/")).await;

    let policy = "{type: MeshMetric, mesh: default, name: all, labels: {kuma.io/origin: zone},
      spec: {default: {backends: [{type: Prometheus, prometheus: {port: 8197, path: /metrics}}]}}}";
    fixture.apply(policy).await;
    let scraped = wait_until("metrics are served", DEADLINE, || {
        fixture.get(8197, "/metrics")
    });
    let metrics = scraped.await.unwrap();
    let names = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "));
    let names: Vec<_> = names.collect();
    assert!(
        names
            .iter()
            .any(|name| name.starts_with("envoy_cluster_upstream_rq_total "))
    );
    let is_generated = |name: &&str| {
        ["shop", "edge", "_host_7101"]
            .iter()
            .any(|part| name.contains(part))
    };
    assert_eq!(
        Vec::from_iter(names.into_iter().filter(is_generated)),
        [""; 0]
    );
    fixture.stop().await;
}
