//! The ports of a deployment that attacks target, and the source addresses of the attackers.

use std::net::{Ipv4Addr, SocketAddr};

use torii_local::{Layout, LocalDeployment};

use crate::raw_client::Port;

/// Number of distinct attacker source addresses.
const ATTACKER_ADDRESSES: usize = 16;

/// All TLS ports of the first global node and of the first zone.
pub struct Targets {
    /// Third octet of the deployment's loopback addresses.
    net: u8,
    /// KDS port of the global control plane.
    pub kds: Port,
    /// REST port of the global control plane.
    pub global_api: Port,
    /// Peer port of the global node.
    pub peers: Port,
    /// REST port of the zone.
    pub zone_api: Port,
    /// xDS port of the zone.
    pub xds: Port,
}

impl Targets {
    pub fn new(deployment: &LocalDeployment) -> Self {
        let layout: &Layout = deployment.layout();
        let node = |port| {
            let address = SocketAddr::from((layout.node_address(0), port));
            Port::secure(address, &layout.global_ca(), None)
        };
        let zone = |port| {
            let address = SocketAddr::from((layout.zone_address(0), port));
            Port::secure(address, &layout.zone_ca(&layout.zones[0]), None)
        };
        Self {
            net: layout.net,
            kds: node(5685),
            global_api: node(5682),
            peers: node(5686),
            zone_api: zone(5682),
            xds: zone(5678),
        }
    }

    /// Returns all ports.
    pub fn all(&self) -> [&Port; 5] {
        [
            &self.kds,
            &self.global_api,
            &self.peers,
            &self.zone_api,
            &self.xds,
        ]
    }

    /// Returns one of the attacker source addresses.
    pub fn attacker_address(&self, number: usize) -> Ipv4Addr {
        let last = u8::try_from(100 + number % ATTACKER_ADDRESSES).unwrap();
        Ipv4Addr::new(127, 0, self.net, last)
    }
}
