//! Nodes of a cluster as each other's peers: names, numbers and addresses, and TLS with the cluster's CA.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use rustls::ServerConfig;

use torii_auth::tls::{self, ClientAuth, ReloadableCert, ReloadableTrustStore, TlsError};
use torii_store::{Member, Membership, node_id};

use crate::config::PEER_PORT;
use crate::node_dir::{self, NodeDir};

/// The store's view of the members: peer addresses are the node's address with the peer port.
pub(crate) fn members(folder: &NodeDir) -> Vec<Member> {
    let members = folder.cluster.members.iter();
    members
        .map(|member| Member::new(&member.name, &peer_address(member.address)))
        .collect()
}

/// Returns the address and port at which a node of this address serves the others.
pub(crate) fn peer_address(address: IpAddr) -> String {
    SocketAddr::new(address, PEER_PORT).to_string()
}

/// The number that a node has in the log until it loses its data.
pub(crate) fn number(folder: &NodeDir) -> u64 {
    let cluster = &folder.cluster;
    cluster.number.unwrap_or_else(|| node_id(&cluster.name))
}

/// The members as folders list them, by name.
pub(crate) fn listed(now: &Membership) -> Vec<node_dir::ClusterMember> {
    let mut members = BTreeMap::new();
    // For a moment a name can have two numbers: who votes counts.
    let (voters, learners): (Vec<_>, Vec<_>) = now.nodes.iter().partition(|node| node.voter);
    for node in learners.into_iter().chain(voters) {
        if let Ok(address) = node.address.parse::<SocketAddr>() {
            members.insert(node.name.clone(), address.ip());
        }
    }
    let members = members.into_iter();
    members
        .map(|(name, address)| node_dir::ClusterMember { name, address })
        .collect()
}

/// TLS of the peer port: a certificate of a CA of the cluster is required. Whose it is, is the affair of the members' gate.
pub(crate) fn server_tls(
    trusted: &ReloadableTrustStore,
    shown: &ReloadableCert,
) -> Result<Arc<ServerConfig>, TlsError> {
    tls::server_config_showing(shown.clone(), ClientAuth::Present(trusted))
}

/// TLS of the ports that users and zones call.
pub(crate) fn public_tls(shown: &ReloadableCert) -> Result<Arc<ServerConfig>, TlsError> {
    tls::server_config_showing(shown.clone(), ClientAuth::None)
}

#[cfg(test)]
mod tests;
