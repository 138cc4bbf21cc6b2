//! Validates and applies the zone's `--vip-cidr` setting (decision 015).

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

/// IPv4 and IPv6 prefix lengths of the largest Kubernetes Service CIDR, which starts at the API
/// server's address.
const SERVICE_CIDR_PREFIX: (u8, u8) = (12, 108);
/// IPv4 and IPv6 prefix lengths assumed for the pod CIDR. Each node gets a subnet of it.
const POD_CIDR_PREFIX: (u8, u8) = (16, 56);
/// Networks that are not routed on the internet: private, carrier-grade NAT, benchmarking and
/// reserved.
const PRIVATE_NETWORKS: [&str; 7] = [
    "10.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "100.64.0.0/10",
    "198.18.0.0/15",
    "240.0.0.0/4",
    "fc00::/7",
];

/// A failure to apply `--vip-cidr`.
#[derive(Debug, thiserror::Error)]
pub enum ZoneVipCidrError {
    /// The CIDR overlaps addresses in use, or is too small.
    #[error("invalid --vip-cidr {cidrs}: {reason}. Use an unused private network")]
    Conflict {
        /// The configured CIDRs.
        cidrs: VipCidrs,
        /// What the CIDR overlaps, or how many hostnames it must hold.
        reason: String,
    },
    /// The setting could not be stored.
    #[error("failed to store the VIP CIDRs: {0}")]
    Store(#[from] StoreError),
}

/// Stores the configured VIP CIDRs if they changed. Unchanged CIDRs are not validated again, so a
/// zone that ran before always starts. `restored` means that the zone ran with another store, so
/// VIPs may be in use that this store does not know.
pub(crate) async fn apply(
    config: &ZoneConfig,
    store: &Store,
    host: &HostInfo,
    restored: bool,
    now: Timestamp,
) -> Result<(), ZoneVipCidrError> {
    let view = store.view();
    let key = ActiveVipCidrs::key();
    let stored = view.get(&key).map(|item| &**item);
    let active = ActiveVipCidrs::from_resource(stored);
    let current = active.configured();
    let cidrs = config.vip_cidrs;
    for network in cidrs.networks().filter(|network| !is_private(*network)) {
        tracing::warn!(
            %network,
            "--vip-cidr is not a private network, so applications cannot reach internet hosts in that range; use an unused private network such as 10.240.0.0/16 or fd00:240::/64"
        );
    }
    if current == cidrs {
        return Ok(());
    }
    if let Some(reason) = find_conflict(cidrs, current, host, config.kubernetes, &view) {
        return Err(ZoneVipCidrError::Conflict { cidrs, reason });
    }
    let vips_in_use = restored || vip_changes::leases(&view).iter().next().is_some();
    let next = active.switch_to(cidrs, vips_in_use, now);
    let proposal = Proposal {
        changes: system_change::copy(next.to_resource(), stored)
            .into_iter()
            .collect(),
        by: "--vip-cidr flag".to_owned(),
        ..Proposal::default()
    };
    store.propose(proposal).await?;
    tracing::info!(networks = %cidrs, "VIP CIDRs changed");
    Ok(())
}

fn is_private(network: IpNet) -> bool {
    let mut private = PRIVATE_NETWORKS
        .iter()
        .filter_map(|item| item.parse::<IpNet>().ok());
    private.any(|private| private.contains(&network))
}

/// Returns why `cidrs` cannot replace `current`: an overlap with addresses in use, or too little
/// capacity.
fn find_conflict(
    cidrs: VipCidrs,
    current: VipCidrs,
    host: &HostInfo,
    kubernetes: Option<IpAddr>,
    view: &View,
) -> Option<String> {
    // Check only new networks. The default and the current ones are already in use.
    let accepted = [VipCidrs::default(), current];
    let mut new = cidrs.networks().filter(|network| {
        let mut accepted = accepted.iter().flat_map(|item| item.networks());
        accepted.all(|other| other != *network)
    });
    let overlap = new.find_map(|network| find_overlap(network, host, kubernetes, view));
    overlap.or_else(|| {
        if cidrs.zone_cidr() == current.zone_cidr() {
            return None;
        }
        let hostnames = vip_changes::sources(view).names().len();
        (hostnames > cidrs.capacity()).then(|| {
            let capacity = cidrs.capacity();
            format!("{hostnames} hostnames need a VIP, but it holds only {capacity}")
        })
    })
}

/// Describes an address in use within `network`, if there is one.
fn find_overlap(
    network: IpNet,
    host: &HostInfo,
    kubernetes: Option<IpAddr>,
    view: &View,
) -> Option<String> {
    if let Some(conflict) = host.find_conflict(network) {
        return Some(format!("it overlaps {conflict}"));
    }
    let overlaps = |address: IpAddr, (v4, v6): (u8, u8)| {
        let length = if address.is_ipv4() { v4 } else { v6 };
        let enclosing = IpNet::new(address, length).ok()?.trunc();
        (enclosing.contains(&network) || network.contains(&enclosing)).then_some(enclosing)
    };
    if let Some(api) = kubernetes {
        if let Some(services) = overlaps(api, SERVICE_CIDR_PREFIX) {
            return Some(format!(
                "Kubernetes Services may use {services}, because the API server is at {api}"
            ));
        }
        let mut pods = host.addresses.iter().filter(|item| !item.is_loopback());
        if let Some(pods) = pods.find_map(|pod| overlaps(*pod, POD_CIDR_PREFIX)) {
            return Some(format!("Kubernetes pods use {pods}"));
        }
    }
    let mut proxies = [
        Dataplane::DESCRIPTOR.name,
        ZoneIngress::DESCRIPTOR.name,
        ZoneEgress::DESCRIPTOR.name,
    ]
    .into_iter()
    .flat_map(|kind| view.list(kind));
    proxies.find_map(|proxy| {
        let address = proxy_addresses(proxy)
            .into_iter()
            .find(|address| network.contains(address))?;
        Some(format!("{} has the address {address}", proxy.key))
    })
}

/// Returns the IP addresses at which a proxy can be reached.
fn proxy_addresses(proxy: &Resource) -> Vec<IpAddr> {
    let kind = proxy.key.kind.as_str();
    let candidates = if kind == Dataplane::DESCRIPTOR.name {
        let Spec { networking, .. } = proxy.decode::<Dataplane>().unwrap_or_default();
        let networking = networking.unwrap_or_default();
        let inbounds = networking
            .inbound
            .into_iter()
            .map(|inbound| inbound.address);
        let addresses = [networking.address, networking.advertised_address];
        addresses.into_iter().chain(inbounds).collect()
    } else if kind == ZoneIngress::DESCRIPTOR.name {
        let Ingress { networking, .. } = proxy.decode::<ZoneIngress>().unwrap_or_default();
        let networking = networking.unwrap_or_default();
        vec![networking.address, networking.advertised_address]
    } else {
        let Egress { networking, .. } = proxy.decode::<ZoneEgress>().unwrap_or_default();
        vec![networking.unwrap_or_default().address]
    };
    let parsed = candidates.iter().filter_map(|address| address.parse().ok());
    parsed.collect()
}

#[cfg(test)]
mod tests;
