//! REST calls for the live data of a proxy's Envoy (control-plane-api §9.2).

use torii_api_types::inspect::policies::PolicyValue;
use torii_resource::Kind as _;
use torii_resource::http_path::encode_segment;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns a page of a proxy's Envoy admin API: `stats`, `clusters` or `xds`, with the given
    /// query parameters. For a zone ingress or egress, `mesh` is its kind.
    ///
    /// # Errors
    /// Fails if the proxy is not connected or its Envoy does not respond.
    pub async fn envoy_admin(
        &self,
        mesh: &str,
        name: &str,
        page: &str,
        parameters: &[(&str, &str)],
    ) -> Result<String, ClientError> {
        let collection = match mesh {
            kind if kind == ZoneIngress::DESCRIPTOR.name => "/zoneingresses".to_owned(),
            kind if kind == ZoneEgress::DESCRIPTOR.name => "/zoneegresses".to_owned(),
            mesh => format!("/meshes/{}/dataplanes", encode_segment(mesh)),
        };
        let query = parameters
            .iter()
            .map(|(key, value)| format!("{key}={}", encode_segment(value)))
            .collect::<Vec<_>>()
            .join("&");
        let path = format!("{collection}/{}/{page}?{query}", encode_segment(name));
        let response = self.request(&HttpRequest::get(path)).await?;
        Ok(String::from_utf8_lossy(&response.http.body).into_owned())
    }

    /// Returns the values that targetRef policies give a Dataplane.
    ///
    /// # Errors
    /// Fails if the Dataplane does not exist.
    pub async fn policy_values(
        &self,
        mesh: &str,
        name: &str,
    ) -> Result<Vec<PolicyValue>, ClientError> {
        let mesh = encode_segment(mesh);
        let name = encode_segment(name);
        let path = format!("/torii/proxies/{mesh}/{name}/policies");
        self.call(HttpRequest::get(path)).await
    }
}
