//! The HTTP client for a provider, with limits on time and size.

use std::error::Error;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::ACCEPT;
use http_body_util::{BodyExt as _, Limited};
use openidconnect::url::Url;
use openidconnect::{AccessToken, AsyncHttpClient, HttpRequest, HttpResponse};
use reqwest::{Certificate, Client, Request, redirect};
use serde::de::DeserializeOwned;
use torii_auth::tls::{certificates_from_pem, install_provider};
use torii_runtime::settings::is_loopback;

use super::config::{ProviderConfig, is_secure};

/// Timeout of a whole request. A login makes up to four within the timeout of the REST API.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A failed request, with its URL.
#[derive(Debug, thiserror::Error)]
#[error("{url}: {cause}")]
pub(super) struct HttpError {
    url: String,
    cause: String,
}

impl HttpError {
    fn new(url: &impl ToString, cause: &(dyn Error + 'static)) -> Self {
        let causes = std::iter::successors(Some(cause), |error| (*error).source());
        Self::with_message(url, causes.last().unwrap_or(cause).to_string())
    }

    fn with_message(url: &impl ToString, cause: String) -> Self {
        let url = url.to_string();
        Self { url, cause }
    }
}

/// Trusts the provider's `caFile`, or else the system's CAs, and honors `HTTPS_PROXY`.
#[derive(Debug)]
pub(super) struct HttpClient(Client);

impl HttpClient {
    pub(super) fn new(config: &ProviderConfig) -> Result<Self, String> {
        install_provider();
        let mut builder = Client::builder()
            .user_agent(concat!("torii/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT);
        let issuer = config.issuer.url();
        if issuer.host_str().is_some_and(is_loopback) {
            builder = builder.no_proxy();
        }
        if let Some(path) = &config.ca_file {
            let read = || -> Result<Vec<Certificate>, Box<dyn Error>> {
                let cas = certificates_from_pem(&std::fs::read(path)?)?;
                let cas = cas.iter().map(|ca| Certificate::from_der(ca));
                Ok(cas.collect::<Result<_, _>>()?)
            };
            let cas = read().map_err(|error| format!("caFile: {}: {error}", path.display()))?;
            builder = builder.tls_certs_only(cas);
        } else if issuer.scheme() == "http" {
            // The host may have no CAs.
            builder = builder.tls_certs_only([]);
        }
        let client = builder.build().map_err(|error| {
            let cause = HttpError::new(issuer, &error).cause;
            format!("caFile: failed to load the CA certificates: {cause}")
        });
        client.map(Self)
    }

    /// Fetches a JSON document.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        url: &Url,
        token: Option<&AccessToken>,
    ) -> Result<T, HttpError> {
        let mut request = self
            .0
            .get(url.clone())
            .header(ACCEPT, "application/json, */*");
        if let Some(token) = token {
            request = request.bearer_auth(token.secret());
        }
        let request = request
            .build()
            .map_err(|error| HttpError::new(url, &error))?;
        let response = self.send(request).await?;
        if !response.status().is_success() {
            return Err(HttpError::with_message(url, response.status().to_string()));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| HttpError::with_message(url, format!("invalid response: {error}")))
    }

    async fn send(&self, request: Request) -> Result<HttpResponse, HttpError> {
        let url = request.url().clone();
        if !is_secure(&url) {
            return Err(HttpError::with_message(
                &url,
                "not an https:// URL".to_owned(),
            ));
        }
        let response = self.0.execute(request).await;
        let response = response.map_err(|error| HttpError::new(&url, &error))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body = body.map_err(|error| HttpError::new(&url, &*error))?;
        Ok(HttpResponse::from_parts(head, body.to_bytes().to_vec()))
    }
}

impl<'c> AsyncHttpClient<'c> for HttpClient {
    type Error = HttpError;
    type Future = BoxFuture<'c, Result<HttpResponse, HttpError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        let uri = request.uri().clone();
        let request = Request::try_from(request).map_err(|error| HttpError::new(&uri, &error));
        Box::pin(async move { self.send(request?).await })
    }
}
