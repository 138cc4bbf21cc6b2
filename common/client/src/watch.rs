//! Watches resource changes (`GET /torii/watch`).

use http::Method;
use http_body_util::BodyExt as _;
use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::kind::Descriptor;

use super::ndjson::NdjsonReader;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Calls `on_change` for each change to `kinds` after revision `after`.
    ///
    /// Returns `Ok` when the watch has fallen too far behind. The caller must then list everything
    /// again.
    ///
    /// # Errors
    /// Fails if the control plane rejects the watch or becomes unreachable, or if `on_change`
    /// fails.
    pub async fn watch<E: From<ClientError>>(
        &self,
        kinds: &[&Descriptor],
        after: u64,
        mut on_change: impl FnMut(u64, WatchChange) -> Result<(), E>,
    ) -> Result<(), E> {
        let kinds: String = kinds
            .iter()
            .map(|kind| format!("&kind={}", kind.name))
            .collect();
        let mut after = after;
        loop {
            let request =
                HttpRequest::new(Method::GET, format!("/torii/watch?after={after}{kinds}"));
            let (address, response) = self.open_stream(&request).await?;
            let mut body = response.into_body();
            let mut lines = NdjsonReader::default();
            // The stream ends when a node stops. The next request resumes from `after`.
            while let Some(Ok(frame)) = body.frame().await {
                let Some(data) = frame.data_ref() else {
                    continue;
                };
                for line in lines.push(data) {
                    let event: WatchEvent = serde_json::from_slice(&line).map_err(|error| {
                        E::from(ClientError::InvalidResponse {
                            address: address.clone(),
                            reason: error.to_string(),
                        })
                    })?;
                    if event.resync {
                        return Ok(());
                    }
                    after = event.revision.0;
                    for change in event.changes {
                        on_change(after, change)?;
                    }
                }
            }
            tokio::time::sleep(super::rest::RETRY_DELAY).await;
        }
    }

    /// Returns the control plane's latest revision.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn revision(&self) -> Result<u64, ClientError> {
        let response = self
            .request(&HttpRequest::new(Method::GET, "/meshes?size=1"))
            .await?;
        let header = response.headers.get("x-torii-revision");
        header
            .and_then(|value| value.to_str().ok()?.parse().ok())
            .ok_or_else(|| ClientError::InvalidResponse {
                address: response.address.clone(),
                reason: "the response has no revision header".to_owned(),
            })
    }
}
