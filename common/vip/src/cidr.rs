//! VIP CIDRs: either the default that all zones share, or those that an operator configures for one
//! zone.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::Config as Spec;
use torii_resource::kinds::Config;
use torii_resource::{Kind as _, Resource, ResourceKey};

use crate::candidates::{GLOBAL_CIDR, VipAllocator, ZONE_FALLBACK_CIDR};

/// Name of the Config resource that stores the active CIDRs.
const RESOURCE_NAME: &str = "torii-address-ranges";
/// How long VIPs in a previous CIDR stay routable: one hour plus the DNS TTL of 30 seconds.
const PREVIOUS_CIDR_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(3_600 + 30);

/// The VIP CIDRs that an operator configured.
///
/// ```
/// use torii_vip::VipCidrs;
/// assert!(VipCidrs::parse(["10.240.0.0/16", "fd00:240::/64"]).is_ok());
/// assert!(VipCidrs::parse(["127.0.0.0/8"]).is_err());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VipCidrs {
    v4: Ipv4Net,
    /// If `None`, hostnames have no VIPs for IPv6-only applications.
    v6: Option<Ipv6Net>,
}

/// A CIDR that cannot be used for VIPs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid VIP CIDR {text:?}: {reason}. Use an unused private network such as 10.240.0.0/16")]
pub struct VipCidrError {
    text: String,
    reason: String,
}

impl Default for VipCidrs {
    /// Returns the CIDR that all zones share.
    fn default() -> Self {
        Self {
            v4: GLOBAL_CIDR,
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
    /// Parses at most one IPv4 CIDR and one IPv6 CIDR.
    ///
    /// # Errors
    /// Fails if a CIDR is malformed, too small, too large or reserved, or if an IP family is given
    /// twice.
    pub fn parse<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Result<Self, VipCidrError> {
        let mut v4 = None;
        let mut v6 = None;
        for text in texts {
            let text = text.as_ref().trim();
            let invalid = |reason: String| VipCidrError {
                text: text.to_owned(),
                reason,
            };
            let network: IpNet = text
                .parse()
                .map_err(|_| invalid("not in CIDR notation".to_owned()))?;
            if network.trunc() != network {
                let reason = format!(
                    "host bits are set; the network address is {}",
                    network.trunc()
                );
                return Err(invalid(reason));
            }
            if network != IpNet::V4(GLOBAL_CIDR)
                && let Some(reason) = unusable_reason(network)
            {
                return Err(invalid(reason.to_owned()));
            }
            let is_duplicate = match network {
                IpNet::V4(network) => v4.replace(network).is_some(),
                IpNet::V6(network) => v6.replace(network).is_some(),
            };
            if is_duplicate {
                return Err(invalid("only one CIDR per IP family is allowed".to_owned()));
            }
        }
        Ok(Self {
            v4: v4.unwrap_or(GLOBAL_CIDR),
            v6,
        })
    }

    /// Returns the IPv4 CIDR, followed by the IPv6 CIDR if there is one.
    pub fn networks(self) -> impl Iterator<Item = IpNet> {
        let v6 = self.v6.map(IpNet::V6);
        std::iter::once(IpNet::V4(self.v4)).chain(v6)
    }

    /// Returns the CIDR from which the zone allocates its own VIPs, or `None` if it uses the global
    /// CIDR.
    pub fn zone_cidr(self) -> Option<Ipv4Net> {
        (self.v4 != GLOBAL_CIDR).then_some(self.v4)
    }

    /// Returns how many hostnames the CIDR can hold: half of its addresses. A fuller CIDR soon runs
    /// out, because unused hostnames keep their VIPs reserved.
    pub fn capacity(self) -> usize {
        let networks = 1_usize << (24 - self.v4.prefix_len());
        networks * 254 / 2
    }
}

/// Returns why `network` cannot be used for VIPs on any host, or `None` if it can.
fn unusable_reason(network: IpNet) -> Option<&'static str> {
    let (max_prefix, min_prefix) = match network {
        IpNet::V4(_) => (24, 8),
        // An IPv6 VIP ends with the hostname's full IPv4 VIP.
        IpNet::V6(_) => (96, 8),
    };
    let length = network.prefix_len();
    if length > max_prefix {
        return Some("too small; the minimum size is /24 for IPv4 and /96 for IPv6");
    }
    if length < min_prefix {
        return Some("too large; the maximum size is /8");
    }
    let reserved = [
        ("0.0.0.0/8", "its addresses are not routable"),
        ("127.0.0.0/8", "overlaps the loopback range"),
        ("169.254.0.0/16", "overlaps the link-local range"),
        ("224.0.0.0/4", "overlaps the multicast range"),
        (
            "240.0.0.0/8",
            "overlaps the global control plane's VIP range",
        ),
        ("244.0.0.0/8", "overlaps the fallback VIP range of zones"),
        ("::/8", "overlaps the loopback and IPv4-mapped range"),
        ("fe80::/10", "overlaps the link-local range"),
        ("ff00::/8", "overlaps the multicast range"),
    ];
    reserved.into_iter().find_map(|(other, reason)| {
        let other: IpNet = other.parse().ok()?;
        (other.contains(&network) || network.contains(&other)).then_some(reason)
    })
}

/// The CIDRs in which a zone routes VIPs: the current ones, followed by previous ones that have not
/// expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveVipCidrs(Vec<ActiveCidr>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ActiveCidr {
    network: IpNet,
    /// Set for a previous CIDR: the time until which its VIPs stay routable.
    until: Option<Timestamp>,
}

/// Stored form of [`ActiveCidr`].
#[derive(Deserialize, Serialize)]
struct StoredCidr {
    network: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<Timestamp>,
}

impl Default for ActiveVipCidrs {
    fn default() -> Self {
        Self::new(VipCidrs::default())
    }
}

impl ActiveVipCidrs {
    fn new(configured: VipCidrs) -> Self {
        // A zone that uses the global CIDR also needs the fallback CIDR for when it is
        // disconnected.
        let fallback = configured
            .zone_cidr()
            .is_none()
            .then_some(IpNet::V4(ZONE_FALLBACK_CIDR));
        let permanent = |network| ActiveCidr {
            network,
            until: None,
        };
        Self(
            configured
                .networks()
                .chain(fallback)
                .map(permanent)
                .collect(),
        )
    }

    /// Returns the key of the resource that stores the active CIDRs.
    pub fn key() -> ResourceKey {
        ResourceKey::of::<Config>("", RESOURCE_NAME)
    }

    /// Returns whether `key` equals [`Self::key`].
    pub(crate) fn is_key(key: &ResourceKey) -> bool {
        key.name == RESOURCE_NAME && key.kind.as_str() == Config::DESCRIPTOR.name
    }

    /// Decodes the CIDRs from their resource. Returns the default if the resource is missing or
    /// invalid.
    pub fn from_resource(resource: Option<&Resource>) -> Self {
        let decode = || {
            let spec = resource?.decode::<Config>().ok()?;
            let stored: Vec<StoredCidr> = serde_json::from_str(&spec.config).ok()?;
            let cidrs: Vec<_> = stored
                .into_iter()
                .map(|cidr| {
                    Some(ActiveCidr {
                        network: cidr.network.parse().ok()?,
                        until: cidr.until,
                    })
                })
                .collect::<Option<_>>()?;
            (!cidrs.is_empty()).then_some(Self(cidrs))
        };
        decode().unwrap_or_default()
    }

    /// Returns the Config resource that stores these CIDRs.
    pub fn to_resource(&self) -> Resource {
        let stored: Vec<_> = self
            .0
            .iter()
            .map(|cidr| StoredCidr {
                network: cidr.network.to_string(),
                until: cidr.until,
            })
            .collect();
        let spec = Spec {
            // Serializing strings and timestamps cannot fail.
            config: serde_json::to_string(&stored).unwrap_or_default(),
        };
        Resource::new::<Config>("", RESOURCE_NAME, &spec)
    }

    /// Returns all active CIDRs, starting with the current one.
    pub fn networks(&self) -> impl Iterator<Item = IpNet> {
        self.0.iter().map(|cidr| cidr.network)
    }

    /// Like [`Self::networks`], but only IPv4.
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

    /// Returns whether `address` is in an active CIDR and can therefore only be a VIP.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.networks().any(|network| network.contains(&address))
    }

    /// Returns the IPv6 VIPs derived from an IPv4 VIP, starting with the current one. Each ends
    /// with the IPv4 VIP, so it is equally unique.
    pub fn to_v6(&self, address: Ipv4Addr) -> impl Iterator<Item = Ipv6Addr> {
        let host_bits = u128::from(u32::from(address));
        self.networks_v6()
            .map(move |network| Ipv6Addr::from(u128::from(network.network()) | host_bits))
    }

    /// Returns the IPv6 VIP that DNS returns, or `None` if no IPv6 CIDR is configured. Previous
    /// IPv6 VIPs stay routable until their CIDR expires.
    pub fn advertised_v6(&self, address: Ipv4Addr) -> Option<Ipv6Addr> {
        let enabled = self.configured().v6.is_some();
        enabled.then(|| self.to_v6(address).next()).flatten()
    }

    /// Returns the IPv4 VIP that an IPv6 VIP was derived from.
    pub fn to_v4(&self, address: Ipv6Addr) -> Option<Ipv4Addr> {
        let [.., a, b, c, d] = address.octets();
        let v4 = Ipv4Addr::new(a, b, c, d);
        self.to_v6(v4).any(|cidr| cidr == address).then_some(v4)
    }

    /// Returns the CIDRs that the operator configured.
    pub fn configured(&self) -> VipCidrs {
        let is_current = |cidr: &&ActiveCidr| cidr.until.is_none();
        let mut cidrs = VipCidrs::default();
        // Iterate in reverse, because the fallback CIDR follows the global CIDR and must not
        // override it.
        for cidr in self.0.iter().filter(is_current).rev() {
            match cidr.network {
                IpNet::V4(network) => cidrs.v4 = network,
                IpNet::V6(network) => cidrs.v6 = Some(network),
            }
        }
        cidrs
    }

    /// Returns the allocator for VIPs that the global control plane does not provide.
    pub fn allocator(&self) -> VipAllocator {
        self.configured()
            .zone_cidr()
            .map_or(VipAllocator::ZONE_FALLBACK, VipAllocator::Zone)
    }

    /// Returns the active CIDRs after the operator switches to `configured`. If `were_used` is
    /// true, the previous CIDRs stay active for a grace period.
    #[must_use]
    pub fn switch_to(&self, configured: VipCidrs, were_used: bool, now: Timestamp) -> Self {
        let mut next = Self::new(configured);
        let expires_at = now
            .checked_add(PREVIOUS_CIDR_GRACE_PERIOD)
            .unwrap_or(Timestamp::MAX);
        if were_used {
            for previous in &self.0 {
                if next.networks().all(|network| network != previous.network) {
                    next.0.push(ActiveCidr {
                        network: previous.network,
                        until: previous.until.or(Some(expires_at)),
                    });
                }
            }
        }
        next.without_expired(now)
    }

    /// Returns a copy without the CIDRs that have expired at `now`.
    #[must_use]
    pub fn without_expired(&self, now: Timestamp) -> Self {
        let is_active = |cidr: &&ActiveCidr| cidr.until.is_none_or(|expires_at| expires_at > now);
        Self(self.0.iter().filter(is_active).copied().collect())
    }

    /// Returns when the next previous CIDR expires.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.0.iter().filter_map(|cidr| cidr.until).min()
    }
}

#[cfg(test)]
mod tests;
