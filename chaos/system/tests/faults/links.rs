//! Routes every connection between a deployment's processes through its own fault proxy.
//!
//! Unlike firewall rules, proxies need no privileges and can also stall, throttle or reset a
//! connection.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use torii_local::LocalDeployment;
use torii_testing::{ConnectionFault, FaultProxy};

use crate::site::{INGRESS_PORT, ProxyRole};

/// A directed connection between two processes, identified by their indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    /// From one global node to another. Carries all requests that `from` sends to `to`.
    Peer { from: usize, to: usize },
    /// From a zone to a global node.
    ZoneToGlobal { zone: usize, node: usize },
    /// From an agent to its zone control plane.
    AgentToZone { zone: usize, role: ProxyRole },
    /// From the proxies of other zones to a zone's ingress.
    ToIngress { zone: usize },
}

/// All links of a deployment.
pub(crate) struct Links {
    proxies: BTreeMap<Link, FaultProxy>,
    /// Per global node, the failpoint settings that redirect its peer connections to the proxies.
    redirects: Vec<String>,
}

impl Links {
    /// Restarts the deployment's processes with proxies between them. `failpoint_settings`
    /// configures the failpoints of the global nodes.
    pub(crate) async fn install(deployment: &LocalDeployment, failpoint_settings: &str) -> Self {
        let mut links = Self {
            proxies: BTreeMap::new(),
            redirects: Vec::new(),
        };
        links.proxy_peer_links(deployment, failpoint_settings).await;
        for zone in deployment.zones() {
            links.proxy_zone_links(deployment, zone.index).await;
        }
        links
    }

    /// Sets a global node's failpoints, effective from its next start.
    pub(crate) fn set_failpoints(
        &self,
        deployment: &LocalDeployment,
        node: usize,
        failpoint_settings: &str,
    ) {
        let failpoints = format!("{}{failpoint_settings}", self.redirects[node]);
        deployment.globals()[node].set_variable("FAILPOINTS", Some(&failpoints));
    }

    /// Injects `fault` on the links that match `predicate`.
    pub(crate) fn set(&self, fault: ConnectionFault, predicate: impl Fn(Link) -> bool) {
        for (_, proxy) in self.proxies.iter().filter(|(link, _)| predicate(**link)) {
            proxy.set(fault);
        }
    }

    /// Removes the faults from all links.
    pub(crate) fn heal(&self) {
        self.set(ConnectionFault::None, |_| true);
    }

    /// Returns the address that the client of a link must connect to.
    pub(crate) fn address(&self, link: Link) -> SocketAddr {
        self.proxies[&link].address()
    }

    /// Asserts that the processes connected through the proxies. Otherwise the faults had no
    /// effect.
    pub(crate) fn assert_used(&self) {
        for (link, proxy) in &self.proxies {
            // A zone syncs from only one node at a time.
            let used = match *link {
                Link::ZoneToGlobal { zone, .. } => self.proxies.iter().any(|(other, proxy)| {
                    matches!(other, Link::ZoneToGlobal { zone: link_zone, .. } if *link_zone == zone)
                        && proxy.accepted() > 0
                }),
                _ => proxy.accepted() > 0,
            };
            assert!(used, "{link:?} was never used");
        }
    }

    async fn add(&mut self, link: Link, listen: SocketAddr, target: SocketAddr) {
        let proxy = FaultProxy::start(listen, target).await.unwrap();
        self.proxies.insert(link, proxy);
    }

    async fn proxy_peer_links(&mut self, deployment: &LocalDeployment, failpoint_settings: &str) {
        let layout = deployment.layout();
        for (from, server) in deployment.globals().iter().enumerate() {
            server.stop().await;
            let mut redirects = String::new();
            for to in (0..layout.nodes).filter(|to| *to != from) {
                let address = SocketAddr::from((layout.node_address(to), 5686));
                let proxy_address =
                    SocketAddr::from((proxy_address(deployment, 150 + 10 * from + to), 5686));
                self.add(Link::Peer { from, to }, proxy_address, address)
                    .await;
                redirects.push_str(&format!("{address}=return({proxy_address});"));
            }
            self.redirects.push(redirects);
            self.set_failpoints(deployment, from, failpoint_settings);
        }
        for server in deployment.globals() {
            server.start().await.unwrap();
        }
        for node in 0..layout.nodes {
            deployment.wait_global_ready(node).await.unwrap();
        }
    }

    async fn proxy_zone_links(&mut self, deployment: &LocalDeployment, zone: usize) {
        let layout = deployment.layout();
        let target_zone = &deployment.zones()[zone];
        let mut globals = Vec::new();
        for node in 0..layout.nodes {
            // Listen on the node's own IP address, because that is what its certificate is valid
            // for.
            let address = layout.node_address(node);
            let port = 15_685 + u16::try_from(zone).unwrap();
            self.add(
                Link::ZoneToGlobal { zone, node },
                (address, port).into(),
                (address, 5685).into(),
            )
            .await;
            globals.push(format!("grpcs://{address}:{port}"));
        }
        let control_plane = &target_zone.control_plane;
        control_plane.set_flag("--global-address", &globals.join(","));
        // The bootstrap points Envoy at the address from which it was fetched.
        let zone_address = layout.zone_address(zone);
        let mut names = Vec::new();
        for (index, role) in ProxyRole::ALL.into_iter().enumerate() {
            let address = proxy_address(deployment, 180 + 10 * zone + index);
            let link = Link::AgentToZone { zone, role };
            self.add(link, (address, 5678).into(), (zone_address, 5678).into())
                .await;
            names.push(address.to_string());
        }
        control_plane.set_flag("--san", &names.join(","));
        let advertised = (proxy_address(deployment, 140 + zone), INGRESS_PORT).into();
        let ingress = (zone_address, INGRESS_PORT).into();
        self.add(Link::ToIngress { zone }, advertised, ingress)
            .await;
        control_plane.restart().await.unwrap();
        deployment
            .wait_zone_ready(control_plane.name())
            .await
            .unwrap();
    }
}

/// Returns an address in the deployment's subnet that no process uses.
fn proxy_address(deployment: &LocalDeployment, last_octet: usize) -> Ipv4Addr {
    Ipv4Addr::new(
        127,
        0,
        deployment.layout().net,
        u8::try_from(last_octet).unwrap(),
    )
}
