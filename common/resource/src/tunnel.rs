//! Reverse tunnels: what the labels of a ZoneIngress say of them (names §9). PURE.
//!
//! An ingress that others can reach takes tunnels at a port, and each hidden ingress behind it is reached through one of the
//! ports after that. A hidden ingress listens nowhere: it names the zone whose ingress it opens its tunnels to.

use std::ops::RangeInclusive;

use crate::kind::{Descriptor, Kind as _, Mode};
use crate::kinds::ZoneIngress;
use crate::labels::Labels;
use crate::meta::label;
use crate::name;

/// Number of hidden ingresses that can be behind one that takes tunnels, at most.
const BEHIND: u32 = 99;
/// Before the hash in [`label::TUNNEL_KEY`]: a label may begin with a letter or digit only.
const HASH: &str = "sha256.";

/// End of tunnels that an ingress is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TunnelRole {
    /// Ingress that takes the tunnels of others.
    Hub {
        /// Port that the tunnels come to.
        port: u32,
    },
    /// Nobody can connect to it.
    Hidden {
        /// The zone whose ingress takes its tunnels.
        through: String,
    },
}

impl TunnelRole {
    /// Reads the labels of an ingress. None without any, and where they say nothing that has a meaning.
    pub fn of(labels: &Labels) -> Option<Self> {
        if let Some(zone) = label_value(labels, label::TUNNEL_TO) {
            return Some(Self::Hidden {
                through: zone.to_owned(),
            });
        }
        let port = label_value(labels, label::TUNNELS_AT)?.parse().ok();
        port.filter(|port| is_port(*port))
            .map(|port| Self::Hub { port })
    }
}

/// The ports that lead to hidden ingresses, behind an ingress that takes tunnels at `port`.
pub fn ports_behind(port: u32) -> RangeInclusive<u32> {
    port + 1..=port + BEHIND
}

/// Value of [`label::TUNNEL_KEY`] for the key with this SHA-256, given in the URL's form of base64, without padding.
pub fn key_label(hash: &str) -> String {
    format!("{HASH}{hash}")
}

/// The SHA-256 in base64, as Envoy compares it, that a [`label::TUNNEL_KEY`] has; none when it is not one.
pub fn key_hash(label: &str) -> Option<String> {
    const LENGTH: usize = 43;
    let hash = label.strip_prefix(HASH)?;
    let known = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let whole = hash.len() == LENGTH && hash.bytes().all(known);
    whole.then(|| hash.replace('-', "+").replace('_', "/") + "=")
}

fn is_port(port: u32) -> bool {
    (1..=u32::from(u16::MAX) - BEHIND).contains(&port)
}

/// Earlier names of the tunnel labels, each with its current name. Stored resources may have them.
pub(crate) const LEGACY_LABELS: [(&str, &str); 2] = [
    ("torii.io/tunnels-at", label::TUNNELS_AT),
    ("torii.io/tunnel-to", label::TUNNEL_TO),
];

/// Returns the value of a tunnel label, under its current or its earlier name.
fn label_value<'a>(labels: &'a Labels, name: &str) -> Option<&'a str> {
    let legacy = LEGACY_LABELS.iter().find(|(_, current)| *current == name);
    labels.get(name).or_else(|| labels.get(legacy?.0))
}

/// Checks the labels that a writer gave: those that are wrong, and why.
pub(crate) fn check(
    descriptor: &Descriptor,
    given: &Labels,
    mode: &Mode,
) -> Vec<(&'static str, String)> {
    let labels = [label::TUNNELS_AT, label::TUNNEL_TO];
    let mut wrong = Vec::new();
    let mut add = |label, reason: &str| wrong.push((label, reason.to_owned()));
    if descriptor.name != ZoneIngress::DESCRIPTOR.name {
        let present = labels
            .into_iter()
            .filter(|one| label_value(given, one).is_some());
        present.for_each(|label| add(label, "has an effect on a ZoneIngress only"));
        return wrong;
    }
    let [at, to] = labels.map(|label| label_value(given, label));
    if at.is_some_and(|port| !port.parse().is_ok_and(is_port)) {
        add(
            label::TUNNELS_AT,
            "must be a port from 1 to 65436: the 99 ports after it lead to the ingresses that open tunnels",
        );
    }
    let Some(to) = to else { return wrong };
    if !name::is_subdomain(to) {
        add(
            label::TUNNEL_TO,
            "must be the name of the zone whose ingress takes the tunnels",
        );
    }
    if at.is_some() {
        add(
            label::TUNNEL_TO,
            "an ingress that nobody can connect to cannot take tunnels: leave out torii.io/tunnels-at",
        );
    }
    if matches!(mode, Mode::Zone(own) if own == to) {
        add(
            label::TUNNEL_TO,
            "must be another zone than the one of the ingress",
        );
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::ZoneEgress;

    fn labels(given: &[(&str, &str)]) -> Labels {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        given.iter().map(owned).collect()
    }

    #[test]
    fn labels_say_which_end_of_a_tunnel_an_ingress_is() {
        let role = |given| TunnelRole::of(&labels(given));
        assert_eq!(role(&[]), None);
        let hub = Some(TunnelRole::Hub { port: 9000 });
        assert_eq!(role(&[(label::TUNNELS_AT, "9000")]), hub);
        assert_eq!(role(&[(label::TUNNELS_AT, "65437")]), None);
        let through = "west".to_owned();
        let hidden = Some(TunnelRole::Hidden { through });
        assert_eq!(role(&[(label::TUNNEL_TO, "west")]), hidden);
        assert_eq!(ports_behind(9000), 9001..=9099);
    }

    #[test]
    fn labels_without_the_effect_that_their_writer_expects_are_refused() {
        let zone = Mode::Zone("east".to_owned());
        let wrong = |descriptor, given: &[(&str, &str)]| {
            let wrong = check(descriptor, &labels(given), &zone);
            wrong
                .into_iter()
                .map(|(label, _)| label)
                .collect::<Vec<_>>()
        };
        let ingress = |given: &[(&str, &str)]| wrong(&ZoneIngress::DESCRIPTOR, given);
        let (at, to) = (label::TUNNELS_AT, label::TUNNEL_TO);
        assert_eq!(ingress(&[]), [""; 0]);
        assert_eq!(ingress(&[(at, "9000")]), [""; 0]);
        assert_eq!(ingress(&[(to, "west")]), [""; 0]);
        for port in ["", "0", "65437", "x"] {
            assert_eq!(ingress(&[(at, port)]), [at], "{port:?}");
        }
        assert_eq!(ingress(&[(to, "west"), (at, "9000")]), [to]);
        assert_eq!(ingress(&[(to, "east")]), [to]);
        assert_eq!(ingress(&[(to, "")]), [to]);
        assert_eq!(wrong(&ZoneEgress::DESCRIPTOR, &[(at, "9000")]), [at]);
    }

    #[test]
    fn a_key_is_read_as_it_was_written_and_nothing_else_is() {
        let hash = "-C_WFuzY5bzXV_8BZhmXLDVh4ybkCx6HWmp_jLY3fWs";
        let read = key_hash(&key_label(hash)).unwrap();
        assert_eq!(read, "+C/WFuzY5bzXV/8BZhmXLDVh4ybkCx6HWmp/jLY3fWs=");
        for bad in [hash, "sha256.", "sha256.a+b", ""] {
            assert_eq!(key_hash(bad), None, "{bad}");
        }
    }
}
