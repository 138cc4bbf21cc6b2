//! What differs between the cluster of a global control plane and that of a zone.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// The control plane that a cluster runs. Displayed as its subcommand of `torii`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterKind {
    /// The global control plane.
    #[default]
    Global,
    /// A zone control plane.
    Zone,
}

impl ClusterKind {
    /// Returns the port for Raft and the other peer services. A host can run a node of each kind.
    pub const fn peer_port(self) -> u16 {
        match self {
            Self::Global => 5686,
            Self::Zone => 5696,
        }
    }

    /// Returns the flag that names the file with a node's join token.
    pub const fn join_token_flag(self) -> &'static str {
        match self {
            Self::Global => "--token-file",
            Self::Zone => "--join-token-file",
        }
    }

    /// Returns the peer port address of the node at `address`.
    pub(crate) fn peer_address(self, address: IpAddr) -> String {
        SocketAddr::new(address, self.peer_port()).to_string()
    }

    /// Returns the audit log kind for a node.
    pub(crate) fn audited_node(self) -> &'static str {
        match self {
            Self::Global => "GlobalNode",
            Self::Zone => "ZoneNode",
        }
    }

    /// Returns the audit log kind for a leadership transfer.
    pub(crate) fn audited_leader(self) -> &'static str {
        match self {
            Self::Global => "GlobalLeader",
            Self::Zone => "ZoneLeader",
        }
    }

    pub(crate) fn is_global(&self) -> bool {
        *self == Self::Global
    }
}

impl fmt::Display for ClusterKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Global => "global",
            Self::Zone => "zone",
        })
    }
}
