//! Watches resource changes (`GET /torii/watch`).

use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::kind::Descriptor;

use super::json_lines::JsonLines;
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
        mut after: u64,
        mut on_change: impl FnMut(u64, WatchChange) -> Result<(), E>,
    ) -> Result<(), E> {
        let kinds: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
        loop {
            let mut events = JsonLines::open(self, watch_path(&kinds, after)).await?;
            while let Some(event) = events.next::<WatchEvent>().await? {
                if event.resync {
                    return Ok(());
                }
                after = event.revision.0;
                for change in event.changes {
                    on_change(after, change)?;
                }
            }
            // The node stopped or hung. The next request resumes from `after`.
            tokio::time::sleep(super::rest::RETRY_DELAY).await;
        }
    }

    /// Waits for the first event after revision `after` that matches `predicate` or asks for a
    /// resync. An empty `kinds` watches all kinds.
    ///
    /// # Errors
    /// Fails if the request fails or the stream ends first.
    pub async fn next_event(
        &self,
        kinds: &[&str],
        after: u64,
        predicate: impl Fn(&WatchEvent) -> bool,
    ) -> Result<WatchEvent, ClientError> {
        let mut events = JsonLines::open(self, watch_path(kinds, after)).await?;
        while let Some(event) = events.next::<WatchEvent>().await? {
            if event.resync || predicate(&event) {
                return Ok(event);
            }
        }
        let reason = format!("{}: the watch stream ended", events.address());
        Err(ClientError::Unreachable(vec![reason]))
    }

    /// Returns the control plane's latest revision.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn revision(&self) -> Result<u64, ClientError> {
        let request = HttpRequest::get("/meshes?size=1");
        self.request(&request).await?.revision()
    }
}

fn watch_path(kinds: &[&str], after: u64) -> String {
    let kinds: String = kinds.iter().map(|kind| format!("&kind={kind}")).collect();
    format!("/torii/watch?after={after}{kinds}")
}
