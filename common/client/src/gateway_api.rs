//! The status of Gateway API objects.

use http::Method;
use torii_api_types::gateway_api::{GatewayDeployment, StatusEvent, UnstoredEndpoints};

use super::json_lines::JsonLines;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Passes the status of all Gateway API objects to `on_event`, and then each change. Changes
    /// are combined while `on_event` is busy.
    ///
    /// Returns `Ok` when `on_event` yields `false` or the stream ends. A new call starts with
    /// everything again.
    ///
    /// # Errors
    /// Fails if the control plane rejects the request or is unreachable.
    pub async fn watch_gateway_api_status<F: Future<Output = bool>>(
        &self,
        on_event: impl FnMut(StatusEvent) -> F,
    ) -> Result<(), ClientError> {
        let events = JsonLines::open(self, "/torii/gateway-api/status".to_owned()).await?;
        events.forward(on_event).await
    }

    /// Tells a zone what its Kubernetes cluster runs for all Gateways of the global control plane.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn put_gateway_deployments(
        &self,
        deployments: &[GatewayDeployment],
    ) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, "/torii/gateway-api/deployments");
        self.request(&request.json(&deployments)?).await.map(drop)
    }

    /// Makes a zone serve endpoints that it has not stored.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn put_endpoints(&self, services: &[UnstoredEndpoints]) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, "/torii/gateway-api/endpoints");
        self.request(&request.json(&services)?).await.map(drop)
    }
}
