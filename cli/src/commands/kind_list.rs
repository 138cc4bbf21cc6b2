//! Selects the kinds that `torii api-resources` and completion list.

use std::time::Duration;

use futures::future::join_all;
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};
use torii_resource::{Access, Descriptor, registry};

use super::{connect, kind_arg};
use crate::error::Failure;
use crate::output::Terminal;

/// Time for which a list waits for the control plane.
pub(super) const LIST_TIMEOUT: Duration = Duration::from_secs(3);

const CONCURRENT_REQUESTS: usize = 8;

/// Returns the kinds that are always listed and those named in `used`, or else `all` kinds.
pub(super) fn listed(all: bool, used: &[&str]) -> Vec<&'static Descriptor> {
    kind_arg::readable()
        .filter(|kind| {
            all || used.contains(&kind.name)
                || registry::by_name(kind.name).is_some_and(|entry| entry.is_always_listed)
        })
        .collect()
}

/// Returns the names of the kinds that are listed only because the control plane stores them.
///
/// # Errors
/// Fails if there is no control plane, or it does not respond within [`LIST_TIMEOUT`].
pub(super) async fn in_use(
    flags: &ConnectionFlags,
    terminal: Terminal,
) -> Result<Vec<&'static str>, Failure> {
    let client = connect(flags, terminal)?;
    tokio::time::timeout(LIST_TIMEOUT, Box::pin(query(&client)))
        .await
        .map_err(|_| Failure::Other("the control plane did not respond in time".to_owned()))?
}

async fn query(client: &RestClient) -> Result<Vec<&'static str>, Failure> {
    // A list of secrets would fetch one, and cause an audit event.
    let candidates: Vec<_> = registry::KINDS
        .iter()
        .filter(|kind| !kind.is_always_listed && kind.descriptor.access == Access::Open)
        .collect();
    let mut used = Vec::new();
    for kinds in candidates.chunks(CONCURRENT_REQUESTS) {
        let pages = join_all(kinds.iter().map(|kind| client.list_first(&kind.descriptor))).await;
        for (kind, page) in kinds.iter().zip(pages) {
            match page {
                Ok(page) if kind.is_in_use(page.total, page.items.first()) => {
                    used.push(kind.descriptor.name)
                }
                Ok(_) => {}
                // The user cannot read the kind, or the control plane does not have it.
                Err(ClientError::Rejected(problem)) if matches!(problem.status, 403 | 404) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(used)
}
