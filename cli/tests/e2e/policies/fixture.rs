//! Fixture for the policy tests: the demo's gateway in front of test backends.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use http::{HeaderName, Method, Request};
use torii_local::kuma::gateway;
use torii_local::{HttpProbe, LocalDeployment, ProbeResponse, wait_until};

use super::backend::Backend;
use crate::{DEADLINE, with_mesh_gateway};

/// The demo application's service, which a test backend implements here.
pub(super) const SERVICE: &str = "demo-app_kuma-demo_svc_5000";
/// Port of the listener added by [`PolicyFixture::add_tcp_listener`].
pub(super) const TCP_PORT: u16 = 8090;
const HOST: &str = "foo.example.com";

/// A deployment with a gateway in each zone and one backend for [`SERVICE`] in the first zone.
pub(super) struct PolicyFixture {
    pub(super) deployment: LocalDeployment,
    pub(super) app: Backend,
}

impl PolicyFixture {
    pub(super) async fn start(zones: &[&str]) -> Self {
        let mut options = with_mesh_gateway().nodes(1).zones(zones);
        options.apps = false;
        let deployment = LocalDeployment::start(options).await.unwrap();
        let address = SocketAddr::from((deployment.layout().zone_address(0), 5000));
        let fixture = Self {
            app: Backend::start(address).await,
            deployment,
        };
        fixture.register("app", SERVICE, "http", &fixture.app).await;
        fixture.wait_for_status_code("/", 200).await;
        fixture
    }

    pub(super) async fn stop(self) {
        self.deployment.stop().await;
    }

    /// Returns the IP address of the first zone's gateway and backends.
    pub(super) fn address(&self) -> Ipv4Addr {
        self.deployment.layout().zone_address(0)
    }

    /// Starts another backend in the first zone.
    pub(super) async fn start_backend(&self, port: u16) -> Backend {
        Backend::start(SocketAddr::from((self.address(), port))).await
    }

    /// Registers `backend` as an endpoint of `service`.
    pub(super) async fn register(
        &self,
        name: &str,
        service: &str,
        protocol: &str,
        backend: &Backend,
    ) {
        self.register_at(name, service, protocol, backend.address)
            .await;
    }

    pub(super) async fn register_at(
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
        let zone = &self.deployment.layout().zones[0];
        self.deployment
            .torii_in(zone, &["apply", "-f", "-"], &dataplane)
            .await
            .unwrap();
    }

    /// Deletes the Dataplane of a registered endpoint.
    pub(super) async fn deregister(&self, name: &str) {
        let zone = &self.deployment.layout().zones[0];
        self.deployment
            .torii_in(zone, &["delete", "dataplane", name], "")
            .await
            .unwrap();
    }

    /// Applies an example's directory unmodified.
    pub(super) async fn apply_example(&self, policy: &str) {
        let dir = example_dir(policy);
        let arguments = ["apply", "-f", dir.to_str().unwrap(), "--wait=60s"];
        self.deployment.torii(&arguments, "").await.unwrap();
    }

    /// Applies an example after making the `(old, new)` text replacements.
    pub(super) async fn apply_modified(&self, policy: &str, replacements: &[(&str, &str)]) {
        self.apply(&modified_example(policy, replacements)).await;
    }

    /// Applies resources and waits until Envoy has them. `--wait` would also fail for the missing and
    /// failing backends that the tests need.
    pub(super) async fn apply(&self, yaml: &str) {
        self.deployment.apply(yaml).await.unwrap();
        self.deployment.wait_for_proxies().await.unwrap();
    }

    pub(super) async fn delete(&self, kind: &str, name: &str) {
        self.deployment
            .torii(&["delete", kind, name, "--wait=60s"], "")
            .await
            .unwrap();
    }

    /// Applies a route for paths that start with `prefix`.
    pub(super) async fn apply_route(&self, name: &str, prefix: &str, destinations: &[&str]) {
        self.apply(&route(name, prefix, destinations)).await;
    }

    /// Sends a GET request through the first zone's gateway.
    pub(super) async fn get(&self, path: &str) -> ProbeResponse {
        self.send(&Method::GET, path, &[]).await.unwrap()
    }

    pub(super) async fn send(
        &self,
        method: &Method,
        path: &str,
        headers: &[(HeaderName, &str)],
    ) -> Result<ProbeResponse, String> {
        send(
            self.deployment.probe(),
            self.address(),
            8080,
            method,
            path,
            headers,
        )
        .await
    }

    /// Sends a GET request through the gateway of the zone with index `zone`.
    pub(super) async fn get_at(
        &self,
        zone: usize,
        port: u16,
        path: &str,
    ) -> Result<ProbeResponse, String> {
        let address = self.deployment.layout().zone_address(zone);
        send(
            self.deployment.probe(),
            address,
            port,
            &Method::GET,
            path,
            &[],
        )
        .await
    }

    /// Like [`Self::get_at`], but returns only the status code.
    pub(super) async fn status_code(
        &self,
        zone: usize,
        port: u16,
        path: &str,
    ) -> Result<u16, String> {
        let response = self.get_at(zone, port, path).await?;
        Ok(response.status.as_u16())
    }

    /// Waits until `path` returns `status`. Needed after changes to zone-local endpoints, which
    /// `--wait` does not track.
    pub(super) async fn wait_for_status_code(&self, path: &str, status: u16) {
        wait_until(&format!("{path} returns {status}"), DEADLINE, || async {
            let actual = self.status_code(0, 8080, path).await?;
            (actual == status)
                .then_some(())
                .ok_or_else(|| actual.to_string())
        })
        .await
        .unwrap();
    }

    /// Returns the output of `torii status`.
    pub(super) async fn status_output(&self) -> String {
        self.deployment.torii(&["status"], "").await.unwrap()
    }

    /// Waits until a line of `torii status` contains all `fragments`.
    pub(super) async fn wait_for_status_line(&self, fragments: &[&str]) {
        wait_until(
            &format!("status contains {fragments:?}"),
            DEADLINE,
            || async {
                let output = self.status_output().await;
                output
                    .lines()
                    .any(|line| fragments.iter().all(|fragment| line.contains(fragment)))
                    .then_some(())
                    .ok_or(output)
            },
        )
        .await
        .unwrap();
    }

    /// Adds a TCP listener on [`TCP_PORT`] that routes to `service`.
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
        // Use a new connection, because an existing one keeps the filters that it started with.
        .header(http::header::CONNECTION, "close")
        .header(http::header::HOST, HOST);
    for (name, value) in headers {
        request = request.header(name, *value);
    }
    let request = request.body(()).unwrap();
    probe.send(request).await
}

/// Returns a MeshGatewayRoute for the demo's gateway. Each destination is a comma-separated list of
/// `tag: value` pairs.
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

/// Returns an example's YAML with the `(old, new)` text replacements. Panics if an `old` text is
/// not found.
pub(super) fn modified_example(policy: &str, replacements: &[(&str, &str)]) -> String {
    let mut files: Vec<PathBuf> = std::fs::read_dir(example_dir(policy))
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
    for (old, new) in replacements {
        assert!(text.contains(old), "{old:?} not found in\n{text}");
        text = text.replace(old, new);
    }
    text
}

fn example_dir(policy: &str) -> PathBuf {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
    examples.join(format!("policy-{policy}"))
}
