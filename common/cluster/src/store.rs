//! Opens and closes the node's store.
//!
//! Unusable data is quarantined. The node then starts empty with a new ID, and the leader adds it
//! again (`members::self_register`).

use std::path::{Path, PathBuf};

use futures::FutureExt as _;

use torii_resource::duration::DurationArg;
use torii_store::{
    Error, InvalidRaftTimeouts, Member, OpenError, RaftTimeouts, Store, StoreConfig,
    disk::quarantine,
};

use crate::dial::Dialer;
use crate::node_dir::NodeDir;
use crate::peers;

/// Returns whether the node's store has a Raft log.
pub fn has_data(store_dir: &Path) -> bool {
    store_dir.join("log").exists()
}

/// Opens a node's store, which reaches its peers through `dialer`.
///
/// # Errors
/// See [`Store::open`]. Corrupt data is an error only if there is no peer to recover from.
pub async fn open(config: StoreConfig, dialer: &Dialer) -> Result<Store, OpenError> {
    let has_data = has_data(&config.data_dir);
    let data = config.data_dir.clone();
    let transport = dialer.transport();
    // A member always has a store directory, even if it is empty.
    let dir_exists = data.exists();
    if dir_exists || !config.join {
        match Store::open(config.clone(), Some(transport.clone())).await {
            Err(error) if is_unrecoverable(&error) => {
                tracing::error!(%error, "store data is corrupt");
            }
            Ok(store) if has_data && config.join && store.members().borrow().nodes.is_empty() => {
                store.shutdown().await;
                tracing::error!(dir = %data.display(), "store is empty");
            }
            opened => return opened,
        }
    } else {
        tracing::error!(dir = %data.display(), "store directory is missing");
    }
    quarantine::quarantine_data(&config)?;
    Store::open(config, Some(transport)).await
}

/// Stops the store. If its data turned out to be older than what the node acknowledged to its
/// peers, quarantines the data so that the next start is empty.
pub async fn close(store: &Store, config: &StoreConfig) {
    let stopped = store.stopped().now_or_never().flatten();
    store.shutdown().await;
    if let Some(Error::Outdated(_)) = stopped
        && let Err(error) = quarantine::quarantine_data(config)
    {
        tracing::error!(%error, "failed to quarantine store data");
    }
}

/// Returns whether the node must discard its data and replicate it again.
fn is_unrecoverable(error: &OpenError) -> bool {
    matches!(error, OpenError::Corrupt { .. })
}

/// Returns the store configuration of the node that `node_dir` describes.
pub fn config(node_dir: &NodeDir, store_dir: PathBuf, timeouts: RaftTimeouts) -> StoreConfig {
    let cluster = &node_dir.cluster;
    let address = node_dir
        .local_member()
        .map(|local| cluster.kind.peer_address(local.address));
    let local = Member {
        id: peers::raft_id(node_dir),
        name: cluster.name.clone(),
        address: address.unwrap_or_default(),
    };
    // A node that has been a member never bootstraps again, unless it is the only member.
    let join = cluster.number.is_some() && cluster.members.len() > 1;
    let members = match &*cluster.members {
        _ if join => Vec::new(),
        [_] => vec![local.clone()],
        _ => peers::members(node_dir),
    };
    let keys = node_dir.store_keys.clone();
    let mut store = StoreConfig::replicated(&local, members, store_dir, keys);
    store.join = join;
    store.is_user_kind = torii_resource::registry::is_user_kind;
    store.history_share = torii_resource::tenancy::history_share;
    store.timeouts = timeouts;
    // A request must be able to outlast an election.
    store.request_timeout = store.request_timeout.max(store.timeouts.election() * 3);
    store
}

/// Applies the defaults to `--heartbeat-interval` and `--election-timeout`.
///
/// # Errors
/// See [`InvalidRaftTimeouts`].
pub fn timeouts(
    heartbeat: Option<DurationArg>,
    election: Option<DurationArg>,
) -> Result<RaftTimeouts, InvalidRaftTimeouts> {
    let defaults = RaftTimeouts::default();
    RaftTimeouts::new(
        heartbeat.map_or_else(|| defaults.heartbeat(), |interval| interval.0),
        election.map_or_else(|| defaults.election(), |timeout| timeout.0),
    )
}
