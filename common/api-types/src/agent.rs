//! What the data plane agent tells its zone when Envoy opens an ADS stream.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The configuration that a proxy serves. The zone reads it before the first message, so that it can
/// report a proxy whose token it rejects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServedConfig {
    /// The name of the proxy.
    pub name: String,
    /// The `system_version_info` of the last response, which only the zone can read.
    pub version: String,
    /// When the proxy was last connected.
    pub current_at: Timestamp,
}

impl ServedConfig {
    /// The request header that has it as JSON.
    pub const HEADER: &str = "torii-served-config";
}
