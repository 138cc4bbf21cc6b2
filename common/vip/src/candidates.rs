//! Derives candidate VIPs from a hash of the hostname, so that control planes almost always choose
//! the same VIP without coordinating.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use sha2::{Digest as _, Sha256};

/// CIDR from which the global control plane allocates VIPs for all zones. Kuma uses the next three
/// /8 networks for its services.
pub(crate) const GLOBAL_CIDR: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 8);
/// CIDR from which a zone allocates its own VIPs while no global control plane does.
pub(crate) const ZONE_FALLBACK_CIDR: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(244, 0, 0, 0), 8);
/// Number of candidates tried per hostname. In a nearly full CIDR, all of them may be taken.
const MAX_CANDIDATES: usize = 200;

/// The control plane that allocates a VIP. Each allocator has its own CIDR, so a disconnected zone
/// never allocates a VIP that the global control plane has meanwhile leased to another hostname.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VipAllocator {
    /// The global control plane, which allocates from 240.0.0.0/8 for all zones.
    Global,
    /// A zone, which allocates from this CIDR for its own use.
    Zone(Ipv4Net),
}

impl VipAllocator {
    /// The allocator of a zone that gets no VIPs from a global control plane: 244.0.0.0/8.
    pub const ZONE_FALLBACK: Self = Self::Zone(ZONE_FALLBACK_CIDR);

    fn network(self) -> Ipv4Net {
        match self {
            Self::Global => GLOBAL_CIDR,
            Self::Zone(network) => network,
        }
    }

    /// Returns whether this allocator may allocate `address`.
    pub(crate) fn can_allocate(self, address: Ipv4Addr) -> bool {
        self.network().contains(&address)
    }

    /// Returns whether this allocator manages the lease of `address`. A zone manages every VIP that
    /// it has allocated, including those from a previous CIDR.
    pub(crate) fn manages(self, address: Ipv4Addr) -> bool {
        GLOBAL_CIDR.contains(&address) == (self == Self::Global)
    }

    /// Returns the candidate VIPs for `name` in order of preference. Skips addresses that end in .0
    /// or .255, which look like network or broadcast addresses.
    pub fn candidates(self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        let network = self.network();
        let first = u32::from(network.network());
        let host_mask = u32::from(network.hostmask());
        let hasher = Sha256::new().chain_update(name).chain_update([0]);
        let hashed = (0_u32..).map(move |attempt| {
            let hash = hasher
                .clone()
                .chain_update(attempt.to_be_bytes())
                .finalize();
            let host = u32::from_be_bytes([0, hash[0], hash[1], hash[2]]);
            Ipv4Addr::from(first | (host & host_mask))
        });
        let usable = hashed.filter(|address| !matches!(address.octets()[3], 0 | 255));
        usable.take(MAX_CANDIDATES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Zones keep VIPs for years, and changing the hash would change the VIP of every hostname.
    #[test]
    fn candidates_are_stable() {
        let first = |name| VipAllocator::Global.candidates(name).next().unwrap();
        assert_eq!(first("backend.mesh").to_string(), "240.215.12.185");
        let zone_vip = VipAllocator::ZONE_FALLBACK
            .candidates("backend.mesh")
            .next()
            .unwrap();
        assert_eq!(zone_vip.octets()[1..], first("backend.mesh").octets()[1..]);
        let small = VipAllocator::Zone("10.9.0.0/16".parse().unwrap());
        let small_vip = small.candidates("backend.mesh").next().unwrap();
        assert_eq!(small_vip.to_string(), "10.9.12.185");
    }

    #[test]
    fn candidates_exclude_network_and_broadcast_addresses() {
        for network in ["240.0.0.0/8", "10.9.8.0/22", "10.9.8.0/24"] {
            let network: Ipv4Net = network.parse().unwrap();
            let names = (0..50).map(|number| format!("{number}.mesh"));
            let allocator = VipAllocator::Zone(network);
            let mut all = names.flat_map(|name| allocator.candidates(&name).collect::<Vec<_>>());
            assert!(
                all.all(
                    |address| network.contains(&address) && !matches!(address.octets()[3], 0 | 255)
                ),
                "{network}"
            );
        }
    }
}
