//! Why a node of the global control plane fails to start.

use torii_api::OidcConfigError;
use torii_api::rest_certificate::RestCertificateError;
use torii_auth::tls::TlsError;
use torii_cluster::init::InitError;
use torii_cluster::node_dir::NodeDirError;
use torii_runtime::BindError;
use torii_store::OpenError;
use torii_telemetry::metrics::MetricsError;

use crate::backup::recovery::RecoveryError;

/// An error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum GlobalStartError {
    /// The node directory cannot be read.
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    /// The node directory of a single-node cluster cannot be created.
    #[error(transparent)]
    Init(#[from] InitError),
    /// A certificate or key is invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The operator's certificate for the REST port is invalid.
    #[error(transparent)]
    RestCertificate(#[from] RestCertificateError),
    /// The providers for single sign-on are invalid.
    #[error(transparent)]
    Oidc(#[from] OidcConfigError),
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The only node of the cluster has neither data nor bootstrap secrets.
    #[error(
        "this node has lost its data and was the only member of its cluster. Create a new cluster with `torii global init` and restore a backup into it"
    )]
    DataLost,
    /// The backup in the recovery directory, or the node's own state, cannot be restored.
    #[error("failed to recover the cluster: {0}")]
    Recovery(#[from] RecoveryError),
    /// The metrics recorder cannot be installed.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
}
