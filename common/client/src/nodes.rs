//! The nodes of a control plane: which one to try first, and whether one is hung.
//!
//! A timeout cannot tell a hung node from a slow request. Instead, while a request is pending, the
//! client checks the node's health on another connection. The node is hung if it does not answer a
//! check that another node answers. A slow network or a busy client delays all nodes alike, so it
//! does not interrupt a request.

use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::select_all;
use tokio::time::sleep;

use crate::context::ControlPlaneTarget;

use super::{ClientError, ConnectVia, HttpTransport, TransportError};

/// Time between health checks while a request is pending.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node has to answer a health check before the other nodes are checked.
pub(super) const CHECK_GRACE: Duration = Duration::from_millis(750);

/// The nodes of one control plane, identified by their index in the list of addresses.
#[derive(Debug)]
pub(super) struct NodeSet {
    /// Never empty.
    pub(super) transports: Vec<HttpTransport>,
    /// The node that answered last.
    preferred: AtomicUsize,
    /// Identifies the control plane by its addresses and CA.
    cache_key: String,
    /// File with the address of the preferred node, for later processes.
    cache_file: OnceLock<PathBuf>,
}

impl NodeSet {
    pub(super) fn new(target: &ControlPlaneTarget, via: &ConnectVia) -> Result<Self, ClientError> {
        if target.addresses.is_empty() {
            return Err(ClientError::Request("no address is configured".to_owned()));
        }
        let transports: Vec<_> = target
            .addresses
            .iter()
            .map(|url| HttpTransport::new(url, &target.ca, via))
            .collect::<Result<_, _>>()?;
        let mut key = blake3::Hasher::new();
        key.update(target.ca.as_bytes());
        for transport in &transports {
            key.update(transport.address().as_bytes());
        }
        Ok(Self {
            transports,
            preferred: AtomicUsize::new(0),
            cache_key: key.finalize().to_hex()[..32].to_owned(),
            cache_file: OnceLock::new(),
        })
    }

    /// Loads the preferred node from a file in `dir`, and saves it there when it changes. The file
    /// can only select one of the configured addresses, so any content is harmless.
    pub(super) fn cache_in(&self, dir: &Path) {
        let file = self.cache_file.get_or_init(|| dir.join(&self.cache_key));
        let cached = fs::read_to_string(file).unwrap_or_default();
        let mut transports = self.transports.iter();
        if let Some(node) = transports.position(|transport| transport.address() == cached) {
            self.preferred.store(node, Ordering::Relaxed);
        }
    }

    /// Makes `node` the first one to try.
    pub(super) fn prefer(&self, node: usize) {
        if self.preferred.swap(node, Ordering::Relaxed) != node
            && let Some(file) = self.cache_file.get()
            && let Some(dir) = file.parent()
            && let Err(error) = fs::create_dir_all(dir)
                .and_then(|()| fs::write(file, self.transports[node].address()))
        {
            tracing::debug!(%error, file = %file.display(), "failed to cache the node address");
        }
    }

    /// Returns the preferred node, or else the first node after it, that is not in `tried`.
    pub(super) fn next_untried(&self, tried: &[usize]) -> Option<usize> {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut nodes = (first..self.transports.len()).chain(0..first);
        nodes.find(|node| !tried.contains(node))
    }

    /// Completes when `node` is hung, and prefers a node that is not. Never completes if there is
    /// no such node, because waiting is then the best option.
    pub(super) async fn wait_until_hung(&self, node: usize, grace: Duration) -> String {
        if self.transports.len() == 1 {
            return pending().await;
        }
        loop {
            sleep(CHECK_INTERVAL).await;
            // A failed check is not a hang. For example, a node that is shutting down refuses new
            // connections but finishes its requests.
            if let Err(reason) = self.race_health_checks(node, grace).await {
                return reason;
            }
        }
    }

    /// Checks that `node` responds now, if there is another node to choose instead.
    pub(super) async fn check_before_sending(
        &self,
        node: usize,
        grace: Duration,
    ) -> Result<(), TransportError> {
        if self.transports.len() == 1 {
            return Ok(());
        }
        let checked = self
            .race_health_checks(node, grace)
            .await
            .and_then(|checked| checked.map_err(|error| error.to_string()));
        checked.map_err(TransportError::NotSent)
    }

    /// Returns the result of checking `node`. Fails if another node answers first, although its
    /// check starts `grace` later.
    async fn race_health_checks(
        &self,
        node: usize,
        grace: Duration,
    ) -> Result<Result<(), TransportError>, String> {
        let others = (0..self.transports.len()).filter(|other| *other != node);
        let others = others.map(|other| {
            Box::pin(async move {
                sleep(grace).await;
                while self.transports[other].check_health().await.is_err() {
                    sleep(CHECK_INTERVAL).await;
                }
                other
            })
        });
        tokio::select! {
            biased;
            checked = Box::pin(self.transports[node].check_health()) => Ok(checked),
            (other, ..) = select_all(others) => {
                self.prefer(other);
                Err("the node is not responding".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests;
