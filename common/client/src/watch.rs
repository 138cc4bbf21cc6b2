//! Changes as they come (`GET /torii/watch`).

use http::Method;
use http_body_util::BodyExt as _;
use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::kind::Descriptor;

use super::ndjson::NdjsonReader;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Follows the changes of these kinds after a revision, until `seen` fails or too much has happened to tell all of
    /// it: then returns, and everything has to be read again.
    ///
    /// # Errors
    /// When the control plane refuses or cannot be reached any more, and what `seen` says.
    pub async fn watch<E: From<ClientError>>(
        &self,
        kinds: &[&Descriptor],
        after: u64,
        mut seen: impl FnMut(u64, WatchChange) -> Result<(), E>,
    ) -> Result<(), E> {
        let kinds: String = kinds
            .iter()
            .map(|kind| format!("&kind={}", kind.name))
            .collect();
        let mut after = after;
        loop {
            let call = HttpRequest::new(Method::GET, format!("/torii/watch?after={after}{kinds}"));
            let (address, response) = self.open(&call).await?;
            let mut body = response.into_body();
            let mut lines = NdjsonReader::default();
            // A node that stops ends the stream: the next one goes on from there.
            while let Some(Ok(frame)) = body.frame().await {
                let Some(data) = frame.data_ref() else {
                    continue;
                };
                for line in lines.push(data) {
                    let line: WatchEvent = serde_json::from_slice(&line).map_err(|error| {
                        E::from(ClientError::Strange {
                            address: address.clone(),
                            reason: error.to_string(),
                        })
                    })?;
                    if line.resync {
                        return Ok(());
                    }
                    after = line.revision.0;
                    for change in line.changes {
                        seen(after, change)?;
                    }
                }
            }
            tokio::time::sleep(super::rest::PAUSE).await;
        }
    }

    /// The newest revision that the control plane has.
    ///
    /// # Errors
    /// When it cannot be asked.
    pub async fn revision(&self) -> Result<u64, ClientError> {
        let answer = self
            .call(&HttpRequest::new(Method::GET, "/meshes?size=1"))
            .await?;
        let header = answer.headers.get("x-torii-revision");
        header
            .and_then(|value| value.to_str().ok()?.parse().ok())
            .ok_or_else(|| ClientError::Strange {
                address: answer.address.clone(),
                reason: "it does not say its revision".to_owned(),
            })
    }
}
