//! Peer names, Raft IDs and addresses, and the TLS configuration of a node's ports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::ServerConfig;

use torii_auth::tls::{self, ClientAuth, ReloadableCert, ReloadableTrustStore, TlsError};
use torii_store::{Member, Membership, node_id};

use crate::node_dir::{self, NodeDir};

/// Returns the members in the node directory as store peers.
pub fn members(dir: &NodeDir) -> Vec<Member> {
    dir.cluster
        .members
        .iter()
        .map(|member| Member::new(&member.name, &dir.cluster.kind.peer_address(member.address)))
        .collect()
}

/// Returns the node's Raft ID, which it keeps until it loses its data.
pub fn raft_id(dir: &NodeDir) -> u64 {
    let cluster = &dir.cluster;
    cluster.number.unwrap_or_else(|| node_id(&cluster.name))
}

/// Converts a membership to the member list of a node directory, sorted by name.
pub fn member_list(membership: &Membership) -> Vec<node_dir::ClusterMember> {
    let mut members = BTreeMap::new();
    // A name can briefly belong to two node IDs. The voter takes precedence.
    let (voters, learners): (Vec<_>, Vec<_>) = membership.nodes.iter().partition(|node| node.voter);
    for node in learners.into_iter().chain(voters) {
        if let Ok(address) = node.address.parse::<SocketAddr>() {
            members.insert(node.name.clone(), address.ip());
        }
    }
    members
        .into_iter()
        .map(|(name, address)| node_dir::ClusterMember { name, address })
        .collect()
}

/// Returns the TLS configuration of the peer port, which requires a client certificate from the
/// cluster CA. `PeerAuthorizer` checks the caller's identity.
pub fn server_tls(
    trust_store: &ReloadableTrustStore,
    certificate: &ReloadableCert,
) -> Result<Arc<ServerConfig>, TlsError> {
    tls::reloadable_server_config(certificate.clone(), ClientAuth::Reloadable(trust_store))
}

/// Returns the TLS configuration of the REST and KDS ports.
pub fn public_tls(certificate: &ReloadableCert) -> Result<Arc<ServerConfig>, TlsError> {
    tls::reloadable_server_config(certificate.clone(), ClientAuth::None)
}
