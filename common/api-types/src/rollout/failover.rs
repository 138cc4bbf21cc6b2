//! What a zone says about the canaries of the zones that it fails over to.

use serde::{Deserialize, Serialize};
use torii_resource::ResourceKey;
use utoipa::ToSchema;

/// Requests of one route that reached no backend, although another zone offers one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailoverErrors {
    /// The Gateway of the route.
    pub gateway: ResourceKey,
    /// The other zone.
    pub target: String,
    /// The requests since the first error.
    pub requests: u64,
    /// Those that failed.
    pub failed: u64,
    /// The time from the first error to the latest.
    pub seconds: u64,
}
