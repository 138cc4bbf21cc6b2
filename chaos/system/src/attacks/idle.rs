//! HTTP/2 connections that ask for nothing and answer every ping.

use super::{Connection, Held, connections};
use crate::targets::Targets;
use crate::visitor::Port;

/// So many of them, at these ports in turn.
pub async fn run<const N: usize>(targets: &Targets, ports: [&Port; N], count: usize) -> Held {
    let one = |number: usize| {
        let port = ports[number % N].from(targets.stranger(number / N));
        async move { port.enter().await.map(Connection::Greeted) }
    };
    connections((0..count).map(one)).await
}
