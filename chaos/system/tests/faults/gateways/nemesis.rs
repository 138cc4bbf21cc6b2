//! Faults between a write and the Envoys, one thing at a time. Changes are committed during each, and after it every Envoy gets
//! to the newest.

use std::time::Duration;

use torii_chaos::ConnectionFault as Network;
use torii_local::{Playground, wait_until};

use super::users::Users;
use crate::DEADLINE;
use crate::links::{Link, Links};
use crate::run::Run;

/// Fault somewhere on the way.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// A node of the global is killed.
    KillNode,
    /// The control plane of a zone is killed.
    KillZone,
    /// A gateway is killed, its Envoy with it.
    KillGateway,
    /// The links between a node of the global and the others.
    Peers(Network),
    /// The links between a zone and the global.
    Global(Network),
    /// The link between a gateway and its zone.
    Zone(Network),
    /// A zone reaches only a node of the global that has heard nothing from the others for a while.
    OnlyALaggingReplica,
}

/// Faults of one round: every kind of link is cut, reset, slowed and stood still, besides others.
pub(super) const FAULTS: [Fault; 19] = [
    Fault::KillNode,
    Fault::KillZone,
    Fault::KillGateway,
    Fault::Peers(Network::Cut),
    Fault::Peers(Network::Reset),
    Fault::Peers(Network::Slow(20_000)),
    Fault::Peers(Network::Stall),
    Fault::Global(Network::Cut),
    Fault::Global(Network::Reset),
    Fault::Global(Network::Slow(20_000)),
    Fault::Global(Network::Stall),
    Fault::Global(Network::CutAfter(10_000)),
    Fault::Zone(Network::Cut),
    Fault::Zone(Network::Reset),
    Fault::Zone(Network::Slow(20_000)),
    Fault::Zone(Network::Stall),
    Fault::Zone(Network::CutAfter(10_000)),
    Fault::Zone(Network::Delay(Duration::from_millis(50))),
    Fault::OnlyALaggingReplica,
];

/// Does it.
pub(super) struct Nemesis<'a> {
    pub(super) site: &'a Playground,
    pub(super) links: &'a Links,
    pub(super) users: &'a Users,
    pub(super) run: &'a mut Run,
}

impl Nemesis<'_> {
    /// Injects a fault, and returns when it is over and every Envoy serves what was newest then.
    pub(super) async fn inject(&mut self, fault: Fault) {
        let node = self.run.below(self.site.globals().len());
        let zone = self.run.below(self.site.zones().len());
        let place = &self.site.zones()[zone];
        let (global, name) = (&self.site.globals()[node], place.control_plane.name());
        self.run.note(&fault, &format!("{} {name}", global.name()));
        let killed = match fault {
            Fault::KillNode => Some(global),
            Fault::KillZone => Some(&place.control_plane),
            Fault::KillGateway => place.gateway.as_ref(),
            _ => None,
        };
        if let Some(server) = killed {
            server.kill9().await;
        }
        match fault {
            Fault::Peers(network) => self.links.set(network, around(node)),
            Fault::Global(network) => self.links.set(
                network,
                |link| matches!(link, Link::Zone { zone: of, .. } if of == zone),
            ),
            Fault::Zone(network) => self
                .links
                .set(network, |link| link == Link::Gateway { zone }),
            _ => {}
        }
        self.users.progress().await;
        if matches!(fault, Fault::OnlyALaggingReplica) {
            self.lagging_replica(node, zone).await;
        }
        if let Some(server) = killed {
            server.start().await.unwrap();
        }
        self.links.heal();
        if self.users.wrong().is_none() {
            self.users.served(self.users.committed()).await;
        }
    }

    /// The zone follows another node while this one hears nothing; then this one is the only one that it reaches.
    async fn lagging_replica(&self, node: usize, zone: usize) {
        let to_node = Link::Zone { zone, node };
        self.links.set(Network::Cut, |link| link == to_node);
        self.users.served(self.users.committed()).await;
        self.links.set(Network::Cut, around(node));
        // What the node has now is older than what the gateway will have served.
        let old = self.users.committed() + 1;
        wait_until("the zone goes on without the node", DEADLINE, || async {
            let newest = self.users.newest(zone);
            (newest > old + 2)
                .then_some(())
                .ok_or_else(|| newest.to_string())
        })
        .await
        .unwrap();
        let to_others =
            |link| matches!(link, Link::Zone { zone: of, node: to } if of == zone && to != node);
        self.links.set(Network::Cut, to_others);
        self.links.set(Network::None, |link| link == to_node);
        let asked = self.links.opened(to_node) + 2;
        wait_until("the zone asks the node", DEADLINE, || async {
            let seen = self.users.wrong().is_some() || self.links.opened(to_node) >= asked;
            seen.then_some(()).ok_or_else(String::new)
        })
        .await
        .unwrap();
    }
}

/// Everything between a node of the global and the others.
fn around(node: usize) -> impl Fn(Link) -> bool {
    move |link| matches!(link, Link::Peer { from, to } if from == node || to == node)
}
