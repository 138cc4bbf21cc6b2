//! Sends single REST requests to a specific node, and distinguishes requests that were not sent
//! from those with an unknown outcome.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderName, Method, header};
use serde_json::{Value, json};
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::LocalDeployment;

const ROUTES_PATH: &str = "/meshes/default/meshgatewayroutes";
const HTTP_ROUTES_PATH: &str = "/httproutes";
const DATAPLANES_PATH: &str = "/meshes/default/dataplanes";
/// Longer than an election, but shorter than a node's own request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Result of a request.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    /// The node responded.
    Response(RestResponse),
    /// The connection failed, so the request was not sent.
    NotSent,
    /// The request may have been sent, but no response arrived.
    NoResponse,
}

/// A REST API response.
#[derive(Clone, Debug)]
pub(crate) struct RestResponse {
    pub(crate) status: u16,
    /// Store revision from `x-torii-revision`, or 0 if the header is absent.
    pub(crate) revision: u64,
    pub(crate) etag: String,
    pub(crate) body: Value,
}

/// Precondition on the resource.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Condition<'a> {
    None,
    Absent,
    Etag(&'a str),
}

/// Client for the REST API of each global node. Bypasses the fault proxies.
pub(crate) struct Rest {
    client: reqwest::Client,
    node_urls: Vec<String>,
    token: String,
    collection: &'static str,
    timeout: Duration,
}

impl Rest {
    pub(crate) fn for_deployment(deployment: &LocalDeployment) -> Self {
        let layout = deployment.layout();
        let addresses = (0..layout.nodes).map(|node| layout.node_address(node));
        Self::new(layout.global_context(), addresses)
    }

    /// Creates a client for the nodes at `addresses`, with the CA and token from a context file.
    pub(crate) fn new(context: PathBuf, addresses: impl Iterator<Item = Ipv4Addr>) -> Self {
        let target = ControlPlaneTarget::resolve(&ConnectionFlags {
            config_file: Some(context),
            ..ConnectionFlags::default()
        })
        .unwrap();
        let client = torii_client::direct_client(&target.ca).unwrap();
        Self {
            client: client.build().unwrap(),
            node_urls: addresses
                .map(|address| format!("https://{address}:5682"))
                .collect(),
            token: target.token.unwrap().expose().to_owned(),
            collection: ROUTES_PATH,
            timeout: REQUEST_TIMEOUT,
        }
    }

    /// Makes the client read and write HTTPRoutes instead of MeshGatewayRoutes.
    pub(crate) fn for_http_routes(self) -> Self {
        Self {
            collection: HTTP_ROUTES_PATH,
            ..self
        }
    }

    /// Makes the client read and write Dataplanes instead of routes.
    pub(crate) fn for_dataplanes(self) -> Self {
        Self {
            collection: DATAPLANES_PATH,
            ..self
        }
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    pub(crate) fn node_count(&self) -> usize {
        self.node_urls.len()
    }

    /// Gets one route, or lists routes if `name` starts with `?`.
    pub(crate) async fn get(&self, node: usize, name: &str) -> Reply {
        let path = if name.starts_with('?') {
            name.to_owned()
        } else {
            format!("/{name}")
        };
        self.send(node, Method::GET, &path, Condition::None, None)
            .await
    }

    /// Creates or updates a route.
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

    /// Deletes a route.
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
        let url = format!("{}{}{path}", self.node_urls[node], self.collection);
        let mut request = self
            .client
            .request(method, url)
            .bearer_auth(&self.token)
            .header(header::CONTENT_TYPE, "application/json");
        request = match condition {
            Condition::None => request,
            Condition::Absent => request.header(header::IF_NONE_MATCH, "*"),
            Condition::Etag(etag) => request.header(header::IF_MATCH, etag),
        };
        let body = body.map(Value::to_string).unwrap_or_default();
        let reply = async {
            let response = match request.body(body).send().await {
                Ok(response) => response,
                Err(error) if error.is_connect() => return Reply::NotSent,
                Err(_) => return Reply::NoResponse,
            };
            let status = response.status();
            let headers = response.headers().clone();
            let Ok(body) = response.bytes().await else {
                return Reply::NoResponse;
            };
            let text = |name: HeaderName| {
                let value = headers.get(name);
                let text = value.and_then(|value| value.to_str().ok());
                text.unwrap_or_default().to_owned()
            };
            Reply::Response(RestResponse {
                status: status.as_u16(),
                revision: text(HeaderName::from_static("x-torii-revision"))
                    .parse()
                    .unwrap_or_default(),
                etag: text(header::ETAG),
                body: serde_json::from_slice(&body).unwrap_or_default(),
            })
        };
        // A timeout leaves the outcome unknown, because the connection may only have been slow.
        let reply = tokio::time::timeout(self.timeout, reply).await;
        reply.unwrap_or(Reply::NoResponse)
    }
}

/// Returns a route that selects no gateway and stores `value` in a selector tag.
pub(crate) fn route_with_value(name: &str, value: &str) -> Value {
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": name,
        "selectors": [{ "match": { "kuma.io/service": "no-gateway", "value": value } }],
        "conf": { "tcp": { "rules": [{ "backends": [{ "destination": { "kuma.io/service": "nothing" } }] }] } },
    })
}

/// Returns the value that [`route_with_value`] stored in the route.
pub(crate) fn route_value(route: &Value) -> Option<String> {
    let value = route["selectors"][0]["match"]["value"].as_str();
    value.map(str::to_owned)
}
