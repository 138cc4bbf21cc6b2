//! REST calls between the leader of a zone and its standby.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tokio::time::Instant;
use torii_api_types::maintenance::ZoneLeader;
use torii_api_types::watch::WatchEvent;
use torii_resource::http_path::encode_segment;

use super::{ClientError, HttpRequest, RestClient};

/// Interval between snapshots, as a multiple of the time that the last one took, and its bounds.
/// This limits the load on the leader.
const INTERVAL_FACTOR: u32 = 20;
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

impl RestClient {
    /// Passes a snapshot from which a standby can take over the zone to `save`, now and after each
    /// change. The leader learns of each one that `save` has stored.
    ///
    /// # Errors
    /// Returns a message when a request or `save` fails.
    pub async fn replicate_standby<F: Future<Output = Result<(), String>>>(
        &self,
        mut save: impl FnMut(Bytes) -> F,
    ) -> Result<Infallible, String> {
        let summary = |error: ClientError| error.summary();
        loop {
            let started = Instant::now();
            let request = HttpRequest::get("/torii/standby").without_size_limit();
            let response = self.request(&request).await.map_err(summary)?;
            let revision = response.revision().map_err(summary)?;
            let interval = (started.elapsed() * INTERVAL_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL);
            save(response.http.body).await?;
            // Writes on the leader may be waiting for this. It may have restarted meanwhile, and then
            // rejects a revision that it does not have.
            let ack = HttpRequest::new(Method::PUT, format!("/torii/standby?revision={revision}"));
            if let Err(error) = self.request(&ack).await
                && error.status().is_none()
            {
                return Err(error.summary());
            }
            // This includes changes that the API does not show, such as VIP allocations.
            let is_newer = |event: &WatchEvent| event.revision.0 > revision;
            self.next_event(&[], revision, is_newer)
                .await
                .map_err(summary)?;
            tokio::time::sleep_until(started + interval).await;
        }
    }

    /// Fetches the zone's own Secrets and the other state that the snapshot leaves out.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn standby_local_state(&self) -> Result<Bytes, ClientError> {
        let request = HttpRequest::get("/torii/standby/local-state").without_size_limit();
        Ok(self.request(&request).await?.http.body)
    }

    /// Describes the process that runs the zone. `is_following` tells it that the caller is a working
    /// standby.
    ///
    /// # Errors
    /// Fails if the request fails. A standby does not listen.
    pub async fn zone_leader(&self, is_following: bool) -> Result<ZoneLeader, ClientError> {
        self.call(HttpRequest::get(format!(
            "/torii/standby/leader?following={is_following}"
        )))
        .await
    }

    /// Asks the zone control plane to exit because `successor` has taken over. Returns its final
    /// snapshot.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn step_down(&self, successor: &str) -> Result<Bytes, ClientError> {
        let path = format!("/torii/standby?successor={}", encode_segment(successor));
        let request = HttpRequest::post(path).without_size_limit();
        Ok(self.request(&request).await?.http.body)
    }
}
