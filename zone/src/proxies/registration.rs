//! Registration: what a proxy that brings its Dataplane does to the stored one. PURE.
//!
//! Envoy brings the same text with every stream, for as long as it runs. So the text says something new only when it differs
//! from what the proxy brought last: an operator's later word stays until then.

use bytes::Bytes;

use prost::{DecodeError, Message as _};

use torii_mesh::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::ParsedResource;

/// Dataplane that a proxy brings, as the store remembers it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SubmittedDataplane {
    /// Time at which the proxy was started to take the place of another one of its name, in milliseconds since 1970; 0: it was
    /// not.
    pub(crate) replaces: u64,
    /// Hash of the Dataplane; empty when it is not known.
    hash: String,
    /// Ports of its inbounds that are out of use since the proxy was lost.
    pub(crate) out: Vec<u32>,
}

impl SubmittedDataplane {
    pub(crate) fn new(resource: &ParsedResource, replaces: u64) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&resource.spec);
        for (key, value) in &resource.labels {
            for text in [key, value] {
                hasher.update(&(text.len() as u64).to_le_bytes());
                hasher.update(text.as_bytes());
            }
        }
        Self {
            replaces,
            hash: hasher.finalize().to_hex().to_string(),
            out: Vec::new(),
        }
    }

    /// Whether this is what was brought last.
    pub(crate) fn is_known(&self, last: &Self) -> bool {
        self.hash == last.hash
    }

    /// From a mark of the store. Earlier builds wrote `1`, which says nothing.
    pub(crate) fn read(mark: &[u8]) -> Self {
        let text = std::str::from_utf8(mark).unwrap_or_default();
        let mut parts = text.split(' ');
        let (Some(replaces), Some(hash)) = (parts.next(), parts.next()) else {
            return Self::default();
        };
        Self {
            replaces: replaces.parse().unwrap_or_default(),
            hash: hash.to_owned(),
            out: parts.filter_map(|port| port.parse().ok()).collect(),
        }
    }

    pub(crate) fn to_mark(&self) -> Bytes {
        let mut text = format!("{} {}", self.replaces, self.hash);
        for port in &self.out {
            text.push_str(&format!(" {port}"));
        }
        Bytes::from(text)
    }
}

/// Decision about the stored Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RegistrationAction {
    /// No change: the stored one stays as it is.
    Keep,
    /// Replacement by what the proxy brings.
    Write,
    /// The same, and the streams of the proxy that had the name end.
    TakeOver,
    /// Another proxy of that name runs: the first one stays.
    Taken(String),
}

/// Judges what a proxy brings, with its address. `last` is what was brought last, then the address that is stored; `connected`
/// whether a proxy of that name has a stream.
pub(crate) fn judge(
    (brought, here): (&SubmittedDataplane, &str),
    (last, there): (&SubmittedDataplane, &str),
    connected: bool,
) -> RegistrationAction {
    if brought.is_known(last) {
        return RegistrationAction::Keep;
    }
    if !connected || here == there {
        RegistrationAction::Write
    } else if brought.replaces > last.replaces {
        RegistrationAction::TakeOver
    } else {
        RegistrationAction::Taken(format!(
            "a proxy of this name runs at {there} already, and this one is at {here}: give it another name, stop the other \
             one, or start this one with --replace to take its place"
        ))
    }
}

/// The address in what a proxy is stored as.
///
/// # Errors
/// When the bytes are not that.
pub(crate) fn address(id: &ProxyId, spec: &Bytes) -> Result<String, DecodeError> {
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

    fn brought(hash: &str, replaces: u64) -> SubmittedDataplane {
        SubmittedDataplane {
            replaces,
            hash: hash.to_owned(),
            out: Vec::new(),
        }
    }

    #[test]
    fn a_text_that_was_brought_before_says_nothing_new() {
        let (one, edited) = ("10.0.0.1", "10.0.0.9");
        let known = SubmittedDataplane::read(&brought("a", 7).to_mark());
        assert_eq!(known, brought("a", 7));
        let missed = SubmittedDataplane {
            out: vec![80, 443],
            ..brought("", 0)
        };
        assert_eq!(SubmittedDataplane::read(&missed.to_mark()), missed);
        let again = (&brought("a", 0), one);
        assert_eq!(
            judge(again, (&known, edited), true),
            RegistrationAction::Keep
        );
        let newer = (&brought("b", 0), one);
        assert_eq!(judge(newer, (&known, one), true), RegistrationAction::Write);
        // An earlier build did not say what was brought.
        assert_eq!(
            judge(again, (&SubmittedDataplane::read(b"1"), one), true),
            RegistrationAction::Write
        );
    }

    #[test]
    fn the_first_of_two_proxies_with_one_name_stays_unless_the_second_is_told_to_replace_it() {
        let (first, second) = ("10.0.0.1", "10.0.0.2");
        let known = (&brought("a", 0), first);
        let RegistrationAction::Taken(why) = judge((&brought("b", 0), second), known, true) else {
            panic!()
        };
        assert!(
            why.contains("10.0.0.1") && why.contains("10.0.0.2"),
            "{why}"
        );
        assert_eq!(
            judge((&brought("b", 0), second), known, false),
            RegistrationAction::Write
        );
        assert_eq!(
            judge((&brought("b", 5), second), known, true),
            RegistrationAction::TakeOver
        );
        // The replaced one does not fight back.
        let now = (&brought("b", 5), second);
        assert!(matches!(
            judge((&brought("a", 3), first), now, true),
            RegistrationAction::Taken(_)
        ));
    }
}
