//! The settings of a zone that has several nodes.

use std::net::IpAddr;
use std::path::PathBuf;

use torii_store::{InvalidRaftTimeouts, RaftTimeouts};

use super::{ZoneConfig, ZoneFlags};

/// How a node forms a cluster with others.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// Whether to create the node directory. A node that has one always opens its peer port.
    pub enabled: bool,
    /// Name of the node, if it starts a new cluster.
    pub node_name: Option<String>,
    /// REST address of a node in the zone to join.
    pub join: Option<String>,
    /// File with the join token.
    pub join_token_file: Option<PathBuf>,
    /// The address at which other nodes reach this one, if the operator has set it.
    pub address: Option<IpAddr>,
    /// Raft heartbeat interval and election timeout.
    pub timeouts: RaftTimeouts,
}

impl RaftConfig {
    pub(super) fn resolve(
        flags: &ZoneFlags,
        file: &ZoneFlags,
    ) -> Result<Self, InvalidRaftTimeouts> {
        let heartbeat = flags.heartbeat_interval.or(file.heartbeat_interval);
        let election = flags.election_timeout.or(file.election_timeout);
        Ok(Self {
            enabled: flags.raft.or(file.raft).unwrap_or(false),
            node_name: flags.node_name.clone().or_else(|| file.node_name.clone()),
            join: flags.join.clone().or_else(|| file.join.clone()),
            join_token_file: flags
                .join_token_file
                .clone()
                .or_else(|| file.join_token_file.clone()),
            address: flags.address.or(file.address),
            timeouts: torii_cluster::store::timeouts(heartbeat, election)?,
        })
    }
}

impl ZoneConfig {
    /// Returns the node directory, which holds the node's certificate and the member list.
    pub fn node_dir(&self) -> PathBuf {
        self.data_dir.join("node")
    }

    /// Returns the directory of the node's store.
    pub fn store_dir(&self) -> PathBuf {
        self.data_dir.join("store")
    }
}
