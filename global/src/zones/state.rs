//! State shared by all zone streams.

use std::fmt;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use torii_api::{ServerInfo, TokenKeys};
use torii_store::Store;

use super::encode::Encoder;
use super::registry::ZoneRegistry;
use super::sync_limit::SyncLimits;
use super::view_index::ViewIndexCache;
use crate::status::gossip::SharedStatus;
use crate::zone_allowlist::ZoneAllowlist;
use crate::zone_query::ZoneQueryStreams;

/// The dependencies of the KDS services. Cheap to clone.
#[derive(Clone)]
pub(crate) struct KdsServerState {
    pub(crate) store: Store,
    pub(crate) keys: TokenKeys,
    pub(crate) shared: SharedStatus,
    pub(crate) server_info: Arc<ServerInfo>,
    /// Zones that may connect without a token.
    pub(crate) allowlist: Arc<ZoneAllowlist>,
    /// Zones whose Dataplanes are enough evidence to place a mesh.
    pub(crate) trusted_zones: Arc<[String]>,
    pub(crate) encoder: Encoder,
    pub(crate) indexes: ViewIndexCache,
    pub(crate) registry: ZoneRegistry,
    pub(crate) sync_limits: Arc<SyncLimits>,
    /// Query streams of the connected zones.
    pub(crate) query_streams: ZoneQueryStreams,
    pub(crate) stop: CancellationToken,
}

impl fmt::Debug for KdsServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KdsServerState")
            .field("registry", &self.registry)
            .finish_non_exhaustive()
    }
}
