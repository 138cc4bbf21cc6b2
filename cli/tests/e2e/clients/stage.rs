//! The site that all clients ask: one gateway, and the services behind it.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use torii_local::Playground;

use super::client::tools;
use super::line;
use super::services::{self, Web};
use crate::with_envoy;

const NGINX_PORT: u16 = 8180;
/// The gateway's port 8080 at the other end of a long line.
const FAR_PORT: u16 = 8181;
/// Folder of this file.
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/clients");

/// The site, and what clients find at home.
pub(super) struct Stage {
    site: Playground,
    /// The web site whose pages browsers visit.
    pub(super) shop: Web,
    home: TempDir,
    nginx: Option<tokio::process::Child>,
}

impl Stage {
    /// With more arguments for `torii zone run`. None when there is no Envoy.
    pub(super) async fn start(zone_arguments: &[&str]) -> Option<Self> {
        let mut options = with_envoy()?.nodes(1).zones(&["east"]);
        options.apps = false;
        options.zone_arguments = zone_arguments.iter().map(ToString::to_string).collect();
        let site = Playground::start(options).await.unwrap();
        let address = site.layout().zone_address(0);
        let at = |port| SocketAddr::from((address, port));
        let shop = Web::start("shop", at(7001)).await;
        Web::start("blog", at(7002)).await;
        Web::start("greeter", at(7003)).await;
        services::chat(at(7004)).await;
        services::mail(at(7005)).await;
        services::database(at(7006)).await;
        Web::start_stoppable("leaver", at(7007)).await;
        Web::start("named", at(7008)).await;
        Web::start("bank", at(7009)).await;
        services::events(at(7010)).await;
        services::refuser(at(7012)).await;
        services::counter(at(7013)).await;
        line::lay(at(7011), at(7001)).await;
        line::lay(at(FAR_PORT), at(8080)).await;
        let stage = Self {
            nginx: None,
            home: tempfile::tempdir().unwrap(),
            shop,
            site,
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
            // Nobody listens there.
            ("half-dead", "half", 7099, "http"),
            ("third-dead", "third", 7098, "http"),
            ("third-dead-too", "third", 7097, "http"),
        ] {
            stage.join(name, service, at(port), protocol).await;
        }
        let secret = stage.furnish();
        let all = format!("{secret}---\n{}", include_str!("site.yaml"));
        stage.site.apply_and_wait(&all).await.unwrap();
        Some(stage.with_nginx())
    }

    pub(super) async fn stop(self) {
        drop(self.nginx);
        self.site.stop().await;
    }

    /// Address of the gateway.
    pub(super) fn address(&self) -> Ipv4Addr {
        self.site.layout().zone_address(0)
    }

    /// Environment variables of the commands of facts.
    pub(super) fn variables(&self) -> BTreeMap<&'static str, String> {
        let file = |name| self.home.path().join(name).display().to_string();
        BTreeMap::from([
            ("GATEWAY", self.address().to_string()),
            ("CA", file("wild.crt")),
            ("NGINX", format!("{}:{NGINX_PORT}", self.address())),
            ("FAR", FAR_PORT.to_string()),
            ("TOOLS", tools().display().to_string()),
            ("FOLDER", FOLDER.to_owned()),
            ("CURL_HOME", self.home.path().display().to_string()),
        ])
    }

    /// SHA-256 of the certificate's public key, in Base64.
    pub(super) fn key_hash(&self) -> String {
        let hash = "openssl x509 -in wild.crt -pubkey -noout | openssl pkey -pubin -outform der | openssl sha256 -binary \
                    | openssl base64";
        self.run(hash).trim().to_owned()
    }

    /// Makes a server an instance of a service.
    async fn join(&self, name: &str, service: &str, address: SocketAddr, protocol: &str) {
        let (ip, port) = (address.ip(), address.port());
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {name}, networking: {{address: {ip}, inbound: [{{port: {port}, \
             tags: {{kuma.io/service: {service}, kuma.io/protocol: {protocol}}}}}]}}}}"
        );
        let applied = self
            .site
            .torii_in("east", &["apply", "-f", "-"], &dataplane);
        applied.await.unwrap();
    }

    /// Makes a home for clients. Gives the Secret of the certificate.
    fn furnish(&self) -> String {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
        let script = examples.join("certificate.sh");
        let settings = format!(
            "silent\nshow-error\nmax-time = 20\ncacert = \"{}\"\nconnect-to = \"::{}:\"\n",
            self.home.path().join("wild.crt").display(),
            self.address()
        );
        fs::write(self.home.path().join(".curlrc"), settings).unwrap();
        self.run(&format!(
            "sh '{}' wild '*.example.com' rsa",
            script.display()
        ))
    }

    /// nginx, if there is one, passes on what comes, and says nothing about how.
    fn with_nginx(mut self) -> Self {
        let (address, home) = (self.address(), self.home.path());
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|of| format!("{of}_temp_path {}/{of};", home.display()));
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
        self
    }

    fn run(&self, command: &str) -> String {
        let mut shell = Command::new("sh");
        let shell = shell.args(["-c", command]).current_dir(self.home.path());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}
