//! Response of `GET /torii/hostnames`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The hostnames of all meshes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostnameList {
    /// Assigned hostnames, sorted by name.
    pub names: Vec<HostnameEntry>,
    /// Hostnames that were requested but not assigned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unassigned: Vec<UnassignedHostname>,
}

/// A hostname with its VIPs and targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostnameEntry {
    /// The hostname.
    pub name: String,
    /// Other hostnames for the same targets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The current VIP, followed by previous VIPs that still route. If IPv6 VIPs are enabled, each
    /// address is followed by its IPv6 counterpart. Empty until a VIP is allocated.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<IpAddr>,
    /// Targets, sorted by port.
    pub ports: Vec<HostnamePort>,
}

/// The target of one port of a hostname.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct HostnamePort {
    /// Port number.
    pub port: u16,
    /// Provider of the hostname on this port, such as `service backend` or
    /// `MeshGateway other/gateway`.
    pub provider: String,
    /// Meshes whose applications reach this target.
    pub meshes: Vec<String>,
    /// Whether the provider is a cross-mesh gateway.
    #[serde(
        default,
        rename = "crossMesh",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub cross_mesh: bool,
}

/// A hostname that a provider requested but did not get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnassignedHostname {
    /// The hostname as specified.
    pub name: String,
    /// Port number, or 0 if none could be determined.
    pub port: u16,
    /// Provider that requested the hostname.
    pub provider: String,
    /// Meshes in which the hostname is not assigned to the provider.
    pub meshes: Vec<String>,
    /// The cause and how to fix it.
    pub reason: String,
}
