//! State that all streams of zones share.

use std::fmt;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use torii_api::{ServerInfo, TokenKeys};
use torii_store::Store;

use super::encode::Encoder;
use super::registry::ZoneRegistry;
use crate::status::gossip::SharedStatus;
use crate::zone_allowlist::ZoneAllowlist;
use crate::zone_query::ZoneQueryStreams;

/// State that every stream of every zone needs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct KdsServerState {
    pub(crate) store: Store,
    pub(crate) keys: TokenKeys,
    pub(crate) shared: SharedStatus,
    pub(crate) about: Arc<ServerInfo>,
    /// Zones admitted without a token.
    pub(crate) unauthenticated: Arc<ZoneAllowlist>,
    pub(crate) encoder: Encoder,
    pub(crate) roster: ZoneRegistry,
    /// Zones that take questions.
    pub(crate) lines: ZoneQueryStreams,
    pub(crate) stop: CancellationToken,
}

impl fmt::Debug for KdsServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Zones")
            .field("roster", &self.roster)
            .finish_non_exhaustive()
    }
}
