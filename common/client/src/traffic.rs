//! REST calls for traffic counters.

use torii_api_types::traffic::{FailureList, FailureQuery, TrafficQuery, TrafficReport};

use super::json_lines::JsonLines;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns the recent traffic of gateways.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn traffic(&self, query: &TrafficQuery) -> Result<TrafficReport, ClientError> {
        let request = HttpRequest::get(with_query("/torii/traffic", query));
        self.call(request).await
    }

    /// Returns recent failed requests.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn failures(&self, query: &FailureQuery) -> Result<FailureList, ClientError> {
        let request = HttpRequest::get(with_query("/torii/traffic/failures", query));
        self.call(request).await
    }

    /// Calls `on_report` with the recent traffic, and again whenever it changes. Returns only with
    /// an error.
    ///
    /// # Errors
    /// Fails if the control plane rejects the watch or becomes unreachable, or if `on_report` fails.
    pub async fn watch_traffic<E: From<ClientError>>(
        &self,
        query: &TrafficQuery,
        mut on_report: impl FnMut(TrafficReport) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            let path = with_query("/torii/traffic/watch", query);
            let mut reports = JsonLines::open(self, path).await?;
            while let Some(report) = reports.next().await? {
                on_report(report)?;
            }
            // The node stopped or hung.
            tokio::time::sleep(super::rest::RETRY_DELAY).await;
        }
    }
}

pub(crate) fn with_query(path: &str, query: &impl serde::Serialize) -> String {
    // A struct of scalars always has this form.
    let query = serde_urlencoded::to_string(query).unwrap_or_default();
    format!("{path}?{query}")
}
