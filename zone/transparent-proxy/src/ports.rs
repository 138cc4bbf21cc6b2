//! Ports and users as the command line writes them.

use std::fmt;
use std::str::FromStr;

/// A port, or all from one to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortRange {
    first: u16,
    last: u16,
}

/// A text that is no port, range or user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PortError(String);

impl PortRange {
    /// Makes a span of one port.
    pub const fn one(port: u16) -> Self {
        Self {
            first: port,
            last: port,
        }
    }

    /// Whether a port is in it.
    pub fn contains(self, port: u16) -> bool {
        (self.first..=self.last).contains(&port)
    }
}

impl From<u16> for PortRange {
    fn from(port: u16) -> Self {
        Self::one(port)
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        span(f, self.first.into(), self.last.into())
    }
}

impl FromStr for PortRange {
    type Err = PortError;

    fn from_str(text: &str) -> Result<Self, PortError> {
        let wrong = || {
            PortError(format!(
                "{text:?} is neither a port, as 443, nor a range, as 8000-8100"
            ))
        };
        let (first, last) = numbers::<u16>(text).ok_or_else(wrong)?;
        if first == 0 {
            return Err(PortError("port 0 is no port".to_owned()));
        }
        Ok(Self { first, last })
    }
}

/// Users whose connections, or some of them, do not go through the proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExcludedUids {
    first: u32,
    last: u32,
    /// `None`: TCP and UDP.
    protocol: Option<&'static str>,
    /// Empty: all.
    ports: Vec<PortRange>,
}

impl ExcludedUids {
    /// A user and a port, whatever the protocol is.
    pub fn one(uid: u32, port: u16) -> Self {
        Self {
            first: uid,
            last: uid,
            protocol: None,
            ports: vec![port.into()],
        }
    }

    /// Whether a user's questions for names are spared.
    pub(crate) fn spares_questions(&self) -> bool {
        let udp = self.protocol.is_none_or(|protocol| protocol == "udp");
        udp && (self.ports.is_empty() || self.ports.iter().any(|ports| ports.contains(53)))
    }

    /// Returns the condition for packets of theirs, as nftables writes it.
    pub(crate) fn packets(&self) -> String {
        let users = Users(self.first, self.last);
        let ports = match self.ports.as_slice() {
            [] => String::new(),
            ports => format!(" th dport {{ {} }}", listed(ports)),
        };
        match self.protocol {
            Some(protocol) => format!("meta skuid {users} meta l4proto {protocol}{ports}"),
            None => format!("meta skuid {users} meta l4proto {{ tcp, udp }}{ports}"),
        }
    }
}

struct Users(u32, u32);

impl fmt::Display for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        span(f, self.0, self.1)
    }
}

/// Text as Kuma's command has it: `tcp:443,8000-8100:1000-1005`, `udp:53:101`, or only `1000`.
impl FromStr for ExcludedUids {
    type Err = PortError;

    fn from_str(text: &str) -> Result<Self, PortError> {
        let wrong = |why: &str| {
            PortError(format!(
                "{text:?}: {why}; it is PROTOCOL:PORTS:USERS, as tcp:443,8000-8100:1000-1005 or udp:53:101, or USERS alone"
            ))
        };
        let parts: Vec<&str> = text.split(':').collect();
        let (protocol, ports, users) = match parts.as_slice() {
            [users] => ("", "", *users),
            [ports, users] => ("", *ports, *users),
            [protocol, ports, users] => (*protocol, *ports, *users),
            _ => return Err(wrong("it has too many parts")),
        };
        let protocol = match protocol {
            "" | "*" => None,
            "tcp" => Some("tcp"),
            "udp" => Some("udp"),
            _ => return Err(wrong("the protocol is tcp or udp")),
        };
        let ports = match ports {
            "" | "*" => Vec::new(),
            ports => port_spans(ports)?,
        };
        let (first, last) = numbers::<u32>(users).ok_or_else(|| wrong("users are numbers"))?;
        Ok(Self {
            first,
            last,
            protocol,
            ports,
        })
    }
}

/// Ports and ranges with commas between them.
///
/// # Errors
/// Which of them is neither.
pub fn port_spans(text: &str) -> Result<Vec<PortRange>, PortError> {
    text.split(',').map(|one| one.trim().parse()).collect()
}

/// Element list of nftables, each port once: a set refuses ranges that overlap.
pub(crate) fn listed(ports: &[PortRange]) -> String {
    let mut ports = ports.to_vec();
    ports.sort_unstable();
    let mut apart: Vec<PortRange> = Vec::new();
    for span in ports {
        match apart.last_mut() {
            Some(before) if u32::from(span.first) <= u32::from(before.last) + 1 => {
                before.last = before.last.max(span.last);
            }
            _ => apart.push(span),
        }
    }
    let words: Vec<String> = apart.iter().map(ToString::to_string).collect();
    words.join(", ")
}

fn numbers<N: FromStr + PartialOrd + Copy>(text: &str) -> Option<(N, N)> {
    // `parse` takes a sign.
    let number = |text: &str| text.parse().ok().filter(|_| !text.starts_with('+'));
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (number(first)?, number(last)?);
    (first <= last).then_some((first, last))
}

fn span(f: &mut fmt::Formatter<'_>, first: u32, last: u32) -> fmt::Result {
    match first == last {
        true => write!(f, "{first}"),
        false => write!(f, "{first}-{last}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_listed_once_and_in_order() {
        let ports = port_spans("8080, 443,8000-8100,8101,22,65535,65530-65535").unwrap();
        assert_eq!(listed(&ports), "22, 443, 8000-8101, 65530-65535");
        for wrong in ["", "0", "70000", "9-8", "a", "1-", "+5", "80;drop"] {
            assert!(port_spans(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn users_are_spared_as_kumas_command_says_it() {
        for (text, packets, questions) in [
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
            assert_eq!(users.packets(), packets, "{text}");
            assert_eq!(users.spares_questions(), questions, "{text}");
        }
        for wrong in ["", "tcp:80:bob", "icmp:80:1", "a:b:c:d", "tcp:0:1", "5-4"] {
            assert!(wrong.parse::<ExcludedUids>().is_err(), "{wrong}");
        }
    }
}
