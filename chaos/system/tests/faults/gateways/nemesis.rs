//! Injects one fault at a time between a write and the Envoys. Changes are committed during each
//! fault, and every Envoy must reach the latest change afterward.

use std::time::Duration;

use torii_chaos::ConnectionFault as Network;
use torii_local::{Playground, wait_until};

use super::clients::Clients;
use crate::DEADLINE;
use crate::links::{Link, Links};
use crate::run::Run;

/// A fault on the propagation path.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// Kills a global node.
    KillNode,
    /// Kills a zone control plane.
    KillZone,
    /// Kills a gateway, including its Envoy.
    KillGateway,
    /// Affects the links between one global node and its peers.
    Peer(Network),
    /// Affects the links between a zone and the global control plane.
    ZoneToGlobal(Network),
    /// Affects the link between a gateway and its zone.
    GatewayToZone(Network),
    /// Lets a zone reach only a global node that has been partitioned from its peers for a while.
    LaggingReplica,
}

/// The faults of one round. Among them, every kind of link is cut, reset, throttled and stalled.
pub(super) const FAULTS: [Fault; 19] = [
    Fault::KillNode,
    Fault::KillZone,
    Fault::KillGateway,
    Fault::Peer(Network::Cut),
    Fault::Peer(Network::Reset),
    Fault::Peer(Network::Slow(20_000)),
    Fault::Peer(Network::Stall),
    Fault::ZoneToGlobal(Network::Cut),
    Fault::ZoneToGlobal(Network::Reset),
    Fault::ZoneToGlobal(Network::Slow(20_000)),
    Fault::ZoneToGlobal(Network::Stall),
    Fault::ZoneToGlobal(Network::CutAfter(10_000)),
    Fault::GatewayToZone(Network::Cut),
    Fault::GatewayToZone(Network::Reset),
    Fault::GatewayToZone(Network::Slow(20_000)),
    Fault::GatewayToZone(Network::Stall),
    Fault::GatewayToZone(Network::CutAfter(10_000)),
    Fault::GatewayToZone(Network::Delay(Duration::from_millis(50))),
    Fault::LaggingReplica,
];

/// Fault injector.
pub(super) struct Nemesis<'a> {
    pub(super) playground: &'a Playground,
    pub(super) links: &'a Links,
    pub(super) clients: &'a Clients,
    pub(super) run: &'a mut Run,
}

impl Nemesis<'_> {
    /// Injects a fault. Returns once it is healed and every Envoy serves the latest change at that
    /// time.
    pub(super) async fn inject(&mut self, fault: Fault) {
        let node = self.run.random_below(self.playground.globals().len());
        let zone = self.run.random_below(self.playground.zones().len());
        let target_zone = &self.playground.zones()[zone];
        let (global, name) = (
            &self.playground.globals()[node],
            target_zone.control_plane.name(),
        );
        self.run
            .record(&fault, &format!("{} {name}", global.name()));
        let killed = match fault {
            Fault::KillNode => Some(global),
            Fault::KillZone => Some(&target_zone.control_plane),
            Fault::KillGateway => target_zone.gateway.as_ref(),
            _ => None,
        };
        if let Some(server) = killed {
            server.kill9().await;
        }
        match fault {
            Fault::Peer(network) => self.links.set(network, peer_links(node)),
            Fault::ZoneToGlobal(network) => self.links.set(
                network,
                |link| matches!(link, Link::ZoneToGlobal { zone: link_zone, .. } if link_zone == zone),
            ),
            Fault::GatewayToZone(network) => self
                .links
                .set(network, |link| link == Link::GatewayToZone { zone }),
            _ => {}
        }
        self.clients.wait_for_progress().await;
        if matches!(fault, Fault::LaggingReplica) {
            self.serve_from_lagging_replica(node, zone).await;
        }
        if let Some(server) = killed {
            server.start().await.unwrap();
        }
        self.links.heal();
        if self.clients.violation().is_none() {
            self.clients
                .wait_until_served(self.clients.committed())
                .await;
        }
    }

    /// Partitions `node` while the zone syncs from another node, then lets the zone reach only
    /// `node`.
    async fn serve_from_lagging_replica(&self, node: usize, zone: usize) {
        let to_node = Link::ZoneToGlobal { zone, node };
        self.links.set(Network::Cut, |link| link == to_node);
        self.clients
            .wait_until_served(self.clients.committed())
            .await;
        self.links.set(Network::Cut, peer_links(node));
        // The node's state is now older than what the gateway is about to serve.
        let lagging_change = self.clients.committed() + 1;
        wait_until("the zone syncs from another node", DEADLINE, || async {
            let latest = self.clients.latest(zone);
            (latest > lagging_change + 2)
                .then_some(())
                .ok_or_else(|| latest.to_string())
        })
        .await
        .unwrap();
        let to_others = |link| matches!(link, Link::ZoneToGlobal { zone: link_zone, node: to } if link_zone == zone && to != node);
        self.links.set(Network::Cut, to_others);
        self.links.set(Network::None, |link| link == to_node);
        let expected_opens = self.links.connection_count(to_node) + 2;
        wait_until(
            "the zone connects to the lagging node",
            DEADLINE,
            || async {
                let done = self.clients.violation().is_some()
                    || self.links.connection_count(to_node) >= expected_opens;
                done.then_some(()).ok_or_else(String::new)
            },
        )
        .await
        .unwrap();
    }
}

/// Returns a predicate that matches all links between a global node and its peers.
fn peer_links(node: usize) -> impl Fn(Link) -> bool {
    move |link| matches!(link, Link::Peer { from, to } if from == node || to == node)
}
