//! PURE: fingerprints of what the store holds (BLAKE3), so that replicas and audits can be compared.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use torii_resource::{Resource, ResourceKey};

/// 256 bits of BLAKE3. In text: 64 hexadecimal digits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);

impl Digest {
    /// Of several parts, one after another. The caller sees to it that they cannot run into each other.
    pub(crate) fn of(parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(part);
        }
        Self(hasher.finalize().into())
    }

    /// Of what a user wrote: labels and spec.
    pub(crate) fn of_content(resource: &Resource) -> Self {
        let labels = resource.labels.iter().flat_map(|(key, value)| {
            // A length in front keeps neighbours apart.
            [key, value].map(|text| [&text.len().to_le_bytes(), text.as_bytes()].concat())
        });
        let labels: Vec<u8> = labels.flatten().collect();
        let length = labels.len().to_le_bytes();
        Self::of(&[&length, &labels, &resource.spec])
    }

    /// The bytes.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl From<blake3::Hash> for Digest {
    fn from(hash: blake3::Hash) -> Self {
        Self(hash.into())
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl std::str::FromStr for Digest {
    type Err = blake3::HexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(blake3::Hash::from_hex(text)?.into()))
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            text.parse().map_err(de::Error::custom)
        } else {
            Ok(Self(Deserialize::deserialize(deserializer)?))
        }
    }
}

/// Of one resource, as a number that can be summed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint(u128);

impl Fingerprint {
    /// `content` is [`Digest::of_content`] of the same resource: it is long, and needed elsewhere too.
    pub(crate) fn new(resource: &Resource, content: &Digest) -> Self {
        let ResourceKey { kind, mesh, name } = &resource.key;
        // A length in front keeps neighbours apart.
        let texts = [kind.as_str(), mesh, name].map(|text| (text.len().to_le_bytes(), text));
        let stamps = [resource.created, resource.modified].map(|stamp| {
            let revision = stamp.revision.0.to_le_bytes();
            (revision, stamp.time.as_nanosecond().to_le_bytes())
        });
        let mut parts: Vec<&[u8]> = vec![content.as_bytes()];
        for (length, text) in &texts {
            parts.extend([&length[..], text.as_bytes()]);
        }
        for (revision, time) in &stamps {
            parts.extend([&revision[..], &time[..]]);
        }
        let digest = Digest::of(&parts);
        let (half, _) = digest.0.split_first_chunk().unwrap_or((&[0; 16], &[]));
        Self(u128::from_le_bytes(*half))
    }
}

/// The sum of the fingerprints of a set of resources: a change costs what it changes, whatever else there is, and the
/// order of changes leaves no trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum(u128);

impl Sum {
    pub(crate) fn add(&mut self, one: Fingerprint) {
        self.0 = self.0.wrapping_add(one.0);
    }

    pub(crate) fn subtract(&mut self, one: Fingerprint) {
        self.0 = self.0.wrapping_sub(one.0);
    }

    pub(crate) fn to_bytes(self) -> [u8; 16] {
        self.0.to_le_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::codec;

    #[test]
    fn a_digest_is_hexadecimal_in_text_and_short_in_the_log() {
        let digest = Digest::of(&[b"x"]);
        let text = serde_json::to_string(&digest).unwrap();
        assert_eq!(text.len(), 66);
        assert_eq!(serde_json::from_str::<Digest>(&text).unwrap(), digest);
        let bytes = codec::encode(&digest).unwrap();
        assert_eq!(bytes.len(), 33);
        assert_eq!(codec::decode::<Digest>(&bytes).unwrap(), digest);
    }
}
