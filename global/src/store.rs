//! Opens the node's store. Data that cannot be used are set aside, and the node comes back with nothing, as another one
//! that the leader takes in again ([`belong`](crate::members::belong)).

use futures::FutureExt as _;

use torii_store::{Error, Member, OpenError, Store, StoreConfig, disk::quarantine};

use crate::config::GlobalConfig;
use crate::dial::Dialer;
use crate::node_dir::NodeDir;
use crate::peers::{self, peer_address};

/// Whether the node has data: a log that was begun has something in it.
pub(crate) fn begun(config: &GlobalConfig) -> bool {
    config.store().join("log").exists()
}

/// Opens the store of the node that starts from `folder`; `dialer` is its way to the others.
///
/// # Errors
/// As [`Store::open`]; damaged data are an error only where there is nobody to get them from again.
pub(crate) async fn open(
    config: &GlobalConfig,
    folder: &NodeDir,
    dialer: &Dialer,
) -> Result<Store, OpenError> {
    let begun = begun(config);
    let (config, data) = (store_config(config, folder), config.store());
    let transport = dialer.transport();
    // A member's folder is there, if only an empty one.
    let there = data.exists();
    if there || !config.join {
        match Store::open(config.clone(), Some(transport.clone())).await {
            Err(error) if is_beyond_use(&error) => {
                tracing::error!(%error, "the data of this node cannot be used");
            }
            Ok(store) if begun && config.join && store.members().borrow().nodes.is_empty() => {
                store.shutdown().await;
                tracing::error!(folder = %data.display(), "the store of this node is empty");
            }
            opened => return opened,
        }
    } else {
        tracing::error!(folder = %data.display(), "the data of this node are gone");
    }
    quarantine::set_aside(&config)?;
    Store::open(config, Some(transport)).await
}

/// Stops the store. Data that turned out to be older than what the node has told others are set aside, as damaged ones are,
/// for the next start to begin anew.
pub(crate) async fn close(store: &Store, config: &GlobalConfig, folder: &NodeDir) {
    let stopped = store.stopped().now_or_never().flatten();
    store.shutdown().await;
    if let Some(Error::Outdated(_)) = stopped
        && let Err(error) = quarantine::set_aside(&store_config(config, folder))
    {
        tracing::error!(%error, "the data of this node cannot be set aside");
    }
}

/// Whether the node must not go on with its data, and has to get them anew.
fn is_beyond_use(error: &OpenError) -> bool {
    matches!(error, OpenError::Damaged { .. })
}

fn store_config(config: &GlobalConfig, folder: &NodeDir) -> StoreConfig {
    let cluster = &folder.cluster;
    let address = folder.this().map(|this| peer_address(this.address));
    let this = Member {
        id: peers::number(folder),
        name: cluster.name.clone(),
        address: address.unwrap_or_default(),
    };
    // Who has been a member never forms a cluster again, except one of its own.
    let join = cluster.number.is_some() && cluster.members.len() > 1;
    let members = match &*cluster.members {
        _ if join => Vec::new(),
        [_] => vec![this.clone()],
        _ => peers::members(folder),
    };
    let keys = folder.store_keys.clone();
    let mut store = StoreConfig::replicated(&this, members, config.store(), keys);
    store.join = join;
    config.history.apply(&mut store);
    store
}
