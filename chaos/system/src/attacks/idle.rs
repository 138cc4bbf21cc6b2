//! Opens HTTP/2 connections that send no requests but ACK every ping.

use super::{AttackConnection, HeldConnections, connect_all};
use crate::raw_client::Port;
use crate::targets::Targets;

/// Opens `count` connections, spread evenly over `ports`.
pub async fn run<const N: usize>(
    targets: &Targets,
    ports: [&Port; N],
    count: usize,
) -> HeldConnections {
    let connect = |number: usize| {
        let port = ports[number % N].with_source(targets.attacker_address(number / N));
        async move { port.connect().await.map(AttackConnection::Http2) }
    };
    connect_all((0..count).map(connect)).await
}
