//! The deployment shared by all client tests: one gateway and its backend services.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use torii_local::LocalDeployment;
use torii_testing::delay_relay::DelayRelay;

use super::client::tools_dir;
use super::services::{self, WebService};
use crate::{wait_for_port, with_mesh_gateway};

const NGINX_PORT: u16 = 8180;
/// Forwards to gateway port 8080 with a delay.
const DELAYED_PORT: u16 = 8181;
/// The round-trip time of a distant client or backend.
const ROUND_TRIP: Duration = Duration::from_millis(100);
/// Directory of this source file.
const CLIENTS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/clients");

/// The deployment and the clients' home directory.
pub(super) struct ClientFixture {
    deployment: LocalDeployment,
    /// The service that serves the browser's test page.
    pub(super) shop: WebService,
    home: TempDir,
    nginx: Option<tokio::process::Child>,
    _relays: Vec<DelayRelay>,
}

impl ClientFixture {
    /// Starts the deployment with extra arguments for `torii zone run`.
    pub(super) async fn start(extra_routes: &str) -> Self {
        let mut options = with_mesh_gateway().nodes(1).zones(&["east"]);
        options.apps = false;
        let deployment = LocalDeployment::start(options).await.unwrap();
        let address = deployment.layout().zone_address(0);
        let socket_address = |port| SocketAddr::from((address, port));
        let shop = WebService::start("shop", socket_address(7001)).await;
        WebService::start("blog", socket_address(7002)).await;
        WebService::start("greeter", socket_address(7003)).await;
        services::start_chat(socket_address(7004)).await;
        services::start_mail(socket_address(7005)).await;
        services::start_database(socket_address(7006)).await;
        WebService::start_stoppable("leaver", socket_address(7007)).await;
        WebService::start("named", socket_address(7008)).await;
        WebService::start("bank", socket_address(7009)).await;
        services::start_events(socket_address(7010)).await;
        services::start_upload_rejecter(socket_address(7012)).await;
        services::start_byte_counter(socket_address(7013)).await;
        let mut relays = Vec::new();
        for (listen, target) in [(7011, 7001), (DELAYED_PORT, 8080)] {
            let relay =
                DelayRelay::start(socket_address(listen), socket_address(target), ROUND_TRIP);
            relays.push(relay.await.unwrap());
        }
        let fixture = Self {
            nginx: None,
            _relays: relays,
            home: tempfile::tempdir().unwrap(),
            shop,
            deployment,
        };
        for (name, service, port, protocol) in [
            ("shop", "shop", 7001, "http"),
            ("blog", "blog", 7002, "http"),
            ("greeter", "greeter", 7003, "grpc"),
            ("chat", "chat", 7004, "http"),
            ("mail", "mail", 7005, "tcp"),
            ("database", "database", 7006, "tcp"),
            ("half-alive", "half", 7001, "http"),
            ("stays", "updated", 7001, "http"),
            ("leaves", "updated", 7007, "http"),
            ("named", "named", 7008, "http"),
            ("bank", "bank", 7009, "http"),
            ("events", "events", 7010, "http"),
            ("refuser", "refuser", 7012, "http"),
            ("counter", "counter", 7013, "tcp"),
            ("far", "far", 7011, "http2"),
            ("limited", "limited", 7003, "grpc"),
            ("third-alive", "third", 7001, "http"),
            // Nothing listens on these ports.
            ("half-dead", "half", 7099, "http"),
            ("third-dead", "third", 7098, "http"),
            ("third-dead-too", "third", 7097, "http"),
        ] {
            fixture
                .register_endpoint(name, service, socket_address(port), protocol)
                .await;
        }
        let secret = fixture.prepare_home();
        let documents = format!(
            "{extra_routes}{secret}---\n{}",
            include_str!("resources.yaml")
        );
        fixture.deployment.apply_and_wait(&documents).await.unwrap();
        fixture.with_nginx().await
    }

    pub(super) async fn stop(self) {
        drop(self.nginx);
        self.deployment.stop().await;
    }

    /// Returns the gateway's IP address.
    pub(super) fn address(&self) -> Ipv4Addr {
        self.deployment.layout().zone_address(0)
    }

    /// Returns the environment variables for test case scripts.
    pub(super) fn environment(&self) -> BTreeMap<&'static str, String> {
        let file = |name| self.home.path().join(name).display().to_string();
        BTreeMap::from([
            ("GATEWAY", self.address().to_string()),
            ("CA", file("wild.crt")),
            ("NGINX", format!("{}:{NGINX_PORT}", self.address())),
            ("FAR", DELAYED_PORT.to_string()),
            ("TOOLS", tools_dir().display().to_string()),
            ("CLIENTS_DIR", CLIENTS_DIR.to_owned()),
            ("CURL_HOME", self.home.path().display().to_string()),
        ])
    }

    /// Returns the Base64-encoded SHA-256 hash of the certificate's public key.
    pub(super) fn key_hash(&self) -> String {
        let hash = "openssl x509 -in wild.crt -pubkey -noout | openssl pkey -pubin -outform der | openssl sha256 -binary \
                    | openssl base64";
        self.run_shell(hash).trim().to_owned()
    }

    /// Registers `address` as an endpoint of `service`.
    async fn register_endpoint(
        &self,
        name: &str,
        service: &str,
        address: SocketAddr,
        protocol: &str,
    ) {
        let ip = address.ip();
        let port = address.port();
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {name}, networking: {{address: {ip}, inbound: [{{port: {port}, \
             tags: {{kuma.io/service: {service}, kuma.io/protocol: {protocol}}}}}]}}}}"
        );
        let applied = self
            .deployment
            .torii_in("east", &["apply", "-f", "-"], &dataplane);
        applied.await.unwrap();
    }

    /// Writes `.curlrc` and a certificate to the clients' home directory. Returns the certificate's
    /// Secret.
    fn prepare_home(&self) -> String {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
        let script = examples.join("certificate.sh");
        let settings = format!(
            "silent\nshow-error\nmax-time = 20\ncacert = \"{}\"\nconnect-to = \"::{}:\"\n",
            self.home.path().join("wild.crt").display(),
            self.address()
        );
        fs::write(self.home.path().join(".curlrc"), settings).unwrap();
        self.run_shell(&format!(
            "sh '{}' wild '*.example.com' rsa",
            script.display()
        ))
    }

    /// Starts nginx, if installed, as a reverse proxy with default settings.
    async fn with_nginx(mut self) -> Self {
        let address = self.address();
        let home = self.home.path();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {}/{kind};", home.display()));
        let settings = format!(
            "daemon off; master_process off; pid {0}/nginx.pid; error_log stderr; events {{}}\nhttp {{\n  access_log off; {1}\n  upstream \
             shop.example.com {{ server {address}:8080; }}\n  server {{\n    listen {address}:{NGINX_PORT};\n    location / \
             {{ proxy_pass http://shop.example.com; }}\n  }}\n}}\n",
            home.display(),
            temporary.concat()
        );
        let file = home.join("nginx.conf");
        fs::write(&file, settings).unwrap();
        let mut nginx = tokio::process::Command::new("nginx");
        nginx.arg("-c").arg(file).kill_on_drop(true);
        self.nginx = nginx.spawn().ok();
        if self.nginx.is_some() {
            wait_for_port((address, NGINX_PORT).into()).await;
        }
        self
    }

    fn run_shell(&self, command: &str) -> String {
        let mut shell = Command::new("sh");
        let shell = shell.args(["-c", command]).current_dir(self.home.path());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}
