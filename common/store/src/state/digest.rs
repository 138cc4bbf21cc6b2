//! BLAKE3 hashes of store contents, used to compare replicas and to chain audit records.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use torii_resource::{Resource, ResourceKey};

/// A 256-bit BLAKE3 hash, displayed as 64 hexadecimal digits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);

impl Digest {
    /// Hashes the concatenation of `parts`. The caller must ensure that the boundaries between
    /// parts are unambiguous.
    pub(crate) fn from_parts(parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(part);
        }
        Self(hasher.finalize().into())
    }

    /// Hashes the user-supplied content of a resource: its labels and spec.
    pub(crate) fn from_content(resource: &Resource) -> Self {
        let labels = resource.labels.iter().flat_map(|(key, value)| {
            // The length prefix keeps adjacent strings unambiguous.
            [key, value].map(|text| [&text.len().to_le_bytes(), text.as_bytes()].concat())
        });
        let labels: Vec<u8> = labels.flatten().collect();
        let length = labels.len().to_le_bytes();
        Self::from_parts(&[&length, &labels, &resource.spec])
    }

    /// Returns the raw hash.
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

/// Hash of one resource, as a number that can be summed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResourceHash(u128);

impl ResourceHash {
    /// Hashes `resource`. `content` must be its [`Digest::from_content`], which is passed in
    /// because it is expensive and also needed elsewhere.
    pub(crate) fn new(resource: &Resource, content: &Digest) -> Self {
        let ResourceKey { kind, mesh, name } = &resource.key;
        // The length prefix keeps adjacent strings unambiguous.
        let strings = [kind.as_str(), mesh, name].map(|text| (text.len().to_le_bytes(), text));
        let stamps = [resource.created, resource.modified].map(|stamp| {
            let revision = stamp.revision.0.to_le_bytes();
            (revision, stamp.time.as_nanosecond().to_le_bytes())
        });
        let mut parts: Vec<&[u8]> = vec![content.as_bytes()];
        for (length, text) in &strings {
            parts.extend([&length[..], text.as_bytes()]);
        }
        for (revision, time) in &stamps {
            parts.extend([&revision[..], &time[..]]);
        }
        let digest = Digest::from_parts(&parts);
        let (half, _) = digest.0.split_first_chunk().unwrap_or((&[0; 16], &[]));
        Self(u128::from_le_bytes(*half))
    }
}

/// Sum of the hashes of a set of resources. Can be updated incrementally and does not depend on the
/// order of updates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceHashSum(u128);

impl ResourceHashSum {
    pub(crate) fn add(&mut self, hash: ResourceHash) {
        self.0 = self.0.wrapping_add(hash.0);
    }

    pub(crate) fn subtract(&mut self, hash: ResourceHash) {
        self.0 = self.0.wrapping_sub(hash.0);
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
    fn digest_serializes_as_hex_in_json_and_raw_bytes_in_postcard() {
        let digest = Digest::from_parts(&[b"x"]);
        let text = serde_json::to_string(&digest).unwrap();
        assert_eq!(text.len(), 66);
        assert_eq!(serde_json::from_str::<Digest>(&text).unwrap(), digest);
        let bytes = codec::encode(&digest).unwrap();
        assert_eq!(bytes.len(), 33);
        assert_eq!(codec::decode::<Digest>(&bytes).unwrap(), digest);
    }
}
