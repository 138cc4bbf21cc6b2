//! Single requests to one node: what came back, and what that says about whether it was done.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, Method, Request, header};
use http_body_util::{BodyExt as _, Full};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::Playground;

const ROUTES: &str = "/meshes/default/meshgatewayroutes";
/// Longer than an election, shorter than the patience of a node.
const PATIENCE: Duration = Duration::from_secs(2);

/// Result of a request.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    /// An answer.
    Answer(Answer),
    /// No connection: the node was not asked.
    NotSent,
    /// No answer, although the node was asked.
    Lost,
}

/// An answer.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// Of the store, as far as the answer is about it.
    pub(crate) revision: u64,
    pub(crate) tag: String,
    pub(crate) body: Value,
}

/// Precondition on the resource.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Condition<'a> {
    None,
    Absent,
    Tag(&'a str),
}

/// The REST API of each node of a global, past every proxy.
pub(crate) struct Rest {
    client: legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    nodes: Vec<String>,
    token: String,
}

impl Rest {
    pub(crate) fn of(site: &Playground) -> Self {
        let layout = site.layout();
        let addresses = (0..layout.nodes).map(|node| layout.node_address(node));
        Self::at(layout.global_context(), addresses)
    }

    /// Of nodes at these addresses, with the token of a context file.
    pub(crate) fn at(context: PathBuf, addresses: impl Iterator<Item = Ipv4Addr>) -> Self {
        let target = ControlPlaneTarget::resolve(&ConnectionFlags {
            config_file: Some(context),
            ..ConnectionFlags::default()
        })
        .unwrap();
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(target.ca.as_bytes()) {
            roots.add(certificate.unwrap()).unwrap();
        }
        let tls = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_only()
            .enable_http1()
            .build();
        Self {
            client: legacy::Client::builder(TokioExecutor::new()).build(connector),
            nodes: addresses
                .map(|address| format!("https://{address}:5682"))
                .collect(),
            token: target.token.unwrap().expose().to_owned(),
        }
    }

    pub(crate) fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// GET of one route, or of a list when `name` begins with `?`.
    pub(crate) async fn get(&self, node: usize, name: &str) -> Reply {
        let path = match name.starts_with('?') {
            true => name.to_owned(),
            false => format!("/{name}"),
        };
        self.send(node, Method::GET, &path, Condition::None, None)
            .await
    }

    /// PUT of a route.
    pub(crate) async fn put(
        &self,
        node: usize,
        name: &str,
        condition: Condition<'_>,
        body: &Value,
    ) -> Reply {
        self.send(
            node,
            Method::PUT,
            &format!("/{name}"),
            condition,
            Some(body),
        )
        .await
    }

    /// DELETE of a route.
    pub(crate) async fn delete(&self, node: usize, name: &str) -> Reply {
        let path = format!("/{name}");
        self.send(node, Method::DELETE, &path, Condition::None, None)
            .await
    }

    async fn send(
        &self,
        node: usize,
        method: Method,
        path: &str,
        condition: Condition<'_>,
        body: Option<&Value>,
    ) -> Reply {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{ROUTES}{path}", self.nodes[node]))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
            .header(header::CONTENT_TYPE, "application/json");
        request = match condition {
            Condition::None => request,
            Condition::Absent => request.header(header::IF_NONE_MATCH, "*"),
            Condition::Tag(tag) => request.header(header::IF_MATCH, tag),
        };
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = request.body(Full::from(body)).unwrap();
        let answer = async {
            let response = self.client.request(request).await;
            let (head, body) = match response {
                Ok(response) => response.into_parts(),
                Err(error) if error.is_connect() => return Reply::NotSent,
                Err(_) => return Reply::Lost,
            };
            let Ok(body) = body.collect().await else {
                return Reply::Lost;
            };
            let text = |name: HeaderName| {
                let value = head.headers.get(name);
                let text = value.and_then(|value| value.to_str().ok());
                text.unwrap_or_default().to_owned()
            };
            Reply::Answer(Answer {
                status: head.status.as_u16(),
                revision: text(HeaderName::from_static("x-torii-revision"))
                    .parse()
                    .unwrap_or_default(),
                tag: text(header::ETAG),
                body: serde_json::from_slice(&body.to_bytes()).unwrap_or_default(),
            })
        };
        // A connection that is not there in time was perhaps only slow.
        let answer = tokio::time::timeout(PATIENCE, answer).await;
        answer.unwrap_or(Reply::Lost)
    }
}

/// A route that selects nothing and carries a value.
pub(crate) fn carrier(name: &str, value: &str) -> Value {
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": name,
        "selectors": [{ "match": { "kuma.io/service": "nobody", "value": value } }],
        "conf": { "tcp": { "rules": [{ "backends": [{ "destination": { "kuma.io/service": "nothing" } }] }] } },
    })
}

/// The value that [`carrier`] put in.
pub(crate) fn carried(route: &Value) -> Option<String> {
    let value = route["selectors"][0]["match"]["value"].as_str();
    value.map(str::to_owned)
}
