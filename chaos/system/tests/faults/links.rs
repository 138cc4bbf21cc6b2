//! Every connection between the processes of a site through a fault proxy of its own.
//!
//! Proxies and not rules of a firewall: they need no rights, and a connection can be held, slowed or reset as well.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use torii_chaos::{ConnectionFault, FaultProxy};
use torii_local::Playground;

/// Connection between two processes, by their numbers: who opens it to whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    /// Node of the global to another: the way of everything that the first one asks.
    Peer { from: usize, to: usize },
    /// A zone to a node of the global.
    Zone { zone: usize, node: usize },
    /// The gateway of a zone to its zone.
    Gateway { zone: usize },
}

/// All links of a site.
pub(crate) struct Links {
    proxies: BTreeMap<Link, FaultProxy>,
    /// Settings that tell each node of the global where the proxies to the others are.
    detours: Vec<String>,
}

impl Links {
    /// Starts the processes of a site again, with the proxies between them, and `settings` for the global's fail points.
    pub(crate) async fn lay(site: &Playground, settings: &str) -> Self {
        let mut links = Self {
            proxies: BTreeMap::new(),
            detours: Vec::new(),
        };
        links.between_nodes(site, settings).await;
        for zone in site.zones() {
            links.around_zone(site, zone.index).await;
        }
        links
    }

    /// Gives a node of the global these settings of fail points from its next start on.
    pub(crate) fn arm(&self, site: &Playground, node: usize, settings: &str) {
        let all = format!("{}{settings}", self.detours[node]);
        site.globals()[node].set_variable("FAILPOINTS", Some(&all));
    }

    /// Misbehaves on the links that `chosen` names.
    pub(crate) fn set(&self, fault: ConnectionFault, chosen: impl Fn(Link) -> bool) {
        for (_, proxy) in self.proxies.iter().filter(|(link, _)| chosen(**link)) {
            proxy.set(fault);
        }
    }

    /// Everything passes again.
    pub(crate) fn heal(&self) {
        self.set(ConnectionFault::None, |_| true);
    }

    /// Number of connections that were opened on a link.
    pub(crate) fn opened(&self, link: Link) -> u64 {
        self.proxies.get(&link).map_or(0, FaultProxy::accepted)
    }

    /// All processes went through the proxies: what happened there happened to them.
    pub(crate) fn check(&self) {
        for (link, proxy) in &self.proxies {
            // A zone follows one node at a time.
            let some = match *link {
                Link::Zone { zone, .. } => self.proxies.iter().any(|(other, proxy)| {
                    matches!(other, Link::Zone { zone: of, .. } if *of == zone)
                        && proxy.accepted() > 0
                }),
                _ => proxy.accepted() > 0,
            };
            assert!(some, "nobody took {link:?}");
        }
    }

    async fn add(&mut self, link: Link, listen: SocketAddr, target: SocketAddr) {
        let proxy = FaultProxy::start(listen, target).await.unwrap();
        self.proxies.insert(link, proxy);
    }

    async fn between_nodes(&mut self, site: &Playground, settings: &str) {
        let layout = site.layout();
        for (from, server) in site.globals().iter().enumerate() {
            server.stop().await;
            let mut detours = String::new();
            for to in (0..layout.nodes).filter(|to| *to != from) {
                let address = SocketAddr::from((layout.node_address(to), 5686));
                let detour = SocketAddr::from((detour(site, 150 + 10 * from + to), 5686));
                self.add(Link::Peer { from, to }, detour, address).await;
                detours.push_str(&format!("{address}=return({detour});"));
            }
            self.detours.push(detours);
            self.arm(site, from, settings);
        }
        for server in site.globals() {
            server.start().await.unwrap();
        }
        for node in 0..layout.nodes {
            site.global_ready(node).await.unwrap();
        }
    }

    async fn around_zone(&mut self, site: &Playground, zone: usize) {
        let layout = site.layout();
        let place = &site.zones()[zone];
        let mut globals = Vec::new();
        for node in 0..layout.nodes {
            // The same address as the node's, for its certificate names it.
            let address = layout.node_address(node);
            let port = 15_685 + u16::try_from(zone).unwrap();
            self.add(
                Link::Zone { zone, node },
                (address, port).into(),
                (address, 5685).into(),
            )
            .await;
            globals.push(format!("grpcs://{address}:{port}"));
        }
        let control_plane = &place.control_plane;
        control_plane.set_flag("--global-address", &globals.join(","));
        // Envoy is sent to where its bootstrap came from.
        let detour = detour(site, 180 + zone);
        let target = (layout.zone_address(zone), 5678).into();
        self.add(Link::Gateway { zone }, (detour, 5678).into(), target)
            .await;
        control_plane.set_flag("--san", &detour.to_string());
        control_plane.restart().await.unwrap();
        site.zone_ready(control_plane.name()).await.unwrap();
        if let Some(gateway) = &place.gateway {
            gateway.set_flag("--cp-address", &format!("https://{detour}:5678"));
            gateway.restart().await.unwrap();
        }
    }
}

/// An address of the site that no process has.
fn detour(site: &Playground, last: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, site.layout().net, u8::try_from(last).unwrap())
}
