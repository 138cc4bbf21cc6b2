//! Detects different gateways that listen on the same address and port. The kernel lets each
//! Envoy bind its own socket and distributes connections between them, so each gateway receives
//! some of the other's clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use torii_gateway_api::ListenerProtocol;
use torii_gateway_api::edge::PolicyContent;
use torii_resource::ResourceKey;

use crate::index::Index;
use crate::index::group::GatewayGroup;
use crate::model::ProxyId;

/// An address and port on which two gateways listen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortConflict {
    /// The shared address.
    pub address: IpAddr,
    /// The shared port.
    pub port: u32,
    /// The two proxies, each with the Gateway or MeshGateway that it serves.
    pub proxies: [(ProxyId, ResourceKey); 2],
}

/// A gateway proxy was added at an address or removed from it.
#[derive(Clone, Debug)]
pub(super) struct GatewayAddressChange {
    pub(super) address: IpAddr,
    pub(super) group: Arc<str>,
    pub(super) added: bool,
}

/// The gateway groups at each address, by mesh and group name.
#[derive(Clone, Debug, Default)]
pub(super) struct GatewaysByAddress {
    /// Number of proxies per address and group.
    by_address: BTreeMap<IpAddr, BTreeMap<(String, Arc<str>), usize>>,
    /// Addresses with more than one group. Most zones have none.
    shared: BTreeSet<IpAddr>,
}

impl GatewaysByAddress {
    pub(super) fn put(&mut self, mesh: &str, change: GatewayAddressChange) {
        let GatewayAddressChange {
            address,
            group,
            added,
        } = change;
        let groups = self.by_address.entry(address).or_default();
        let group = (mesh.to_owned(), group);
        let count = groups.remove(&group).unwrap_or_default();
        let count = if added {
            count + 1
        } else {
            count.saturating_sub(1)
        };
        if count > 0 {
            groups.insert(group, count);
        }
        if groups.len() > 1 {
            self.shared.insert(address);
        } else {
            self.shared.remove(&address);
        }
        if groups.is_empty() {
            self.by_address.remove(&address);
        }
    }
}

impl Index {
    /// Returns the first conflicting port for each pair of gateways that are served at the same
    /// address. Only proxies for which `is_connected` returns true count.
    pub fn port_conflicts(&self, is_connected: impl Fn(&ProxyId) -> bool) -> Vec<PortConflict> {
        let mut conflicts = Vec::new();
        for address in &self.gateway_addresses.shared {
            let groups = self
                .gateway_addresses
                .by_address
                .get(address)
                .into_iter()
                .flatten();
            let gateways: Vec<_> = groups
                .filter_map(|((mesh, group), _)| {
                    let group = self.meshes.get(mesh)?.group(group)?;
                    let proxy = group.members_at(*address).find(|id| is_connected(id))?;
                    let (key, ports) = group.tcp_ports()?;
                    Some((proxy, key, ports))
                })
                .collect();
            for (index, (proxy, key, ports)) in gateways.iter().enumerate() {
                let others = gateways[..index]
                    .iter()
                    .filter(|(_, other, _)| other != key);
                conflicts.extend(others.filter_map(|(other, other_key, other_ports)| {
                    Some(PortConflict {
                        address: *address,
                        port: *ports.intersection(other_ports).next()?,
                        proxies: [(other, other_key), (proxy, key)]
                            .map(|(proxy, key)| ((*proxy).clone(), (*key).clone())),
                    })
                }));
            }
        }
        conflicts
    }
}

impl GatewayGroup {
    /// Returns the gateway that the group serves, and the TCP ports on which its proxies listen.
    fn tcp_ports(&self) -> Option<(&ResourceKey, BTreeSet<u32>)> {
        if let Some(gateway) = self.gateway() {
            let ports = gateway.listeners.iter().map(|listener| listener.port);
            return Some((&gateway.key, ports.collect()));
        }
        let gateway = self.api_gateway()?;
        let listeners = gateway
            .listeners
            .one_per_port()
            .filter(|listener| listener.protocol != ListenerProtocol::Udp);
        let failover = gateway.failover.iter().filter(|policy| policy.receives());
        let metrics = gateway
            .listeners
            .one_per_port()
            .take(1)
            .flat_map(|listener| listener.policies.iter())
            .filter_map(|attached| match &attached.policy.content {
                Ok(PolicyContent::ClientTraffic(traffic)) => {
                    Some(traffic.settings.metrics_port.as_ref()?.1)
                }
                _ => None,
            });
        let ports = listeners
            .map(|listener| listener.port)
            .chain(metrics)
            .chain(failover.map(|failover| failover.port));
        Some((&gateway.meta.key, ports.collect()))
    }

    fn members_at(&self, address: IpAddr) -> impl Iterator<Item = &ProxyId> {
        let is_at_address = move |host: &str| crate::model::parse_ip(host) == Some(address);
        let members = self
            .members()
            .filter(move |member| is_at_address(&member.address));
        members.map(|member| &member.id)
    }
}
