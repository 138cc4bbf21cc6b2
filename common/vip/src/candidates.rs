//! Addresses that a name is tried with: the same ones wherever it is asked, so that planes which never met nearly always agree.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use sha2::{Digest as _, Sha256};

/// Network from which the global gives addresses away, for all zones. (Kuma has its services in the three networks behind it.)
pub(crate) const SHARED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 8);
/// Network from which a zone does so for itself while no global does.
pub(crate) const ALONE: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(244, 0, 0, 0), 8);
/// With how many addresses a name is tried. Of a network that is nearly full it may get none.
const ATTEMPTS: usize = 200;

/// Giver of addresses. Each has a range of its own: what a zone gives away while it is alone is never what the global has
/// given to another name meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VipAllocator {
    /// The global, for all zones: 240.0.0.0/8.
    Global,
    /// A zone for itself, from this network.
    Zone(Ipv4Net),
}

impl VipAllocator {
    /// A zone without a global that gives any: 244.0.0.0/8.
    pub const ALONE: Self = Self::Zone(ALONE);

    /// Network of its addresses.
    fn network(self) -> Ipv4Net {
        match self {
            Self::Global => SHARED,
            Self::Zone(network) => network,
        }
    }

    /// Whether it may give this address away.
    pub(crate) fn gives(self, address: Ipv4Addr) -> bool {
        self.network().contains(&address)
    }

    /// Whether it says what becomes of this address: a zone does of all that it has ever given away, also from another network.
    pub(crate) fn keeps(self, address: Ipv4Addr) -> bool {
        SHARED.contains(&address) == (self == Self::Global)
    }

    /// The addresses for a name, in the order in which they are tried. None looks like that of a network or a broadcast.
    pub fn candidates(self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        let network = self.network();
        let (first, hosts) = (u32::from(network.network()), u32::from(network.hostmask()));
        let start = Sha256::new().chain_update(name).chain_update([0]);
        let hashed = (0_u32..).map(move |attempt| {
            let hash = start.clone().chain_update(attempt.to_be_bytes()).finalize();
            let host = u32::from_be_bytes([0, hash[0], hash[1], hash[2]]);
            Ipv4Addr::from(first | (host & hosts))
        });
        let good = hashed.filter(|address| !matches!(address.octets()[3], 0 | 255));
        good.take(ATTEMPTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Zones keep addresses for years: another rule would move every name.
    #[test]
    fn the_candidates_of_a_name_stay_what_they_are() {
        let first = |name| VipAllocator::Global.candidates(name).next().unwrap();
        assert_eq!(first("backend.mesh").to_string(), "240.215.12.185");
        let of_zone = VipAllocator::ALONE
            .candidates("backend.mesh")
            .next()
            .unwrap();
        assert_eq!(of_zone.octets()[1..], first("backend.mesh").octets()[1..]);
        let small = VipAllocator::Zone("10.9.0.0/16".parse().unwrap());
        let of_small = small.candidates("backend.mesh").next().unwrap();
        assert_eq!(of_small.to_string(), "10.9.12.185");
    }

    #[test]
    fn no_candidate_looks_like_a_network_or_a_broadcast() {
        for network in ["240.0.0.0/8", "10.9.8.0/22", "10.9.8.0/24"] {
            let network: Ipv4Net = network.parse().unwrap();
            let names = (0..50).map(|number| format!("{number}.mesh"));
            let of = VipAllocator::Zone(network);
            let mut all = names.flat_map(|name| of.candidates(&name).collect::<Vec<_>>());
            assert!(
                all.all(|one| network.contains(&one) && !matches!(one.octets()[3], 0 | 255)),
                "{network}"
            );
        }
    }
}
