//! Fetches the DNS table that the zone delivers through Envoy (names §2).
//!
//! Envoy serves the table as a direct response on a Unix socket listener. It sends no change
//! notifications, so the agent polls with `If-None-Match`, which is cheap. Because xDS passes
//! through the agent, it can also poll as soon as a change is likely.

mod change_hint;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http::header::{ETAG, HeaderValue, IF_NONE_MATCH};
use http::{Method, StatusCode};
use tokio::sync::watch;
use torii_dns::DnsTable;

use super::unix_http::send_request;

pub(crate) use change_hint::DnsTableHint;
use change_hint::PendingDnsTables;

/// Poll interval until the first table arrives, which applications are waiting for.
const INITIAL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Regular poll interval, the same as in `kuma-dp`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps `tables` in sync with Envoy until all receivers are dropped. The last table is kept if
/// Envoy exits or stops serving one.
pub(super) async fn watch_dns_table(
    socket: PathBuf,
    tables: watch::Sender<Option<Arc<DnsTable>>>,
    hint: Arc<DnsTableHint>,
) {
    let mut etag = None;
    let mut pending = PendingDnsTables::new(&hint);
    while !tables.is_closed() {
        match fetch_table(&socket, etag.as_ref()).await {
            Ok(Some((table, new_etag))) => {
                tracing::info!(records = table.len(), "DNS proxy ready");
                tables.send_replace(Some(Arc::new(table)));
                etag = new_etag;
                pending.record_fetched();
            }
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "failed to fetch the DNS table from Envoy"),
        }
        let interval = if tables.borrow().is_none() {
            INITIAL_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        };
        pending.wait(interval).await;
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
