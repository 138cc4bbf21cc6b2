//! A plain HTTP client for gateways, applications and `/ready`.

use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

const TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP client that reuses connections.
#[derive(Clone, Debug)]
pub struct HttpProbe {
    client: Client<HttpConnector, Empty<Bytes>>,
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResponse {
    /// Status code.
    pub status: StatusCode,
    /// Response headers.
    pub headers: HeaderMap,
    /// Body as text, with surrounding whitespace trimmed.
    pub body: String,
}

impl ProbeResponse {
    /// Returns a header's value, or an empty string if it is absent.
    pub fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }
}

impl Default for HttpProbe {
    fn default() -> Self {
        Self::new()
    }
}

impl HttpProbe {
    /// Creates a client.
    pub fn new() -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(TIMEOUT));
        Self {
            client: Client::builder(TokioExecutor::new()).build(tcp),
        }
    }

    /// Sends a GET request, optionally overriding the `Host` header. Any status code counts as
    /// success.
    ///
    /// # Errors
    /// Returns a description of the failure if no response arrives.
    pub async fn get(&self, url: &str, host: Option<&str>) -> Result<ProbeResponse, String> {
        let mut request = Request::get(url);
        if let Some(host) = host {
            request = request.header(HOST, host);
        }
        let request = request
            .body(Empty::new())
            .map_err(|error| error.to_string())?;
        self.send(request).await
    }

    /// Sends a request without a body.
    ///
    /// # Errors
    /// Returns a description of the failure if no response arrives.
    pub async fn send(&self, request: Request<Empty<Bytes>>) -> Result<ProbeResponse, String> {
        let url = request.uri().to_string();
        let exchange = async {
            let response = self.client.request(request).await.map_err(|error| {
                let cause = std::error::Error::source(&error).map(ToString::to_string);
                format!("{url}: {}", cause.unwrap_or_else(|| error.to_string()))
            })?;
            let (head, body) = response.into_parts();
            let body = body
                .collect()
                .await
                .map_err(|error| format!("{url}: {error}"))?
                .to_bytes();
            Ok(ProbeResponse {
                status: head.status,
                headers: head.headers,
                body: String::from_utf8_lossy(&body).trim().to_owned(),
            })
        };
        tokio::time::timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(|_| Err(format!("{url}: no response within {} s", TIMEOUT.as_secs())))
    }
}
