//! Parses and validates the reverse tunnel labels of a ZoneIngress (names §9).
//!
//! A reachable ingress (the acceptor) accepts tunnels on one port, and exposes each initiator on
//! one of the following ports. An initiator does not listen at all. It names the zone whose ingress
//! it opens tunnels to.

use std::ops::RangeInclusive;

use crate::kind::{Descriptor, Kind as _, Mode};
use crate::kinds::ZoneIngress;
use crate::labels::Labels;
use crate::meta::label;
use crate::name;

/// Maximum number of initiators per acceptor.
const MAX_INITIATORS: u32 = 99;
/// Prefix of the hash in [`label::TUNNEL_KEY`]. A label value must start with a letter or digit.
const HASH_PREFIX: &str = "sha256.";

/// The role of an ingress in reverse tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TunnelRole {
    /// Accepts tunnels from other ingresses.
    Acceptor {
        /// Port on which tunnels are accepted.
        port: u32,
    },
    /// Has no inbound connectivity and opens tunnels to an acceptor.
    Initiator {
        /// The zone whose ingress accepts the tunnels.
        target_zone: String,
    },
}

impl TunnelRole {
    /// Reads the role from an ingress's labels. Returns `None` if the labels are absent or invalid.
    pub fn from_labels(labels: &Labels) -> Option<Self> {
        if let Some(zone) = labels.get(label::TUNNEL_TARGET_ZONE) {
            return Some(Self::Initiator {
                target_zone: zone.to_owned(),
            });
        }
        let port = labels.get(label::TUNNEL_PORT)?.parse().ok();
        port.filter(|port| is_valid_tunnel_port(*port))
            .map(|port| Self::Acceptor { port })
    }
}

/// Returns the ports on which an acceptor with tunnel port `port` exposes its initiators.
pub fn initiator_ports(port: u32) -> RangeInclusive<u32> {
    port + 1..=port + MAX_INITIATORS
}

/// Returns the value of [`label::TUNNEL_KEY`] for a key's SHA-256, given in unpadded URL-safe
/// base64.
pub fn key_label(hash: &str) -> String {
    format!("{HASH_PREFIX}{hash}")
}

/// Extracts the SHA-256 from a [`label::TUNNEL_KEY`] value, in the standard base64 that Envoy
/// compares. Returns `None` if the value is malformed.
pub fn key_hash(label: &str) -> Option<String> {
    const HASH_LENGTH: usize = 43;
    let hash = label.strip_prefix(HASH_PREFIX)?;
    let is_base64url = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let valid = hash.len() == HASH_LENGTH && hash.bytes().all(is_base64url);
    valid.then(|| hash.replace('-', "+").replace('_', "/") + "=")
}

fn is_valid_tunnel_port(port: u32) -> bool {
    (1..=u32::from(u16::MAX) - MAX_INITIATORS).contains(&port)
}

/// Validates user-supplied tunnel labels. Returns each invalid label with the reason.
pub(crate) fn check(
    descriptor: &Descriptor,
    user_labels: &Labels,
    mode: &Mode,
) -> Vec<(&'static str, String)> {
    let labels = [label::TUNNEL_PORT, label::TUNNEL_TARGET_ZONE];
    let mut errors = Vec::new();
    let mut add = |label, reason: &str| errors.push((label, reason.to_owned()));
    if descriptor.name != ZoneIngress::DESCRIPTOR.name {
        let present = labels
            .into_iter()
            .filter(|key| user_labels.contains_key(key));
        present.for_each(|label| add(label, "only has an effect on a ZoneIngress"));
        return errors;
    }
    let [tunnel_port, target] = labels.map(|label| user_labels.get(label));
    if tunnel_port.is_some_and(|port| !port.parse().is_ok_and(is_valid_tunnel_port)) {
        add(
            label::TUNNEL_PORT,
            "must be a port from 1 to 65436, because the next 99 ports are reserved for tunnel initiators",
        );
    }
    let Some(target) = target else { return errors };
    if !name::is_subdomain(target) {
        add(
            label::TUNNEL_TARGET_ZONE,
            "must be the name of the zone whose ingress accepts the tunnels",
        );
    }
    if tunnel_port.is_some() {
        add(
            label::TUNNEL_TARGET_ZONE,
            "an ingress that initiates tunnels cannot also accept them: remove torii.io/tunnel-port",
        );
    }
    if matches!(mode, Mode::Zone(zone) if zone == target) {
        add(
            label::TUNNEL_TARGET_ZONE,
            "must differ from the zone of this ingress",
        );
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::ZoneEgress;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    }

    #[test]
    fn labels_determine_tunnel_role() {
        let role = |pairs| TunnelRole::from_labels(&labels(pairs));
        assert_eq!(role(&[]), None);
        let acceptor = Some(TunnelRole::Acceptor { port: 9000 });
        assert_eq!(role(&[(label::TUNNEL_PORT, "9000")]), acceptor);
        assert_eq!(role(&[(label::TUNNEL_PORT, "65437")]), None);
        let target_zone = "west".to_owned();
        let initiator = Some(TunnelRole::Initiator { target_zone });
        assert_eq!(role(&[(label::TUNNEL_TARGET_ZONE, "west")]), initiator);
        assert_eq!(initiator_ports(9000), 9001..=9099);
    }

    #[test]
    fn invalid_or_ineffective_labels_are_rejected() {
        let zone = Mode::Zone("east".to_owned());
        let invalid_labels = |descriptor, pairs: &[(&str, &str)]| {
            let errors = check(descriptor, &labels(pairs), &zone);
            errors
                .into_iter()
                .map(|(label, _)| label)
                .collect::<Vec<_>>()
        };
        let ingress = |pairs: &[(&str, &str)]| invalid_labels(&ZoneIngress::DESCRIPTOR, pairs);
        let tunnel_port = label::TUNNEL_PORT;
        let target = label::TUNNEL_TARGET_ZONE;
        assert_eq!(ingress(&[]), [""; 0]);
        assert_eq!(ingress(&[(tunnel_port, "9000")]), [""; 0]);
        assert_eq!(ingress(&[(target, "west")]), [""; 0]);
        for port in ["", "0", "65437", "x"] {
            assert_eq!(ingress(&[(tunnel_port, port)]), [tunnel_port], "{port:?}");
        }
        assert_eq!(
            ingress(&[(target, "west"), (tunnel_port, "9000")]),
            [target]
        );
        assert_eq!(ingress(&[(target, "east")]), [target]);
        assert_eq!(ingress(&[(target, "")]), [target]);
        assert_eq!(
            invalid_labels(&ZoneEgress::DESCRIPTOR, &[(tunnel_port, "9000")]),
            [tunnel_port]
        );
    }

    #[test]
    fn key_label_round_trips_and_malformed_values_are_rejected() {
        let hash = "-C_WFuzY5bzXV_8BZhmXLDVh4ybkCx6HWmp_jLY3fWs";
        let read = key_hash(&key_label(hash)).unwrap();
        assert_eq!(read, "+C/WFuzY5bzXV/8BZhmXLDVh4ybkCx6HWmp/jLY3fWs=");
        for invalid in [hash, "sha256.", "sha256.a+b", ""] {
            assert_eq!(key_hash(invalid), None, "{invalid}");
        }
    }
}
