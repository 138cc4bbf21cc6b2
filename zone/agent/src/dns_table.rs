//! The names of the mesh, as the zone hands them to this machine's Envoy (names §2).
//!
//! They are a page of a listener on a socket file. Envoy tells nobody that a page has changed, so it is asked, with the
//! tag of what is known: an answer without a body costs next to nothing. The two speak through this process, which so learns
//! when to ask.

mod change_hint;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ETAG, HeaderValue, IF_NONE_MATCH};
use http::{Request, StatusCode};
use http_body_util::Empty;
use tokio::sync::watch;
use torii_dns::DnsTable;

use super::unix_http::ask;

pub(crate) use change_hint::DnsTableHint;
use change_hint::PendingDnsTables;

/// While there are none: applications wait for them.
const SOON: Duration = Duration::from_millis(100);
/// Pause between two questions; that of Kuma's program.
const EVERY: Duration = Duration::from_secs(1);

/// Keeps `names` as Envoy has them, for as long as somebody wants to know. Without an Envoy, or when it has no such page
/// any more, what is known stays.
pub(super) async fn follow(
    socket: PathBuf,
    names: watch::Sender<Option<Arc<DnsTable>>>,
    news: Arc<DnsTableHint>,
) {
    let mut tag = None;
    let mut expected = PendingDnsTables::new(&news);
    while !names.is_closed() {
        match look(&socket, tag.as_ref()).await {
            Ok(Some((table, new))) => {
                tracing::info!(names = table.len(), "names of the mesh are answered");
                names.send_replace(Some(Arc::new(table)));
                tag = new;
                expected.seen();
            }
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "Envoy tells no names"),
        }
        let pause = if names.borrow().is_none() {
            SOON
        } else {
            EVERY
        };
        expected.wait(pause).await;
    }
}

/// `None`: they are those with this tag.
async fn look(
    socket: &Path,
    tag: Option<&HeaderValue>,
) -> io::Result<Option<(DnsTable, Option<HeaderValue>)>> {
    let mut request = Request::new(Empty::<Bytes>::new());
    *request.uri_mut() = http::Uri::from_static("/dns");
    if let Some(tag) = tag {
        request.headers_mut().insert(IF_NONE_MATCH, tag.clone());
    }
    let answer = ask(socket, request).await?;
    match answer.status() {
        StatusCode::OK => {
            let names = DnsTable::parse(answer.body()).map_err(io::Error::other)?;
            Ok(Some((names, answer.headers().get(ETAG).cloned())))
        }
        StatusCode::NOT_MODIFIED => Ok(None),
        status => Err(io::Error::other(status.to_string())),
    }
}

#[cfg(test)]
mod tests;
