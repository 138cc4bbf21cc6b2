//! Lets hosts find a control plane whose address they do not know: after their disk was wiped, or after a
//! backup was restored on a new host.
//!
//! The leader connects to the peer port of each missing host, and sends nothing. A host without a node notes the
//! caller's address, and trusts it only after its certificate has been verified. A host with a node may be part
//! of the store from before a recovery, so the leader also introduces itself to that node.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpSocket;
use torii_cluster::ClusterKind;
use torii_cluster::members::Members;
use torii_store::Proposal;

use super::Host;
use crate::status::gossip::SharedStatus;

const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(2);

/// Calls the missing hosts from `own_address`, and records the addresses of the others. Never returns.
pub(crate) async fn call_missing_hosts(
    members: Members,
    shared: SharedStatus,
    own_address: IpAddr,
) {
    let store = members.store();
    loop {
        tokio::time::sleep(INTERVAL).await;
        if !store.is_leader() {
            continue;
        }
        let view = store.view();
        let mut calls = Vec::new();
        let mut changes = Vec::new();
        for (name, host) in Host::all(&view) {
            match shared.zone_address(name) {
                None if host.address != own_address => {
                    calls.push(call(&members, own_address, name.to_owned(), host.address))
                }
                Some(address) if address != host.address => {
                    changes.push(Host { address, ..host }.save(&view, name));
                }
                None | Some(_) => {}
            }
        }
        drop(view);
        join_all(calls).await;
        if changes.is_empty() {
            continue;
        }
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        if let Err(error) = store.propose(proposal).await {
            tracing::warn!(%error, "failed to record the new address of a host; retrying");
        }
    }
}

async fn call(members: &Members, from: IpAddr, name: String, to: IpAddr) {
    let connect = async {
        let socket = match to {
            IpAddr::V4(_) => TcpSocket::new_v4()?,
            IpAddr::V6(_) => TcpSocket::new_v6()?,
        };
        socket.bind(SocketAddr::new(from, 0))?;
        let port = ClusterKind::Global.peer_port();
        socket.connect(SocketAddr::new(to, port)).await?;
        members.introduce_to(&name, to).await;
        std::io::Result::Ok(())
    };
    // The host is probably off.
    let _ = tokio::time::timeout(TIMEOUT, connect).await;
}
