//! REST calls that show a proxy's configuration and how it handles a request.

use torii_api_types::explain::{ExplainRequest, Explanation, OutboundExplanation, OutboundQuery};
use torii_api_types::proxy_config::ProxyConfig;
use torii_resource::http_path::encode_segment;

use crate::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns the Envoy configuration generated for a proxy.
    ///
    /// # Errors
    /// Fails if the proxy is not connected or its zone is unreachable.
    pub async fn proxy_config(&self, mesh: &str, name: &str) -> Result<ProxyConfig, ClientError> {
        let path = format!(
            "/torii/proxies/{}/{}/config",
            encode_segment(mesh),
            encode_segment(name)
        );
        self.call(HttpRequest::get(path)).await
    }

    /// Explains how a gateway handles a request. On the global control plane, `zone` selects among
    /// zones that run the gateway.
    ///
    /// # Errors
    /// Fails if the gateway is ambiguous or its zone is unreachable.
    pub async fn explain(
        &self,
        query: &ExplainRequest,
        zone: Option<&str>,
    ) -> Result<Explanation, ClientError> {
        let path = match zone {
            Some(zone) => format!("/torii/explain?zone={}", encode_segment(zone)),
            None => "/torii/explain".to_owned(),
        };
        self.call(HttpRequest::idempotent_post(path).json(query)?)
            .await
    }

    /// Explains how a sidecar handles an outbound request from its application.
    ///
    /// # Errors
    /// Fails if the proxy does not exist or its zone is unreachable.
    pub async fn explain_outbound(
        &self,
        query: &OutboundQuery,
    ) -> Result<OutboundExplanation, ClientError> {
        let request = HttpRequest::idempotent_post("/torii/explain/client");
        self.call(request.json(query)?).await
    }
}
