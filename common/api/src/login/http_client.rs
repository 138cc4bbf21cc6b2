//! Connects the OpenID Connect library to the HTTP client for issuers.

use futures::future::BoxFuture;
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use torii_issuers::{HttpClient, HttpError};

use super::config::ProviderConfig;

/// Trusts the provider's `caFile`, or else the system's CAs.
#[derive(Debug)]
pub(super) struct ProviderClient(pub(super) HttpClient);

impl ProviderClient {
    pub(super) fn new(config: &ProviderConfig) -> Result<Self, String> {
        let path = config.ca_file.as_deref();
        let failure = |cause: String| match path {
            Some(path) => format!("caFile: {}: {cause}", path.display()),
            None => format!("caFile: {cause}"),
        };
        let ca_pem = path
            .map(std::fs::read)
            .transpose()
            .map_err(|error| failure(error.to_string()))?;
        let client = HttpClient::new(config.issuer.url(), ca_pem.as_deref(), None);
        client.map(Self).map_err(failure)
    }
}

impl<'c> AsyncHttpClient<'c> for ProviderClient {
    type Error = HttpError;
    type Future = BoxFuture<'c, Result<HttpResponse, HttpError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(self.0.send(request))
    }
}
