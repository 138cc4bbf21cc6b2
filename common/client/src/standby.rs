//! REST calls between the leader of a zone and its standby.

use bytes::Bytes;
use http::Method;
use torii_resource::http_path::encode_segment;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Fetches a snapshot from which a standby can take over the zone, and its revision.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn standby_snapshot(&self) -> Result<(Bytes, u64), ClientError> {
        let request = HttpRequest::get("/torii/standby").without_size_limit();
        let response = self.request(&request).await?;
        let revision = response.revision()?;
        Ok((response.http.body, revision))
    }

    /// Reports that a standby has stored the snapshot of `revision`.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn ack_standby_snapshot(&self, revision: u64) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, format!("/torii/standby?revision={revision}"));
        self.request(&request).await.map(drop)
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
