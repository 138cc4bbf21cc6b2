//! Fetches the DNS table that the zone delivers through Envoy (names §2).
//!
//! Envoy serves the table as a direct response on a Unix socket listener. It sends no change
//! notifications, so the agent polls with `If-None-Match`, which is cheap: every second, and when
//! a query asks for a mesh hostname that is not in the table. Polls never reach the zone.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http::header::{ETAG, HeaderValue, IF_NONE_MATCH};
use http::{Method, StatusCode};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use torii_dns::{DnsRefreshRequest, DnsTable};

use super::unix_http::send_request;

/// Poll interval until the first table arrives, which applications are waiting for.
const INITIAL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Regular poll interval, the same as in `kuma-dp`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between polls, however many queries miss the table.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of queries that wait for the next poll.
pub(super) const MAX_WAITING_QUERIES: usize = 256;

/// Keeps `tables` in sync with Envoy until all receivers are dropped. The last table is kept if
/// Envoy exits or stops serving one.
///
/// One poll serves all the `requests` that arrived before it started. `before_first_table` runs
/// after the first table is fetched and before it is published.
pub(super) async fn watch_dns_table(
    socket: PathBuf,
    tables: watch::Sender<Option<Arc<DnsTable>>>,
    mut requests: mpsc::Receiver<DnsRefreshRequest>,
    before_first_table: impl Future<Output = ()>,
) {
    let mut before_first_table = Some(before_first_table);
    let mut etag = None;
    let mut waiting = Vec::new();
    while !tables.is_closed() {
        match fetch_table(&socket, etag.as_ref()).await {
            Ok(Some((table, new_etag))) => {
                if let Some(ready) = before_first_table.take() {
                    ready.await;
                }
                tracing::info!(records = table.len(), "DNS proxy ready");
                tables.send_replace(Some(Arc::new(table)));
                etag = new_etag;
            }
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "failed to fetch the DNS table from Envoy"),
        }
        waiting.clear();
        let next_poll = sleep(match before_first_table {
            Some(_) => INITIAL_POLL_INTERVAL,
            None => POLL_INTERVAL,
        });
        sleep(MIN_POLL_INTERVAL).await;
        tokio::select! {
            () = next_poll => {}
            1.. = requests.recv_many(&mut waiting, MAX_WAITING_QUERIES) => {}
        }
    }
}

/// Fetches the table and its `ETag`. Returns `None` if it still matches `etag`.
async fn fetch_table(
    socket: &Path,
    etag: Option<&HeaderValue>,
) -> io::Result<Option<(DnsTable, Option<HeaderValue>)>> {
    let headers = etag.map(|etag| (IF_NONE_MATCH, etag.clone()));
    let response = send_request(socket, Method::GET, "/dns", headers.into_iter().collect()).await?;
    match response.status() {
        StatusCode::OK => {
            let table = DnsTable::parse(response.body()).map_err(io::Error::other)?;
            Ok(Some((table, response.headers().get(ETAG).cloned())))
        }
        StatusCode::NOT_MODIFIED => Ok(None),
        status => Err(io::Error::other(status.to_string())),
    }
}

#[cfg(test)]
mod tests;
