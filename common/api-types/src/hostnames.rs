//! Response of `GET /torii/hostnames`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The names of all meshes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostnameList {
    /// In order of name.
    pub names: Vec<HostnameEntry>,
    /// Names that somebody wants and does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<UnassignedHostname>,
}

/// A name with all that it leads to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostnameEntry {
    /// The name.
    pub name: String,
    /// Other names for the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The address that it has now, then those that still lead there; behind each the IPv6 address for the same, where names have such.
    /// Empty: it has none yet.
    pub addresses: Vec<IpAddr>,
    /// Destinations, in order of port.
    pub ports: Vec<HostnamePort>,
}

/// Destination of a port of a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostnamePort {
    /// The port.
    pub port: u16,
    /// Provider of the name on this port, e.g. `service backend` or `MeshGateway other/gateway`.
    pub provider: String,
    /// The meshes whose applications get there.
    pub meshes: Vec<String>,
}

/// A name that somebody wants and does not have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnassignedHostname {
    /// The name as it was written.
    pub name: String,
    /// The port; 0: none was found.
    pub port: u16,
    /// Provider that wants the name.
    pub provider: String,
    /// The meshes in which he does not have it.
    pub meshes: Vec<String>,
    /// Why, and what to do.
    pub reason: String,
}
