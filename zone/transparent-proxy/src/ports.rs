//! Parses the port and UID arguments of the command line.

use std::fmt;
use std::str::FromStr;

/// An inclusive range of ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortRange {
    pub(crate) first: u16,
    pub(crate) last: u16,
}

/// Error returned for an invalid port, port range or UID exclusion.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PortError(String);

impl PortRange {
    /// Every port.
    pub(crate) const ALL: Self = Self {
        first: 1,
        last: u16::MAX,
    };

    /// Creates a range that contains only `port`.
    pub const fn single(port: u16) -> Self {
        Self {
            first: port,
            last: port,
        }
    }

    /// Returns `true` if the range contains `port`.
    pub fn contains(self, port: u16) -> bool {
        (self.first..=self.last).contains(&port)
    }
}

impl From<u16> for PortRange {
    fn from(port: u16) -> Self {
        Self::single(port)
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_range(f, self.first.into(), self.last.into())
    }
}

impl FromStr for PortRange {
    type Err = PortError;

    fn from_str(text: &str) -> Result<Self, PortError> {
        let invalid = || {
            PortError(format!(
                "invalid port {text:?}: expected a port such as 443 or a range such as 8000-8100"
            ))
        };
        let (first, last) = parse_range::<u16>(text).ok_or_else(invalid)?;
        if first == 0 {
            return Err(PortError(
                "invalid port 0: must be between 1 and 65535".to_owned(),
            ));
        }
        Ok(Self { first, last })
    }
}

/// A range of UIDs whose outbound traffic is excluded from redirection, optionally limited to a
/// protocol and ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExcludedUids {
    first: u32,
    last: u32,
    /// `None` means both TCP and UDP.
    protocol: Option<&'static str>,
    /// Empty means all ports.
    ports: Vec<PortRange>,
}

impl ExcludedUids {
    /// Excludes one port for one UID, for both TCP and UDP.
    pub fn single(uid: u32, port: u16) -> Self {
        Self {
            first: uid,
            last: uid,
            protocol: None,
            ports: vec![port.into()],
        }
    }

    /// Returns `true` if the exclusion covers DNS queries (UDP port 53).
    pub(crate) fn excludes_dns(&self) -> bool {
        let udp = self.protocol.is_none_or(|protocol| protocol == "udp");
        udp && (self.ports.is_empty() || self.ports.iter().any(|ports| ports.contains(53)))
    }

    /// Returns the nftables match expression for the excluded packets.
    pub(crate) fn nft_match(&self) -> String {
        let users = UidRange(self.first, self.last);
        let ports = match self.ports.as_slice() {
            [] => String::new(),
            ports => format!(" th dport {{ {} }}", format_port_set(ports)),
        };
        match self.protocol {
            Some(protocol) => format!("meta skuid {users} meta l4proto {protocol}{ports}"),
            None => format!("meta skuid {users} meta l4proto {{ tcp, udp }}{ports}"),
        }
    }
}

struct UidRange(u32, u32);

impl fmt::Display for UidRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_range(f, self.0, self.1)
    }
}

/// Parses the `kumactl` syntax: `tcp:443,8000-8100:1000-1005`, `udp:53:101` or just `1000`.
impl FromStr for ExcludedUids {
    type Err = PortError;

    fn from_str(text: &str) -> Result<Self, PortError> {
        let invalid = |why: &str| {
            PortError(format!(
                "invalid exclusion {text:?}: {why}; expected UIDS or PROTOCOL:PORTS:UIDS, such as tcp:443,8000-8100:1000-1005 or udp:53:101"
            ))
        };
        let parts: Vec<&str> = text.split(':').collect();
        let (protocol, ports, users) = match parts.as_slice() {
            [users] => ("", "", *users),
            [ports, users] => ("", *ports, *users),
            [protocol, ports, users] => (*protocol, *ports, *users),
            _ => return Err(invalid("too many fields")),
        };
        let protocol = match protocol {
            "" | "*" => None,
            "tcp" => Some("tcp"),
            "udp" => Some("udp"),
            _ => return Err(invalid("the protocol must be tcp or udp")),
        };
        let ports = match ports {
            "" | "*" => Vec::new(),
            ports => parse_port_ranges(ports)?,
        };
        let (first, last) =
            parse_range::<u32>(users).ok_or_else(|| invalid("UIDs must be a number or a range"))?;
        Ok(Self {
            first,
            last,
            protocol,
            ports,
        })
    }
}

/// Parses a comma-separated list of ports and port ranges.
///
/// # Errors
/// Returns an error that names the first invalid element.
pub fn parse_port_ranges(text: &str) -> Result<Vec<PortRange>, PortError> {
    text.split(',')
        .map(|element| element.trim().parse())
        .collect()
}

/// Formats ports as nftables set elements. Merges the ranges, because a set rejects overlapping
/// ones.
pub(crate) fn format_port_set(ports: &[PortRange]) -> String {
    let mut ports = ports.to_vec();
    ports.sort_unstable();
    let mut merged: Vec<PortRange> = Vec::new();
    for range in ports {
        match merged.last_mut() {
            Some(previous) if u32::from(range.first) <= u32::from(previous.last) + 1 => {
                previous.last = previous.last.max(range.last);
            }
            _ => merged.push(range),
        }
    }
    let elements: Vec<String> = merged.iter().map(ToString::to_string).collect();
    elements.join(", ")
}

fn parse_range<N: FromStr + PartialOrd + Copy>(text: &str) -> Option<(N, N)> {
    // `parse` would accept a leading `+`.
    let number = |text: &str| {
        if text.starts_with('+') {
            None
        } else {
            text.parse().ok()
        }
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = number(first)?;
    let last = number(last)?;
    (first <= last).then_some((first, last))
}

fn write_range(f: &mut fmt::Formatter<'_>, first: u32, last: u32) -> fmt::Result {
    if first == last {
        write!(f, "{first}")
    } else {
        write!(f, "{first}-{last}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_set_is_sorted_and_merged() {
        let ports = parse_port_ranges("8080, 443,8000-8100,8101,22,65535,65530-65535").unwrap();
        assert_eq!(format_port_set(&ports), "22, 443, 8000-8101, 65530-65535");
        for invalid in ["", "0", "70000", "9-8", "a", "1-", "+5", "80;drop"] {
            assert!(parse_port_ranges(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn uid_exclusions_parse_kumactl_syntax() {
        for (text, nft_match, excludes_dns) in [
            ("1000", "meta skuid 1000 meta l4proto { tcp, udp }", true),
            (
                "tcp:443,80:7-9",
                "meta skuid 7-9 meta l4proto tcp th dport { 80, 443 }",
                false,
            ),
            (
                "udp:53:101",
                "meta skuid 101 meta l4proto udp th dport { 53 }",
                true,
            ),
            (
                "22:5",
                "meta skuid 5 meta l4proto { tcp, udp } th dport { 22 }",
                false,
            ),
            ("udp:*:5", "meta skuid 5 meta l4proto udp", true),
        ] {
            let users: ExcludedUids = text.parse().unwrap();
            assert_eq!(users.nft_match(), nft_match, "{text}");
            assert_eq!(users.excludes_dns(), excludes_dns, "{text}");
        }
        for invalid in ["", "tcp:80:bob", "icmp:80:1", "a:b:c:d", "tcp:0:1", "5-4"] {
            assert!(invalid.parse::<ExcludedUids>().is_err(), "{invalid}");
        }
    }
}
