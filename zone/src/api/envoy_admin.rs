//! Serves the live statistics, clusters and config dump of a connected proxy's Envoy.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde_json::Value;

use torii_api::Problem;
use torii_index::ProxyId;
use torii_resource::redact::mask_envoy_message;
use torii_runtime::blocking_pool;
use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::{AdminPage, AdminRequest};

use crate::api::proxy_query::ProxyQueryHandler;

const TITLE: &str = "Could not query the Envoy of a proxy";

impl ProxyQueryHandler {
    /// Returns a page of a proxy's Envoy admin API, with private keys masked, or `None` if no agent
    /// offers the API.
    ///
    /// # Errors
    /// Returns 502 if Envoy does not return the page.
    pub(super) async fn live_response(
        &self,
        proxy: &ProxyId,
        request: AdminRequest,
    ) -> Result<Option<Response>, Problem> {
        let is_dump = request.page() == AdminPage::ConfigDump;
        let is_json = request.json;
        let failed = |reason: &str| {
            let detail = format!("failed to query {proxy}: {}", untrusted_message(reason));
            Problem::new(StatusCode::BAD_GATEWAY, TITLE, detail)
        };
        let Some(page) = self.admin_streams.fetch(proxy, request).await else {
            return Ok(None);
        };
        let mut page = page.map_err(|reason| failed(&reason))?;
        if is_dump {
            let masked = blocking_pool::run(page.len(), move || mask_config_dump(&page)).await?;
            page = masked.map_err(|_| failed("its config dump is not JSON"))?;
        }
        let content_type = if is_dump || is_json {
            "application/json"
        } else {
            "text/plain; charset=utf-8"
        };
        Ok(Some(([(CONTENT_TYPE, content_type)], page).into_response()))
    }

    /// Returns the error for a proxy whose admin API is not available.
    pub(super) fn no_admin_stream(&self, proxy: &ProxyId) -> Problem {
        if self.snapshots.is_connected(proxy) {
            return Problem::not_allowed(format!(
                "{proxy} does not offer its Envoy admin API, because it is not run by a current `torii dp run` or has only just connected. With kuma-dp, request /stats from the admin port on the proxy's host"
            ));
        }
        let detail = format!(
            "{} is not connected to zone {}. Run `torii status` to see why",
            proxy.key(),
            self.zone
        );
        Problem::new(StatusCode::NOT_FOUND, TITLE, detail)
    }
}

/// Masks the private keys in a config dump. Envoy redacts the fields that are meant for keys, but a
/// ProxyTemplate can put one anywhere.
fn mask_config_dump(dump: &[u8]) -> Result<Vec<u8>, serde_json::Error> {
    let mut dump: Value = serde_json::from_slice(dump)?;
    mask_envoy_message("envoy.admin.v3.ConfigDump", &mut dump);
    serde_json::to_vec(&dump)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_in_field_that_envoy_does_not_redact_is_masked() {
        let key = String::from_utf8_lossy(torii_testing::RSA_KEY);
        let route = serde_json::json!({"direct_response": {"body": {"inline_string": key}}});
        let dump = serde_json::json!({"configs": [{"name": "edge", "routes": [route]}]});
        let masked = mask_config_dump(dump.to_string().as_bytes()).unwrap();
        let masked = String::from_utf8(masked).unwrap();
        assert!(
            masked.contains("edge") && !masked.contains("PRIVATE KEY"),
            "{masked}"
        );
    }
}
