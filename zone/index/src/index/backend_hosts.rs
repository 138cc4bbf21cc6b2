//! The addresses of a Gateway's hosts and ExternalName Services, to find those that lead to its proxies.

use std::net::IpAddr;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use torii_gateway_api::{ResolvedGateway, ResolvedService};

use super::counts::{self, Counts};
use crate::host_addresses::HostAddresses;
use crate::model::parse_ip;

/// The number of backends at each address and port.
#[derive(Clone, Debug, Default)]
pub(super) struct BackendHosts {
    ips: Counts<(IpAddr, u32)>,
    names: Counts<(String, u32)>,
}

impl BackendHosts {
    /// Applies the difference between two versions of the Gateway.
    pub(super) fn update(
        &mut self,
        before: Option<&ResolvedGateway>,
        after: Option<&ResolvedGateway>,
    ) {
        let none = OrdMap::new();
        let before = before.map_or(&none, |gateway| &gateway.services);
        for item in before.diff(after.map_or(&none, |gateway| &gateway.services)) {
            match item {
                DiffItem::Add(_, new) => self.count(new, 1),
                DiffItem::Remove(_, old) => self.count(old, -1),
                DiffItem::Update { old, new } => {
                    self.count(old.1, -1);
                    self.count(new.1, 1);
                }
            }
        }
    }

    fn count(&mut self, service: &ResolvedService, change: i64) {
        for host in &service.hosts {
            match parse_ip(&host.name) {
                Some(ip) => counts::add(&mut self.ips, &(ip, host.port), change),
                None => counts::add(&mut self.names, &(host.name.clone(), host.port), change),
            }
        }
    }

    /// Returns whether a backend has this address without a DNS lookup.
    pub(super) fn contains(&self, ip: IpAddr, port: u32) -> bool {
        self.ips.contains_key(&(ip, port))
    }

    /// Returns the name and port of each other backend that the zone has resolved.
    pub(super) fn resolved(&self, addresses: &HostAddresses) -> Vec<&(String, u32)> {
        let mut found = Vec::new();
        for (name, _) in addresses.iter() {
            let ports = (name.to_string(), 0)..=(name.to_string(), u32::MAX);
            found.extend(self.names.range(ports).map(|(address, _)| address));
        }
        found
    }
}
