//! A plain HTTP client for gateways, applications and `/ready`.

use std::time::Duration;

use http::header::HOST;
use http::{HeaderMap, Request, StatusCode};
use torii_client::{direct_client, root_cause};

const TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP client that reuses connections.
#[derive(Clone, Debug)]
pub struct HttpProbe {
    /// A failure to create the client is reported by each request.
    client: Result<reqwest::Client, String>,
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
        let builder = direct_client("").map_err(|error| error.to_string());
        let client = builder.and_then(|builder| {
            let client = builder.timeout(TIMEOUT).build();
            client.map_err(|error| root_cause(&error))
        });
        Self { client }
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
        let request = request.body(()).map_err(|error| error.to_string())?;
        self.send(request).await
    }

    /// Sends a request without a body. The path is normalized, so `/a/../b` is sent as `/b`.
    ///
    /// # Errors
    /// Returns a description of the failure if no response arrives.
    pub async fn send(&self, request: Request<()>) -> Result<ProbeResponse, String> {
        let url = request.uri().to_string();
        let client = self.client.as_ref().map_err(String::clone)?;
        let (head, ()) = request.into_parts();
        let exchange = async {
            let request = client.request(head.method, &url).headers(head.headers);
            let response = request.send().await?;
            Ok::<_, reqwest::Error>(ProbeResponse {
                status: response.status(),
                headers: response.headers().clone(),
                body: response.text().await?.trim().to_owned(),
            })
        };
        let response = exchange.await;
        response.map_err(|error| format!("{url}: {}", root_cause(&error)))
    }
}
