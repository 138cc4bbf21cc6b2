//! Order-independent hashes of the stored resources, used to compare replicas.

pub use torii_core::digest::Digest;
use torii_core::{Resource, ResourceKey};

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
        let (half, _) = digest
            .as_bytes()
            .split_first_chunk()
            .unwrap_or((&[0; 16], &[]));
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
