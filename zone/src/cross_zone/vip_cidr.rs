//! Networks in which the zone's names have their addresses, as its operator wants it (decision 049).

use std::net::IpAddr;

use ipnet::IpNet;
use jiff::Timestamp;

use torii_api::{resources::system_change, resources::vip_changes};
use torii_proto::kuma::mesh::v1alpha1::{
    Dataplane as Spec, ZoneEgress as Egress, ZoneIngress as Ingress,
};
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::{Kind as _, Resource};
use torii_store::{Error as StoreError, Proposal, Store, View};
use torii_transparent_proxy::HostInfo;
use torii_vip::{ActiveVipCidrs, VipCidrs};

use crate::config::ZoneConfig;

/// The largest networks that a Kubernetes cluster has for its services, of IPv4 and IPv6, begin with the address of its API.
const SERVICES: (u8, u8) = (12, 108);
/// Pods of a cluster have addresses near each other, on each machine from another part of one network.
const PODS: (u8, u8) = (16, 56);
/// Networks in which nobody on the internet has an address: private ones, those of carriers and of benchmarks, and reserved ones.
const PRIVATE: [&str; 7] = [
    "10.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "100.64.0.0/10",
    "198.18.0.0/15",
    "240.0.0.0/4",
    "fc00::/7",
];

/// Why names do not get addresses where the operator wants them.
#[derive(Debug, thiserror::Error)]
pub enum ZoneVipCidrError {
    /// Somebody else has addresses there, or there are too few.
    #[error(
        "names cannot have their addresses in --vip-range {ranges}: {reason}; take a private network of which no part is in use"
    )]
    Taken {
        /// The networks.
        ranges: VipCidrs,
        /// User of the network, or number of names that it has no room for.
        reason: String,
    },
    /// The store did not take it.
    #[error("cannot store where names have their addresses: {0}")]
    Store(#[from] StoreError),
}

/// Makes the store say what the operator wants, if it says something else. What has been good once is not asked about again: a
/// zone that has served starts. `came_back`: it has served from another store, of which this one does not know all.
pub(crate) async fn choose(
    config: &ZoneConfig,
    store: &Store,
    machine: &HostInfo,
    came_back: bool,
    now: Timestamp,
) -> Result<(), ZoneVipCidrError> {
    let view = store.view();
    let key = ActiveVipCidrs::key();
    let stored = view.get(&key).map(|one| &**one);
    let before = ActiveVipCidrs::of(stored);
    let (known, ranges) = (before.chosen(), config.vip_ranges);
    for network in ranges.networks().filter(|network| !is_private(*network)) {
        tracing::warn!(
            %network,
            "--vip-range is not a private network: applications do not reach whoever has addresses there on the internet; take a \
             private one of which no part is in use, e.g. 10.240.0.0/16 or fd00:240::/64"
        );
    }
    if known == ranges {
        return Ok(());
    }
    if let Some(reason) = obstacle(ranges, known, machine, config.kubernetes, &view) {
        return Err(ZoneVipCidrError::Taken { ranges, reason });
    }
    let were_used = came_back || vip_changes::leases(&view).iter().next().is_some();
    let next = before.succeeded_by(ranges, were_used, now);
    let proposal = Proposal {
        changes: system_change::copy(next.resource(), stored)
            .into_iter()
            .collect(),
        by: "the zone's setting --vip-range".to_owned(),
        ..Proposal::default()
    };
    store.propose(proposal).await?;
    tracing::info!(networks = %ranges, "names have their addresses in other networks from now on");
    Ok(())
}

fn is_private(network: IpNet) -> bool {
    let mut private = PRIVATE.iter().filter_map(|one| one.parse::<IpNet>().ok());
    private.any(|private| private.contains(&network))
}

/// Somebody who has addresses there, or the names that are too many; `known`: where names have theirs until now.
fn obstacle(
    ranges: VipCidrs,
    known: VipCidrs,
    machine: &HostInfo,
    kubernetes: Option<IpAddr>,
    view: &View,
) -> Option<String> {
    // What all zones have has been good until now, and so has what this one has: only that of the other family may be new.
    let good = [VipCidrs::default(), known];
    let mut new = ranges.networks().filter(|network| {
        let mut good = good.iter().flat_map(|one| one.networks());
        good.all(|other| other != *network)
    });
    let taken = new.find_map(|network| user_of(network, machine, kubernetes, view));
    taken.or_else(|| {
        if ranges.own() == known.own() {
            return None;
        }
        let names = vip_changes::sources(view).names().len();
        (names > ranges.room()).then(|| {
            let room = ranges.room();
            format!("there are {names} names, and it is good for {room}")
        })
    })
}

/// Somebody who has addresses in a network.
fn user_of(
    network: IpNet,
    machine: &HostInfo,
    kubernetes: Option<IpAddr>,
    view: &View,
) -> Option<String> {
    if let Some(clash) = machine.clash(network) {
        return Some(format!("{clash} is there"));
    }
    let shares = |address: IpAddr, (v4, v6): (u8, u8)| {
        let length = if address.is_ipv4() { v4 } else { v6 };
        let around = IpNet::new(address, length).ok()?.trunc();
        (around.contains(&network) || network.contains(&around)).then_some(around)
    };
    if let Some(api) = kubernetes {
        if let Some(services) = shares(api, SERVICES) {
            return Some(format!(
                "the cluster's services may have addresses in {services}, where its API has {api}"
            ));
        }
        let mut pods = machine.addresses.iter().filter(|one| !one.is_loopback());
        if let Some(pods) = pods.find_map(|pod| shares(*pod, PODS)) {
            return Some(format!("the cluster's pods have addresses in {pods}"));
        }
    }
    let proxies = [
        Dataplane::DESCRIPTOR.name,
        ZoneIngress::DESCRIPTOR.name,
        ZoneEgress::DESCRIPTOR.name,
    ];
    let mut proxies = proxies.into_iter().flat_map(|kind| view.list(kind));
    proxies.find_map(|proxy| {
        let mut own = addresses_of(proxy).into_iter();
        let address = own.find(|address| network.contains(address))?;
        Some(format!("{} has the address {address}", proxy.key))
    })
}

/// Addresses at which others connect to a proxy.
fn addresses_of(proxy: &Resource) -> Vec<IpAddr> {
    let kind = proxy.key.kind.as_str();
    let found = if kind == Dataplane::DESCRIPTOR.name {
        let Spec { networking, .. } = proxy.decode::<Dataplane>().unwrap_or_default();
        let networking = networking.unwrap_or_default();
        let inbounds = networking.inbound.into_iter();
        let inbounds = inbounds.map(|inbound| inbound.address);
        let own = [networking.address, networking.advertised_address];
        own.into_iter().chain(inbounds).collect()
    } else if kind == ZoneIngress::DESCRIPTOR.name {
        let Ingress { networking, .. } = proxy.decode::<ZoneIngress>().unwrap_or_default();
        let networking = networking.unwrap_or_default();
        vec![networking.address, networking.advertised_address]
    } else {
        let Egress { networking, .. } = proxy.decode::<ZoneEgress>().unwrap_or_default();
        vec![networking.unwrap_or_default().address]
    };
    let parsed = found.iter().filter_map(|address| address.parse().ok());
    parsed.collect()
}

#[cfg(test)]
mod tests;
