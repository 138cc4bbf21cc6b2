//! Lists the outbounds of a sidecar, so that each can be translated on its own.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_index::{SidecarView, ViewChanges, VipOutbound};
use torii_ir::Diagnostics;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::TransparentProxying;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::transparent_proxying::IpFamilyMode;

use crate::outbound::{AddressOutbound, ServedOutbound, outbounds};

/// Identifies an outbound of a proxy. Outbounds are rendered in key order, and the last of several
/// resources with the same name wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutboundKey {
    /// The outbound at this index in the Dataplane.
    Declared(usize),
    /// The outbound for a VIP and port of a mesh hostname.
    Vip {
        /// The first hostname of the VIP.
        name: Arc<str>,
        /// Index into the hostname's VIPs.
        address: usize,
        /// One of the hostname's ports.
        port: u16,
    },
    /// The outbound for an address of a Kubernetes Service, a pod or an ExternalService.
    Address(SocketAddr),
}

impl OutboundKey {
    /// Returns the keys of all outbounds in order, and reports the invalid ones in the Dataplane.
    pub fn all(view: &SidecarView, report: &mut Diagnostics) -> Vec<Self> {
        let Some(client) = &view.outbound else {
            return Vec::new();
        };
        let declared = outbounds(&view.proxy, &view.proxy.id.key(), report).into_iter();
        let mut keys: Vec<Self> = declared
            .filter_map(|outbound| outbound.index.map(Self::Declared))
            .collect();
        if view.proxy.transparent_proxying().is_some() {
            for (name, vip) in &client.hostnames {
                keys.extend(Self::of_vip(name, vip));
            }
        }
        keys.extend(client.addresses.keys().copied().map(Self::Address));
        keys
    }

    /// Returns the keys of the outbounds for the mesh hostnames and addresses that changed.
    pub fn changed(view: &SidecarView, changes: &ViewChanges) -> BTreeSet<Self> {
        if view.proxy.transparent_proxying().is_none() {
            return BTreeSet::new();
        }
        let Some(client) = &view.outbound else {
            return BTreeSet::new();
        };
        let names = changes
            .hostnames
            .iter()
            .filter_map(|name| client.hostnames.get_key_value(name));
        let addresses = changes
            .addresses
            .iter()
            .copied()
            .filter(|address| client.addresses.contains_key(address));
        names
            .flat_map(|(name, vip)| Self::of_vip(name, vip))
            .chain(addresses.map(Self::Address))
            .collect()
    }

    /// Returns one key per VIP and port of a hostname.
    fn of_vip(name: &Arc<str>, vip: &VipOutbound) -> impl Iterator<Item = Self> {
        (0..vip.addresses.len()).flat_map(move |address| {
            vip.ports.iter().map(move |(port, _)| Self::Vip {
                name: name.clone(),
                address,
                port: *port,
            })
        })
    }

    /// Calls `visit` for each listener of the outbound: one per IP family.
    pub fn for_each_listener(
        &self,
        view: &SidecarView,
        host_has_ipv6: bool,
        mut visit: impl FnMut(ServedOutbound<'_>),
    ) {
        let redirection = view.proxy.transparent_proxying();
        let ipv6 = redirection.is_some_and(|ports| is_dual_stack(ports, host_has_ipv6));
        match self {
            Self::Declared(index) => {
                if let Some(outbound) = ServedOutbound::from_dataplane(&view.proxy, *index) {
                    visit(outbound);
                }
            }
            Self::Address(address) => {
                let outbound = AddressOutbound::find(view, *address);
                if let Some(outbound) = outbound
                    && (ipv6 || address.is_ipv4())
                {
                    visit(outbound.served());
                }
            }
            Self::Vip {
                name,
                address,
                port,
            } => {
                let found = view.outbound.as_ref().and_then(|client| {
                    let vip = client.hostnames.get(name)?;
                    Some((*vip.addresses.get(*address)?, vip.target(*port)?.tags()))
                });
                if let Some((address, tags)) = found {
                    let mut addresses = vec![IpAddr::V4(address)];
                    if ipv6 {
                        addresses.extend(view.vip_cidrs.to_v6(address).map(IpAddr::V6));
                    }
                    // Envoy rejects adding an address to an existing listener, so each address gets
                    // its own listener.
                    for address in addresses {
                        let address = address.to_string();
                        visit(ServedOutbound::for_vip(&address, *port, &tags));
                    }
                }
            }
        }
    }
}

/// Returns whether IPv6 connections are redirected too. Without an `ipFamilyMode`, they are if the
/// host has IPv6, because that is the default of both installers.
pub fn is_dual_stack(redirection: &TransparentProxying, host_has_ipv6: bool) -> bool {
    redirection.redirect_port_inbound_v6 != 0
        || match redirection.ip_family_mode() {
            IpFamilyMode::DualStack | IpFamilyMode::IPv6 => true,
            IpFamilyMode::IPv4 => false,
            IpFamilyMode::UnSpecified => host_has_ipv6,
        }
}
