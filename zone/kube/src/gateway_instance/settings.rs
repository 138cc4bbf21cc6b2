//! The settings that all gateway proxies of a cluster share.

use crate::proxy::ProxySettings;

/// Settings shared by all instances in a cluster.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct GatewaySettings {
    /// Image and default resources of the gateway container.
    pub(crate) proxy: ProxySettings,
    /// Unique cluster ID.
    pub(crate) cluster: String,
    /// Name of the zone.
    pub(crate) zone: String,
    /// URL of the zone's xDS port, e.g. `https://torii-zone.torii-system:5678`.
    pub(crate) xds_address: String,
    /// Digest of the zone's CA certificate.
    pub(crate) ca_digest: String,
}
