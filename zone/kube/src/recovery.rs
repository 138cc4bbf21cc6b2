//! Lets a control plane outlive its volumes (decision 019).
//!
//! `torii-kube run` copies the files that identify it to Secrets. `torii-kube prepare-node` makes a
//! node with an empty volume join the others, or restores those files if no node has data.

mod dir_watch;
mod prepare_node;
mod probe;
mod state_secret;

pub(crate) use dir_watch::DirWatcher;
pub(crate) use prepare_node::prepare_node;
pub(crate) use probe::{responds_ok, wait_until_ready};
pub(crate) use state_secret::{StateSecret, cluster_id};

use crate::cluster::ApiError;

/// A failure to save or restore a control plane's files.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StateError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    File(#[from] std::io::Error),
    #[error(
        "Secret {secret} lacks {missing}. Restore it, or delete the Secret to start with a new CA and new keys"
    )]
    Incomplete {
        secret: &'static str,
        missing: String,
    },
}

impl From<kube::Error> for StateError {
    fn from(error: kube::Error) -> Self {
        Self::Api(error.into())
    }
}
