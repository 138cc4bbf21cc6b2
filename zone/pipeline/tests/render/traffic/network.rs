//! Runs the proxies of one test, each in its own Envoy, on a loopback address that no other test uses.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, render_ingress, render_sidecar,
};
use torii_render::{DataplaneFeatures, Rendered, XdsSnapshot};
use torii_resource::defaults::{DEFAULT_POLICY_REVISION, default_policies};
use torii_resource::{Resource, ResourceKey, Stamp};
use torii_testing::{Bootstrap, Envoy};

use crate::support::{bootstrap, changes, envoy, parse_resources};

/// The proxies of a test, which are killed on drop.
pub(super) struct Network {
    ip: Ipv4Addr,
    /// Signs the identities of all meshes. Also the only CA in the proxies' system trust store.
    ca: CertifiedIssuer<'static, KeyPair>,
    /// Declared before `dir`, so that they are killed before their files are deleted.
    envoys: Vec<Envoy>,
    dir: tempfile::TempDir,
}

impl Network {
    pub(super) fn new() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(200);
        let [.., high, low] = std::process::id().to_be_bytes();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "ca");
        let ca =
            CertifiedIssuer::self_signed(params, torii_auth::tls::generate_key().unwrap()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("ca.pem"), ca.pem()).unwrap();
        Self {
            ip: Ipv4Addr::new(127, NEXT.fetch_add(1, Ordering::Relaxed), high, low),
            ca,
            envoys: Vec::new(),
            dir,
        }
    }

    pub(super) fn address(&self, port: u16) -> SocketAddr {
        (self.ip, port).into()
    }

    /// Returns a zone with the default policies and these documents, in which `$IP` stands for the
    /// network's address.
    pub(super) fn zone(&self, name: &str, documents: &[&str]) -> Index {
        let text = documents.join("\n---\n");
        let (mut resources, unknown) = parse_resources(&text.replace("$IP", &self.ip.to_string()));
        assert!(unknown.is_empty(), "{unknown:?}");
        for (key, spec) in default_policies("default", &[]) {
            resources.push(Arc::new(Resource {
                key,
                labels: [].into(),
                spec,
                created: Stamp {
                    revision: DEFAULT_POLICY_REVISION,
                    ..Stamp::default()
                },
                modified: Stamp::default(),
            }));
        }
        let mut index = Index::new(name).with_placeholders();
        index.apply(changes(&resources));
        index
    }

    /// Returns the network's CA certificate.
    pub(super) fn ca(&self) -> &rcgen::Certificate {
        self.ca.as_ref()
    }

    /// Returns a certificate of the network's CA and its key.
    pub(super) fn issue(&self, names: Vec<SanType>) -> (rcgen::Certificate, KeyPair) {
        let mut params = CertificateParams::default();
        params.subject_alt_names = names;
        let key = torii_auth::tls::generate_key().unwrap();
        (params.signed_by(&key, &self.ca).unwrap(), key)
    }

    /// Returns the bootstrap of a gateway or sidecar whose identity has this service.
    pub(super) fn dataplane(&self, zone: &Index, mesh: &str, name: &str, service: &str) -> Value {
        let system_ca = self.dir.path().join("ca.pem");
        let rendered = render(zone, mesh, name, system_ca.to_str());
        assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
        self.with_identity(&rendered.resources, mesh, service)
    }

    /// Returns the bootstrap for these resources, with an identity that has this service.
    pub(super) fn with_identity(
        &self,
        resources: &XdsSnapshot,
        mesh: &str,
        service: &str,
    ) -> Value {
        let uris = [
            format!("spiffe://{mesh}/{service}"),
            format!("kuma://kuma.io/service/{service}"),
        ];
        self.with_uris(resources, &uris)
    }

    /// Returns the bootstrap for these resources, with an identity that has these URIs.
    pub(super) fn with_uris(&self, resources: &XdsSnapshot, uris: &[String]) -> Value {
        let uris = uris
            .iter()
            .cloned()
            .map(|uri| SanType::URI(uri.try_into().unwrap()));
        let (certificate, key) = self.issue(uris.collect());
        let mut config = bootstrap(resources);
        for secret in config["staticResources"]["secrets"].as_array_mut().unwrap() {
            // The secrets of Gateway API objects are real.
            let (kind, _) = secret["name"].as_str().unwrap().split_once(':').unwrap();
            if matches!(kind, "cert" | "client_ca" | "backend_ca") {
                continue;
            }
            if secret.get("validationContext").is_some() {
                secret["validationContext"]["trustedCa"] = json!({"inlineString": self.ca.pem()});
            } else {
                secret["tlsCertificate"] = json!({
                    "certificateChain": {"inlineString": certificate.pem()},
                    "privateKey": {"inlineString": key.serialize_pem()},
                });
            }
        }
        config
    }

    /// Starts a gateway or sidecar of the mesh `default`.
    pub(super) fn start(&mut self, zone: &Index, name: &str, service: &str) {
        self.run(self.dataplane(zone, "default", name, service));
    }

    pub(super) fn start_ingress(&mut self, zone: &Index, name: &str) {
        let id = ProxyId::from_key(&ResourceKey::new("ZoneIngress", "", name)).unwrap();
        let rendered = render_ingress(&zone.ingress(&id).unwrap(), None);
        self.run(bootstrap(&rendered.resources));
    }

    /// Starts an Envoy and waits until it is ready.
    pub(super) fn run(&mut self, mut config: Value) {
        let admin = 19_000 + u16::try_from(self.envoys.len()).unwrap();
        config["admin"] =
            json!({"address": {"socketAddress": {"address": self.ip, "portValue": admin}}});
        let arguments = ["--disable-hot-restart", "--concurrency", "1", "-l", "error"];
        let started = Envoy::start(&envoy(), &arguments, Bootstrap::Json(&config), || {
            TcpStream::connect(self.address(admin)).is_ok()
                && self.status(admin, "GET /ready", &[]) == 200
        });
        self.envoys.push(started);
    }

    /// Sends a request such as `GET /` and returns the head of the response, and its body if that
    /// is chunked.
    pub(super) fn send(&self, port: u16, request: &str, headers: &[&str]) -> String {
        let stream = TcpStream::connect(self.address(port)).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        exchange(stream, request, headers)
    }

    /// Like [`Self::send`], but returns only the status.
    pub(super) fn status(&self, port: u16, request: &str, headers: &[&str]) -> u16 {
        let response = self.send(port, request, headers);
        response.split(' ').nth(1).unwrap().parse().unwrap()
    }
}

/// Like [`Network::send`], on an open connection. `request` may end with another HTTP version.
pub(super) fn exchange(mut stream: impl Read + Write, request: &str, headers: &[&str]) -> String {
    let has_host = headers.iter().any(|header| header.starts_with("host:"));
    let host = (!has_host).then_some("host: example.com");
    let has_length = headers
        .iter()
        .any(|header| header.starts_with("content-length:"));
    let length = (!has_length).then_some("content-length: 0");
    let headers: Vec<_> = headers
        .iter()
        .copied()
        .chain(host)
        .chain(["connection: close"])
        .chain(length)
        .collect();
    let version = if request.contains(" HTTP/") {
        ""
    } else {
        " HTTP/1.1"
    };
    let head = format!("{request}{version}\r\n{}\r\n\r\n", headers.join("\r\n"));
    stream.write_all(head.as_bytes()).unwrap();
    let mut stream = BufReader::new(stream);
    let mut response = String::new();
    while !response.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut response).unwrap(), 0, "{response}");
    }
    // After a response of its own, Envoy waits a second before it closes the connection.
    if !response.contains("content-length") {
        let mut body = Vec::new();
        stream.read_to_end(&mut body).unwrap();
        response += &String::from_utf8_lossy(&body);
    }
    response
}

/// Renders a gateway or sidecar whose host has the trust store `system_ca`.
pub(super) fn render(zone: &Index, mesh: &str, name: &str, system_ca: Option<&str>) -> Rendered {
    let id = ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    };
    let system_ca = system_ca.map(Arc::from);
    if let Some(view) = zone.view(&id) {
        let input = PerProxyInput {
            system_ca,
            ..PerProxyInput::new(view.proxy)
        };
        let shared = GroupRenderer::default().render(&view.group);
        return PerProxyRenderer::default().render(&shared, &input);
    }
    let features = DataplaneFeatures {
        system_ca,
        ..DataplaneFeatures::default()
    };
    render_sidecar(&zone.sidecar(&id).unwrap(), None, &features)
}
