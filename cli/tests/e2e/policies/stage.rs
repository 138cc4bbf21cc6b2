//! The site of these tests: the demo's gateway, in front of servers that do as they are told.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use http::{HeaderName, Method, Request};
use http_body_util::Empty;
use torii_local::{HttpProbe, Playground, ProbeResponse, gateway, wait_until};

use super::backend::Backend;
use crate::{DEADLINE, with_envoy};

/// Service of the demo application, whose place our own server takes.
pub(super) const SERVICE: &str = "demo-app_kuma-demo_svc_5000";
/// Port of the TCP listener, if there is one.
pub(super) const TCP_PORT: u16 = 8090;
const HOST: &str = "foo.example.com";

/// A site with a gateway in each zone, and the instance of the demo's service in the first one.
pub(super) struct Stage {
    pub(super) site: Playground,
    pub(super) app: Backend,
}

impl Stage {
    pub(super) async fn start(zones: &[&str]) -> Option<Self> {
        let mut options = with_envoy()?.nodes(1).zones(zones);
        options.apps = false;
        let site = Playground::start(options).await.unwrap();
        let address = SocketAddr::from((site.layout().zone_address(0), 5000));
        let stage = Self {
            app: Backend::start(address).await,
            site,
        };
        stage.join("app", SERVICE, "http", &stage.app).await;
        stage.answers("/", 200).await;
        Some(stage)
    }

    pub(super) async fn stop(self) {
        self.site.stop().await;
    }

    /// The address that gateway and servers of the first zone have.
    pub(super) fn address(&self) -> Ipv4Addr {
        self.site.layout().zone_address(0)
    }

    /// Another server of the first zone.
    pub(super) async fn backend(&self, port: u16) -> Backend {
        Backend::start(SocketAddr::from((self.address(), port))).await
    }

    /// Makes a server an instance of a service.
    pub(super) async fn join(&self, name: &str, service: &str, protocol: &str, backend: &Backend) {
        self.join_at(name, service, protocol, backend.address).await;
    }

    pub(super) async fn join_at(
        &self,
        name: &str,
        service: &str,
        protocol: &str,
        address: SocketAddr,
    ) {
        let dataplane = format!(
            "type: Dataplane\nmesh: default\nname: {name}\nnetworking:\n  address: {}\n  inbound:\n  - port: {}\n    tags:\n      \
             kuma.io/service: {service}\n      kuma.io/protocol: {protocol}\n",
            address.ip(),
            address.port()
        );
        let zone = &self.site.layout().zones[0];
        self.site
            .torii_in(zone, &["apply", "-f", "-"], &dataplane)
            .await
            .unwrap();
    }

    /// Takes it back.
    pub(super) async fn leave(&self, name: &str) {
        let zone = &self.site.layout().zones[0];
        self.site
            .torii_in(zone, &["delete", "dataplane", name], "")
            .await
            .unwrap();
    }

    /// Applies the folder of an example as it is.
    pub(super) async fn apply_example(&self, policy: &str) {
        let folder = folder(policy);
        let arguments = ["apply", "-f", folder.to_str().unwrap(), "--wait=60s"];
        self.site.torii(&arguments, "").await.unwrap();
    }

    /// Applies an example with other words in it: each of the old ones must be there.
    pub(super) async fn apply_changed(&self, policy: &str, words: &[(&str, &str)]) {
        self.apply(&changed(policy, words)).await;
    }

    pub(super) async fn apply(&self, yaml: &str) {
        self.site.apply_and_wait(yaml).await.unwrap();
    }

    pub(super) async fn delete(&self, kind: &str, name: &str) {
        self.site
            .torii(&["delete", kind, name, "--wait=60s"], "")
            .await
            .unwrap();
    }

    /// A route of the gateway for paths that begin with `prefix`.
    pub(super) async fn route(&self, name: &str, prefix: &str, destinations: &[&str]) {
        self.apply(&route(name, prefix, destinations)).await;
    }

    /// An answer through the first zone's gateway.
    pub(super) async fn ask(&self, path: &str) -> ProbeResponse {
        self.send(&Method::GET, path, &[]).await.unwrap()
    }

    pub(super) async fn send(
        &self,
        method: &Method,
        path: &str,
        headers: &[(HeaderName, &str)],
    ) -> Result<ProbeResponse, String> {
        send(
            self.site.probe(),
            self.address(),
            8080,
            method,
            path,
            headers,
        )
        .await
    }

    /// An answer through the gateway of a zone, counted from 0.
    pub(super) async fn ask_at(
        &self,
        zone: usize,
        port: u16,
        path: &str,
    ) -> Result<ProbeResponse, String> {
        let address = self.site.layout().zone_address(zone);
        send(self.site.probe(), address, port, &Method::GET, path, &[]).await
    }

    /// Asks a gateway, and returns the status of the answer.
    pub(super) async fn status(&self, zone: usize, port: u16, path: &str) -> Result<u16, String> {
        let answer = self.ask_at(zone, port, path).await?;
        Ok(answer.status.as_u16())
    }

    /// Waits for what `--wait` cannot see: endpoints that a zone knows by itself.
    pub(super) async fn answers(&self, path: &str, status: u16) {
        wait_until(&format!("{path} answers {status}"), DEADLINE, || async {
            let answer = self.status(0, 8080, path).await?;
            (answer == status)
                .then_some(())
                .ok_or_else(|| answer.to_string())
        })
        .await
        .unwrap();
    }

    /// Output of `torii status`.
    pub(super) async fn told(&self) -> String {
        self.site.torii(&["status"], "").await.unwrap()
    }

    /// Waits until a line of `torii status` has all these words.
    pub(super) async fn says(&self, words: &[&str]) {
        wait_until(&format!("status says {words:?}"), DEADLINE, || async {
            let told = self.told().await;
            told.lines()
                .any(|line| words.iter().all(|word| line.contains(word)))
                .then_some(())
                .ok_or(told)
        })
        .await
        .unwrap();
    }

    /// Gives the gateway a TCP listener at [`TCP_PORT`] beside the other, which leads to a service.
    pub(super) async fn add_tcp_listener(&self, service: &str) {
        let gateway = gateway();
        self.apply(&format!(
            "{gateway}    - port: {TCP_PORT}\n      protocol: TCP\n      tags:\n        port: tcp\n---\ntype: MeshGatewayRoute\nmesh: default\n\
             name: tcp\nselectors:\n- match:\n    kuma.io/service: edge-gateway\n    port: tcp\nconf:\n  tcp:\n    rules:\n    - backends:\n      \
             - destination:\n          kuma.io/service: {service}\n"
        ))
        .await;
    }

    pub(super) async fn remove_tcp_listener(&self) {
        self.delete("meshgatewayroute", "tcp").await;
        self.apply(&gateway()).await;
    }
}

pub(super) async fn send(
    probe: &HttpProbe,
    address: Ipv4Addr,
    port: u16,
    method: &Method,
    path: &str,
    headers: &[(HeaderName, &str)],
) -> Result<ProbeResponse, String> {
    let mut request = Request::builder()
        .method(method)
        .uri(format!("http://{address}:{port}{path}"))
        // A connection of its own: one that is open keeps the filters that it began with.
        .header(http::header::CONNECTION, "close")
        .header(http::header::HOST, HOST);
    for (name, value) in headers {
        request = request.header(name, *value);
    }
    let request = request.body(Empty::new()).unwrap();
    probe.send(request).await
}

/// A MeshGatewayRoute for the listener of the demo's gateway; destinations are flow mappings of tags.
pub(super) fn route(name: &str, prefix: &str, destinations: &[&str]) -> String {
    let backends: Vec<String> = destinations
        .iter()
        .map(|tags| format!("      - destination: {{{tags}}}\n"))
        .collect();
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: {name}\nselectors:\n- match:\n    kuma.io/service: edge-gateway\nconf:\n  http:\n    \
         rules:\n    - matches:\n      - path:\n          match: PREFIX\n          value: {prefix}\n      backends:\n{}",
        backends.concat()
    )
}

/// The text of an example with other words in it.
pub(super) fn changed(policy: &str, words: &[(&str, &str)]) -> String {
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder(policy))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "yaml")
        })
        .collect();
    files.sort_unstable();
    let texts = files
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap());
    let mut text = texts.collect::<Vec<_>>().join("---\n");
    for (old, new) in words {
        assert!(text.contains(old), "{old:?} is not in\n{text}");
        text = text.replace(old, new);
    }
    text
}

fn folder(policy: &str) -> PathBuf {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
    examples.join(format!("policy-{policy}"))
}
