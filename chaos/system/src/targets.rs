//! The ports of a site as strangers see them: they come from addresses of their own.

use std::net::{Ipv4Addr, SocketAddr};

use torii_local::{Layout, Playground};

use crate::visitor::Port;

/// Strangers are many.
const STRANGERS: usize = 16;

/// Every port with TLS, of the global's first node and of the first zone.
pub struct Targets {
    net: u8,
    /// KDS of the global, for zones.
    pub kds: Port,
    /// REST of the global.
    pub global: Port,
    /// Port of the global's nodes for each other.
    pub peers: Port,
    /// REST of the zone.
    pub zone: Port,
    /// Port of the zone for its proxies.
    pub proxies: Port,
}

impl Targets {
    pub fn of(site: &Playground) -> Self {
        let layout: &Layout = site.layout();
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
            global: node(5682),
            peers: node(5686),
            zone: zone(5682),
            proxies: zone(5678),
        }
    }

    /// All of them.
    pub fn all(&self) -> [&Port; 5] {
        [
            &self.kds,
            &self.global,
            &self.peers,
            &self.zone,
            &self.proxies,
        ]
    }

    /// Address of a stranger, one of a few.
    pub fn stranger(&self, number: usize) -> Ipv4Addr {
        let last = u8::try_from(100 + number % STRANGERS).unwrap();
        Ipv4Addr::new(127, 0, self.net, last)
    }
}
