//! Allowlist of zones that may connect without a token, by name and source address
//! (`--kds-unauthenticated-zone`).

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use torii_resource::meta::label;

const LOOPBACK: [IpNet; 2] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::LOCALHOST), 128),
];

/// The source CIDRs from which each zone may connect without a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneAllowlist(BTreeMap<String, Vec<IpNet>>);

/// An invalid allowlist entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid value {0:?}: expected ZONE@CIDR, e.g. east@10.1.0.0/16 or east@10.1.0.7")]
pub struct UnauthenticatedZoneError(String);

impl ZoneAllowlist {
    /// Parses flag values of the form `ZONE@CIDR`. A zone name without a CIDR allows loopback
    /// addresses.
    ///
    /// # Errors
    /// Returns the first invalid value.
    pub fn parse(values: &[String]) -> Result<Self, UnauthenticatedZoneError> {
        let mut zones: BTreeMap<String, Vec<IpNet>> = BTreeMap::new();
        for value in values {
            let (zone, cidrs) = match value.split_once('@') {
                Some((zone, cidr)) => (zone, parse_cidr(cidr).map(|cidr| vec![cidr])),
                None => (value.as_str(), Some(LOOPBACK.to_vec())),
            };
            let cidrs = match cidrs {
                Some(cidrs) if !zone.is_empty() => cidrs,
                _ => return Err(UnauthenticatedZoneError(value.clone())),
            };
            zones.entry(zone.to_owned()).or_default().extend(cidrs);
        }
        Ok(Self(zones))
    }

    /// Returns the number of zones.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the list is empty, in which case every zone needs a token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether a client at `from` may connect as `zone`.
    pub(crate) fn allows(&self, zone: &str, from: IpAddr) -> bool {
        // A dual-stack socket reports IPv4 clients as IPv4-mapped IPv6 addresses.
        let from = from.to_canonical();
        let cidrs = self.0.get(zone);
        cidrs.is_some_and(|cidrs| cidrs.iter().any(|cidr| cidr.contains(&from)))
    }

    /// Returns a security warning for each zone.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning = |(zone, cidrs): (&String, &Vec<IpNet>)| {
            let cidrs: Vec<String> = cidrs.iter().map(IpNet::to_string).collect();
            format!(
                "zone {zone} may connect without a token from {}: any client there that uses this name receives the private keys of all meshes in the zone's scope (see --kds-unauthenticated-zone and the Mesh label {})",
                cidrs.join(", "),
                label::ZONES
            )
        };
        self.0.iter().map(warning).collect()
    }
}

/// Parses a CIDR or a single address.
fn parse_cidr(text: &str) -> Option<IpNet> {
    match text.split_once('/') {
        Some((address, length)) => IpNet::new(address.parse().ok()?, length.parse().ok()?).ok(),
        None => text.parse::<IpAddr>().ok().map(IpNet::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(values: &[&str]) -> Result<ZoneAllowlist, UnauthenticatedZoneError> {
        let values: Vec<String> = values.iter().map(|value| (*value).to_owned()).collect();
        ZoneAllowlist::parse(&values)
    }

    #[test]
    fn zone_is_allowed_only_from_its_cidrs() {
        let zones = parse(&[
            "kz@10.1.0.0/16",
            "kz@2001:db8::/32",
            "one@10.2.0.7",
            "all@0.0.0.0/0",
            "near",
        ])
        .unwrap();
        for (zone, from, allowed) in [
            ("kz", "10.1.255.3", true),
            ("kz", "::ffff:10.1.255.3", true),
            ("kz", "2001:db8:1::1", true),
            ("kz", "10.2.0.1", false),
            ("kz", "127.0.0.1", false),
            ("kz", "::1", false),
            ("one", "10.2.0.7", true),
            ("one", "10.2.0.8", false),
            ("all", "203.0.113.9", true),
            ("near", "127.0.0.21", true),
            ("near", "::1", true),
            ("near", "10.0.0.1", false),
            ("other", "127.0.0.1", false),
        ] {
            assert_eq!(
                zones.allows(zone, from.parse().unwrap()),
                allowed,
                "{zone} from {from}"
            );
        }
        assert_eq!(zones.warnings().len(), zones.len());
    }

    #[test]
    fn invalid_value_error_shows_expected_format() {
        for value in [
            "kz@",
            "kz@east",
            "@10.0.0.0/8",
            "kz@10.0.0.0/33",
            "kz@10.0.0.0/x",
            "",
        ] {
            let error = parse(&[value]).unwrap_err().to_string();
            assert!(error.contains("ZONE@CIDR"), "{error}");
        }
    }
}
