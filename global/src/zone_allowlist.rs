//! Zones that an operator lets in without a token: by name, and only from where they are (`--kds-unauthenticated-zone`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use torii_resource::meta::label;

/// Addresses that may call themselves by a zone's name, for each zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneAllowlist(BTreeMap<String, Vec<Range>>);

/// Addresses that begin alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Range {
    address: IpAddr,
    /// Leading bits that count.
    bits: u32,
}

/// A text that names no zone with a place.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not of the form ZONE@RANGE, e.g. east@10.1.0.0/16 or east@10.1.0.7")]
pub struct UnauthenticatedZoneError(String);

impl ZoneAllowlist {
    /// From the values of the flag: `ZONE@RANGE`; a zone without a range is one on this machine.
    ///
    /// # Errors
    /// The first value that is neither.
    pub fn parse(values: &[String]) -> Result<Self, UnauthenticatedZoneError> {
        let mut zones: BTreeMap<String, Vec<Range>> = BTreeMap::new();
        for value in values {
            let (zone, ranges) = match value.split_once('@') {
                Some((zone, range)) => (zone, Range::parse(range).map(|range| vec![range])),
                None => (value.as_str(), Some(Range::LOOPBACK.to_vec())),
            };
            let ranges = ranges
                .filter(|_| !zone.is_empty())
                .ok_or_else(|| UnauthenticatedZoneError(value.clone()))?;
            zones.entry(zone.to_owned()).or_default().extend(ranges);
        }
        Ok(Self(zones))
    }

    /// Number of zones.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether every zone needs a token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a caller from there is taken for the zone.
    pub(crate) fn admits(&self, zone: &str, from: IpAddr) -> bool {
        let ranges = self.0.get(zone);
        ranges.is_some_and(|ranges| ranges.iter().any(|range| range.has(from)))
    }

    /// Returns what an operator has to know of each zone.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning = |(zone, ranges): (&String, &Vec<Range>)| {
            let ranges: Vec<String> = ranges.iter().map(Range::to_string).collect();
            format!(
                "zone {zone} is admitted without a token from {}: whoever calls from there by this name gets the private keys of \
                 all meshes that are for it (--kds-unauthenticated-zone; label {} of a Mesh)",
                ranges.join(", "),
                label::ZONES
            )
        };
        self.0.iter().map(warning).collect()
    }
}

impl Range {
    const LOOPBACK: [Self; 2] = [
        Self {
            address: IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 0)),
            bits: 8,
        },
        Self {
            address: IpAddr::V6(std::net::Ipv6Addr::LOCALHOST),
            bits: 128,
        },
    ];

    fn parse(text: &str) -> Option<Self> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits.parse().ok()?)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.unwrap_or(most);
        (bits <= most).then_some(Self { address, bits })
    }

    fn has(&self, other: IpAddr) -> bool {
        // A socket for both versions shows IPv4 addresses as mapped ones.
        match (self.address, other.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                alike(own.to_bits().into(), other.to_bits().into(), 32 - self.bits)
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                alike(own.to_bits(), other.to_bits(), 128 - self.bits)
            }
            _ => false,
        }
    }
}

/// Whether two numbers are the same but for their last bits.
fn alike(one: u128, other: u128, last: u32) -> bool {
    (one ^ other).checked_shr(last).unwrap_or_default() == 0
}

impl std::fmt::Display for Range {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.address, self.bits)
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
    fn a_zone_is_taken_from_its_places_only() {
        let zones = parse(&[
            "kz@10.1.0.0/16",
            "kz@2001:db8::/32",
            "one@10.2.0.7",
            "all@0.0.0.0/0",
            "near",
        ])
        .unwrap();
        for (zone, from, admitted) in [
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
                zones.admits(zone, from.parse().unwrap()),
                admitted,
                "{zone} from {from}"
            );
        }
        assert_eq!(zones.warnings().len(), zones.len());
    }

    #[test]
    fn a_value_of_another_form_is_refused_with_the_form() {
        for value in [
            "kz@",
            "kz@east",
            "@10.0.0.0/8",
            "kz@10.0.0.0/33",
            "kz@10.0.0.0/x",
            "",
        ] {
            let refused = parse(&[value]).unwrap_err().to_string();
            assert!(refused.contains("ZONE@RANGE"), "{refused}");
        }
    }
}
