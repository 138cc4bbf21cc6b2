//! Gateways of different sorts whose listeners have the same port of one address. Each Envoy has a socket of its own there, which the
//! kernel allows, and shares the visitors out: each site gets a part of the other one's.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use torii_resource::ResourceKey;

use crate::index::Index;
use crate::index::group::GatewayGroup;
use crate::model::{Gateway, ProxyId};

/// A port that visitors of two MeshGateways come to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortConflict {
    /// Address that the proxies share.
    pub address: IpAddr,
    /// The port.
    pub port: u32,
    /// The proxies that listen there, each with what it serves.
    pub sides: [(ProxyId, ResourceKey); 2],
}

/// A gateway has come to an address, or gone.
#[derive(Debug)]
pub(super) struct GatewayAddressChange {
    pub(super) address: IpAddr,
    pub(super) class: Arc<str>,
    pub(super) came: bool,
}

/// The classes of gateways at each address, by mesh and name.
#[derive(Debug, Default)]
pub(super) struct GatewaysByAddress {
    /// With the number of gateways.
    all: BTreeMap<IpAddr, BTreeMap<(String, Arc<str>), usize>>,
    /// Addresses with several classes: most zones have none.
    shared: BTreeSet<IpAddr>,
}

impl GatewaysByAddress {
    pub(super) fn put(&mut self, mesh: &str, moved: GatewayAddressChange) {
        let GatewayAddressChange {
            address,
            class,
            came,
        } = moved;
        let here = self.all.entry(address).or_default();
        let class = (mesh.to_owned(), class);
        let count = here.remove(&class).unwrap_or_default();
        let count = if came {
            count + 1
        } else {
            count.saturating_sub(1)
        };
        if count > 0 {
            here.insert(class, count);
        }
        if here.len() > 1 {
            self.shared.insert(address);
        } else {
            self.shared.remove(&address);
        }
        if here.is_empty() {
            self.all.remove(&address);
        }
    }
}

impl Index {
    /// The first port of each two MeshGateways that proxies at one address serve. Only those count that are there.
    pub fn contested(&self, is_there: impl Fn(&ProxyId) -> bool) -> Vec<PortConflict> {
        let mut found = Vec::new();
        for address in &self.places.shared {
            let classes = self.places.all.get(address).into_iter().flatten();
            let here = classes.filter_map(|((mesh, class), _)| {
                let class = self.meshes.get(mesh)?.class(class)?;
                let proxy = class.members_at(*address).find(|id| is_there(id))?;
                Some((proxy, class.gateway()?))
            });
            let here: Vec<(&ProxyId, &Arc<Gateway>)> = here.collect();
            for (number, (proxy, gateway)) in here.iter().enumerate() {
                let before = here[..number].iter();
                let others = before.filter(|(_, other)| other.key != gateway.key);
                found.extend(others.filter_map(|(other, others)| {
                    Some(PortConflict {
                        address: *address,
                        port: common_port(gateway, others)?,
                        sides: [(other, others), (proxy, gateway)]
                            .map(|(proxy, gateway)| ((*proxy).clone(), gateway.key.clone())),
                    })
                }));
            }
        }
        found
    }
}

fn common_port(one: &Gateway, other: &Gateway) -> Option<u32> {
    let ports: BTreeSet<u32> = other
        .listeners
        .iter()
        .map(|listener| listener.port)
        .collect();
    let mut own = one.listeners.iter().map(|listener| listener.port);
    own.find(|port| ports.contains(port))
}

impl GatewayGroup {
    fn members_at(&self, address: IpAddr) -> impl Iterator<Item = &ProxyId> {
        let here = move |host: &str| crate::model::address_of(host) == Some(address);
        let members = self.members().filter(move |member| here(&member.address));
        members.map(|member| &member.id)
    }
}
