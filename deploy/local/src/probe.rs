//! Plain HTTP requests: to gateways, applications and `/ready`.

use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A client with kept-alive connections.
#[derive(Clone, Debug)]
pub struct HttpProbe {
    client: Client<HttpConnector, Empty<Bytes>>,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResponse {
    /// Status.
    pub status: StatusCode,
    /// Headers.
    pub headers: HeaderMap,
    /// Body as text, without the space around it.
    pub body: String,
}

impl ProbeResponse {
    /// A header's value, empty when it is not there.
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
    /// A client without connections.
    pub fn new() -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(TIMEOUT));
        Self {
            client: Client::builder(TokioExecutor::new()).build(tcp),
        }
    }

    /// GET of a URL, with another `Host` when one is given. An answer of any status is an answer.
    ///
    /// # Errors
    /// What went wrong, in words.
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

    /// Any request without a body.
    ///
    /// # Errors
    /// What went wrong, in words.
    pub async fn send(&self, request: Request<Empty<Bytes>>) -> Result<ProbeResponse, String> {
        let url = request.uri().to_string();
        let answer = async {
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
        tokio::time::timeout(TIMEOUT, answer)
            .await
            .unwrap_or_else(|_| Err(format!("{url}: no answer within {} s", TIMEOUT.as_secs())))
    }
}
