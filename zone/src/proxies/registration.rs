//! Decides how a submitted Dataplane affects the stored one.
//!
//! Envoy submits the same Dataplane on every stream for its whole lifetime. It is therefore applied
//! only if it differs from the previous submission, so that an operator's edits survive reconnects.

use bytes::Bytes;

use prost::{DecodeError, Message as _};

use torii_index::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::ParsedResource;

/// The stored record of a submitted Dataplane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SubmittedDataplane {
    /// Unix time in milliseconds at which the proxy was started with `--replace`, or 0.
    pub(crate) replace_unix_ms: u64,
    /// Hash of the Dataplane. Empty if unknown.
    hash: String,
    /// Inbound ports that were marked not ready when the proxy stopped or its access was revoked.
    pub(crate) unready_ports: Vec<u32>,
}

impl SubmittedDataplane {
    pub(crate) fn new(resource: &ParsedResource, replace_unix_ms: u64) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&resource.spec);
        for (key, value) in &resource.labels {
            for text in [key, value] {
                hasher.update(&(text.len() as u64).to_le_bytes());
                hasher.update(text.as_bytes());
            }
        }
        Self {
            replace_unix_ms,
            hash: hasher.finalize().to_hex().to_string(),
            unready_ports: Vec::new(),
        }
    }

    /// Returns whether this is the same Dataplane as the previous submission.
    pub(crate) fn is_same_as(&self, previous: &Self) -> bool {
        self.hash == previous.hash
    }

    /// Decodes the output of [`Self::to_bytes`].
    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        let text = std::str::from_utf8(bytes).unwrap_or_default();
        let mut parts = text.split(' ');
        Self {
            replace_unix_ms: parts
                .next()
                .and_then(|time| time.parse().ok())
                .unwrap_or_default(),
            hash: parts.next().unwrap_or_default().to_owned(),
            unready_ports: parts.filter_map(|port| port.parse().ok()).collect(),
        }
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut text = format!("{} {}", self.replace_unix_ms, self.hash);
        for port in &self.unready_ports {
            text.push_str(&format!(" {port}"));
        }
        Bytes::from(text)
    }
}

/// What to do with the stored Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RegistrationAction {
    /// Keep the stored Dataplane.
    Keep,
    /// Replace it with the submitted one.
    Write,
    /// Replace it, and close the streams of the proxy that had the name.
    TakeOver,
    /// Reject the submission, because another proxy with this name is running.
    Conflict(String),
}

/// A proxy's claim to a name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NameClaim<'a> {
    pub(crate) submitted: &'a SubmittedDataplane,
    /// The address of the proxy. For an earlier claim, it is the one that is stored now.
    pub(crate) address: &'a str,
}

/// Decides how to handle a submission. `connected` is whether a proxy with this name has a stream.
pub(crate) fn decide(
    new: NameClaim<'_>,
    previous: NameClaim<'_>,
    connected: bool,
) -> RegistrationAction {
    if new.submitted.is_same_as(previous.submitted) {
        return RegistrationAction::Keep;
    }
    if !connected || new.address == previous.address {
        RegistrationAction::Write
    } else if new.submitted.replace_unix_ms > previous.submitted.replace_unix_ms {
        RegistrationAction::TakeOver
    } else {
        RegistrationAction::Conflict(format!(
            "a proxy with this name is already running at {}. Rename this proxy (at {}), stop the other one, or start this one with --replace",
            previous.address, new.address
        ))
    }
}

/// Returns the address in the spec of a Dataplane, ZoneIngress or ZoneEgress.
///
/// # Errors
/// Fails if the spec cannot be decoded.
pub(crate) fn spec_address(id: &ProxyId, spec: &Bytes) -> Result<String, DecodeError> {
    if id.is_ingress() {
        let networking = ZoneIngress::decode(spec.clone())?.networking;
        return Ok(networking.unwrap_or_default().address);
    }
    if id.is_egress() {
        let networking = ZoneEgress::decode(spec.clone())?.networking;
        return Ok(networking.unwrap_or_default().address);
    }
    let networking = Dataplane::decode(spec.clone())?.networking;
    Ok(networking.unwrap_or_default().address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submitted(hash: &str, replace_unix_ms: u64) -> SubmittedDataplane {
        SubmittedDataplane {
            replace_unix_ms,
            hash: hash.to_owned(),
            unready_ports: Vec::new(),
        }
    }

    fn claim<'a>(submitted: &'a SubmittedDataplane, address: &'a str) -> NameClaim<'a> {
        NameClaim { submitted, address }
    }

    #[test]
    fn resubmitting_same_dataplane_keeps_stored_one() {
        let original = "10.0.0.1";
        let edited = "10.0.0.9";
        let recorded = SubmittedDataplane::from_bytes(&submitted("a", 7).to_bytes());
        assert_eq!(recorded, submitted("a", 7));
        let unready = SubmittedDataplane {
            unready_ports: vec![80, 443],
            ..submitted("", 0)
        };
        assert_eq!(SubmittedDataplane::from_bytes(&unready.to_bytes()), unready);
        let resubmitted = NameClaim {
            submitted: &submitted("a", 0),
            address: original,
        };
        assert_eq!(
            decide(resubmitted, claim(&recorded, edited), true),
            RegistrationAction::Keep
        );
        let newer = NameClaim {
            submitted: &submitted("b", 0),
            address: original,
        };
        assert_eq!(
            decide(newer, claim(&recorded, original), true),
            RegistrationAction::Write
        );
    }

    #[test]
    fn first_proxy_keeps_name_unless_replaced() {
        let first = "10.0.0.1";
        let second = "10.0.0.2";
        let recorded = NameClaim {
            submitted: &submitted("a", 0),
            address: first,
        };
        let RegistrationAction::Conflict(message) =
            decide(claim(&submitted("b", 0), second), recorded, true)
        else {
            panic!()
        };
        assert!(
            message.contains("10.0.0.1") && message.contains("10.0.0.2"),
            "{message}"
        );
        assert_eq!(
            decide(claim(&submitted("b", 0), second), recorded, false),
            RegistrationAction::Write
        );
        assert_eq!(
            decide(claim(&submitted("b", 5), second), recorded, true),
            RegistrationAction::TakeOver
        );
        // The replaced proxy cannot take the name back.
        let replacement = NameClaim {
            submitted: &submitted("b", 5),
            address: second,
        };
        assert!(matches!(
            decide(claim(&submitted("a", 3), first), replacement, true),
            RegistrationAction::Conflict(_)
        ));
    }
}
