//! Networks of the names' addresses: those that all zones have in common, or those that one zone's operator wants.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::Config as Spec;
use torii_resource::kinds::Config;
use torii_resource::{Kind as _, Resource, ResourceKey};

use crate::candidates::{ALONE, SHARED, VipAllocator};

/// Name of the resource that says where they are.
const NAME: &str = "torii-address-ranges";
/// Time that addresses go on leading to names which have got others: an hour after DNS has forgotten them, which takes half a
/// minute.
const REMEMBERED: SignedDuration = SignedDuration::from_secs(3_600 + 30);

/// The networks that an operator has chosen for the addresses of names.
///
/// ```
/// use torii_names::VipRanges;
/// assert!(VipRanges::read(["10.240.0.0/16", "fd00:240::/64"]).is_ok());
/// assert!(VipRanges::read(["127.0.0.0/8"]).is_err());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VipCidrs {
    v4: Ipv4Net,
    /// None: names have no addresses for applications that speak only IPv6.
    v6: Option<Ipv6Net>,
}

/// Why no names can have addresses in a network.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} cannot be for names: {reason}; take a private network of which no part is in use, e.g. 10.240.0.0/16"
)]
pub struct VipCidrError {
    text: String,
    reason: String,
}

impl Default for VipCidrs {
    /// Network that all zones have in common.
    fn default() -> Self {
        Self {
            v4: SHARED,
            v6: None,
        }
    }
}

impl fmt::Display for VipCidrs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.v4.fmt(f)?;
        self.v6.map_or(Ok(()), |v6| write!(f, ",{v6}"))
    }
}

impl VipCidrs {
    /// Reads one network, or one of IPv4 and one of IPv6.
    ///
    /// # Errors
    /// Which of them cannot be for names.
    pub fn read<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Result<Self, VipCidrError> {
        let (mut v4, mut v6) = (None, None);
        for text in texts {
            let text = text.as_ref().trim();
            let wrong = |reason: String| VipCidrError {
                text: text.to_owned(),
                reason,
            };
            let network: IpNet = text
                .parse()
                .map_err(|_| wrong("it is no network".to_owned()))?;
            if network.trunc() != network {
                let reason = format!("the network of this address is {}", network.trunc());
                return Err(wrong(reason));
            }
            if network != IpNet::V4(SHARED)
                && let Some(reason) = obstacle(network)
            {
                return Err(wrong(reason.to_owned()));
            }
            let again = match network {
                IpNet::V4(network) => v4.replace(network).is_some(),
                IpNet::V6(network) => v6.replace(network).is_some(),
            };
            if again {
                return Err(wrong("there is one before it already".to_owned()));
            }
        }
        Ok(Self {
            v4: v4.unwrap_or(SHARED),
            v6,
        })
    }

    /// The networks.
    pub fn networks(self) -> impl Iterator<Item = IpNet> {
        let v6 = self.v6.map(IpNet::V6);
        std::iter::once(IpNet::V4(self.v4)).chain(v6)
    }

    /// Network of the zone's own, from which it gives addresses away itself; none: its names use the one of all zones.
    pub fn own(self) -> Option<Ipv4Net> {
        (self.v4 != SHARED).then_some(self.v4)
    }

    /// Number of names that they are good for: with more than half of it in use, a network is full before long, because
    /// addresses stay with names that nobody uses any more.
    pub fn room(self) -> usize {
        let networks = 1_usize << (24 - self.v4.prefix_len());
        networks * 254 / 2
    }
}

/// Why names cannot have their addresses in a network, wherever that is.
fn obstacle(network: IpNet) -> Option<&'static str> {
    let (least, most) = match network {
        IpNet::V4(_) => (24, 8),
        // Each ends with the whole IPv4 address of its name.
        IpNet::V6(_) => (96, 8),
    };
    let length = network.prefix_len();
    if length > least {
        return Some("it is too small: /24 is the least, and /96 for IPv6");
    }
    if length < most {
        return Some("it is too large: /8 is the most");
    }
    let taken = [
        ("0.0.0.0/8", "addresses there lead nowhere"),
        ("127.0.0.0/8", "it is the machine itself"),
        ("169.254.0.0/16", "it is for neighbours on one cable"),
        ("224.0.0.0/4", "it is for groups (multicast)"),
        ("240.0.0.0/8", "the global gives addresses away there"),
        ("244.0.0.0/8", "zones without a global have theirs there"),
        (
            "::/8",
            "it is for the machine itself, and for IPv4 in another form",
        ),
        ("fe80::/10", "it is for neighbours on one cable"),
        ("ff00::/8", "it is for groups (multicast)"),
    ];
    taken.into_iter().find_map(|(other, reason)| {
        let other: IpNet = other.parse().ok()?;
        (other.contains(&network) || network.contains(&other)).then_some(reason)
    })
}

/// The networks whose addresses lead to names in a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveVipCidrs(Vec<ServedRange>);

/// A network whose addresses lead to names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ServedRange {
    network: IpNet,
    /// Names have other addresses now, and these lead to them until then.
    until: Option<Timestamp>,
}

/// The same as it is stored.
#[derive(Deserialize, Serialize)]
struct StoredRange {
    network: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<Timestamp>,
}

impl Default for ActiveVipCidrs {
    fn default() -> Self {
        Self::now(VipCidrs::default())
    }
}

impl ActiveVipCidrs {
    fn now(chosen: VipCidrs) -> Self {
        // What a zone gives away while it is alone is beside what all have.
        let alone = chosen.own().is_none().then_some(IpNet::V4(ALONE));
        let lasting = |network| ServedRange {
            network,
            until: None,
        };
        Self(chosen.networks().chain(alone).map(lasting).collect())
    }

    /// The key of the resource that says so.
    pub fn key() -> ResourceKey {
        ResourceKey::of::<Config>("", NAME)
    }

    /// Whether a resource says so.
    pub(crate) fn concerns(key: &ResourceKey) -> bool {
        key.name == NAME && key.kind.as_str() == Config::DESCRIPTOR.name
    }

    /// Reads the networks from their resource. Without one, or from one that cannot be read: those that all zones have in
    /// common.
    pub fn of(resource: Option<&Resource>) -> Self {
        let read = || {
            let spec = resource?.decode::<Config>().ok()?;
            let stored: Vec<StoredRange> = serde_json::from_str(&spec.config).ok()?;
            let ranges = stored.into_iter().map(|one| {
                Some(ServedRange {
                    network: one.network.parse().ok()?,
                    until: one.until,
                })
            });
            let ranges: Vec<_> = ranges.collect::<Option<_>>()?;
            (!ranges.is_empty()).then_some(Self(ranges))
        };
        read().unwrap_or_default()
    }

    /// The resource that says so.
    pub fn resource(&self) -> Resource {
        let stored = self.0.iter().map(|one| StoredRange {
            network: one.network.to_string(),
            until: one.until,
        });
        let stored: Vec<_> = stored.collect();
        let spec = Spec {
            // Texts and times: that cannot fail.
            config: serde_json::to_string(&stored).unwrap_or_default(),
        };
        Resource::new::<Config>("", NAME, &spec)
    }

    /// Networks whose addresses lead to names: first the one in which names have theirs now.
    pub fn networks(&self) -> impl Iterator<Item = IpNet> {
        self.0.iter().map(|one| one.network)
    }

    /// The same for IPv4.
    pub(crate) fn networks_v4(&self) -> impl Iterator<Item = Ipv4Net> {
        self.networks().filter_map(|network| match network {
            IpNet::V4(network) => Some(network),
            IpNet::V6(_) => None,
        })
    }

    fn networks_v6(&self) -> impl Iterator<Item = Ipv6Net> {
        self.networks().filter_map(|network| match network {
            IpNet::V4(_) => None,
            IpNet::V6(network) => Some(network),
        })
    }

    /// Whether an address can only be that of a name.
    pub fn contain(&self, address: IpAddr) -> bool {
        self.networks().any(|network| network.contains(&address))
    }

    /// The IPv6 addresses of whoever has this one, that of now first: it is at their end, so each is one name's as this is.
    pub fn v6_of(&self, address: Ipv4Addr) -> impl Iterator<Item = Ipv6Addr> {
        let last = u128::from(u32::from(address));
        self.networks_v6()
            .map(move |network| Ipv6Addr::from(u128::from(network.network()) | last))
    }

    /// The one of these that applications are told; none: the operator wants none any more. Those that they remember lead there for a
    /// while.
    pub fn told_v6_of(&self, address: Ipv4Addr) -> Option<Ipv6Addr> {
        let wanted = self.chosen().v6.is_some();
        wanted.then(|| self.v6_of(address).next()).flatten()
    }

    /// The IPv4 address of whoever has this IPv6 address.
    pub fn v4_of(&self, address: Ipv6Addr) -> Option<Ipv4Addr> {
        let [.., a, b, c, d] = address.octets();
        let v4 = Ipv4Addr::new(a, b, c, d);
        self.v6_of(v4).any(|one| one == address).then_some(v4)
    }

    /// Networks that the operator has chosen.
    pub fn chosen(&self) -> VipCidrs {
        let lasting = |one: &&ServedRange| one.until.is_none();
        let mut ranges = VipCidrs::default();
        // Behind what all zones have is what one has while it is alone.
        for range in self.0.iter().filter(lasting).rev() {
            match range.network {
                IpNet::V4(network) => ranges.v4 = network,
                IpNet::V6(network) => ranges.v6 = Some(network),
            }
        }
        ranges
    }

    /// Giver of the addresses that the global does not give.
    pub fn allotter(&self) -> VipAllocator {
        self.chosen()
            .own()
            .map_or(VipAllocator::ALONE, VipAllocator::Zone)
    }

    /// The same after the operator has chosen this: where addresses were, they lead to names for a while, unless there were none.
    #[must_use]
    pub fn succeeded_by(&self, chosen: VipCidrs, were_used: bool, now: Timestamp) -> Self {
        let mut next = Self::now(chosen);
        let end = now.checked_add(REMEMBERED).unwrap_or(Timestamp::MAX);
        for former in self.0.iter().filter(|_| were_used) {
            if next.networks().all(|network| network != former.network) {
                next.0.push(ServedRange {
                    network: former.network,
                    until: former.until.or(Some(end)),
                });
            }
        }
        next.lasting(now)
    }

    /// The same without networks whose time is over.
    #[must_use]
    pub fn lasting(&self, now: Timestamp) -> Self {
        let lasts = |one: &&ServedRange| one.until.is_none_or(|end| end > now);
        Self(self.0.iter().filter(lasts).copied().collect())
    }

    /// Time at which the next network is of no use any more.
    pub fn again(&self) -> Option<Timestamp> {
        self.0.iter().filter_map(|one| one.until).min()
    }
}

#[cfg(test)]
mod tests;
