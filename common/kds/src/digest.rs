//! Compares the resources at both ends of a stream by their content (decision 043).
//!
//! The *fingerprint* of a resource is a 64-bit hash of its version. It also selects the resource's
//! *bucket*. The *digest* of a bucket is the sum of its fingerprints. A receiver resumes a type in
//! these steps:
//!
//! 1. It subscribes with [`Offer::Digests`].
//! 2. If any of them differ, the sender replies with [`Comparison::Differing`], and the receiver
//!    subscribes again with [`Offer::Fingerprints`].
//! 3. The sender sends what the receiver lacks, with [`Comparison::Stale`].
//!
//! No step depends on the history of either store.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use prost::Message as _;

use torii_resource::format::any::{set_created, to_kuma_resource};
use torii_resource::{KindName, Resource};

use crate::key::WireKey;
use crate::version::ResourceVersion;

mod store_check;

pub use store_check::{ReceivedStore, StoreCheck, StoreMismatch};

/// Average time between the digests of a stream.
pub const DIGEST_INTERVAL: Duration = Duration::from_secs(600);

/// Average number of resources in a bucket. A difference costs the fingerprints of up to two buckets.
const BUCKET_SIZE: usize = 16;
/// Maximum number of buckets of a type.
pub(crate) const MAX_BUCKETS: usize = 1 << 16;
/// Maximum number of fingerprints in a message. They fit in the tenth of a message that resources
/// leave free. A larger difference leads to a full snapshot.
pub(crate) const MAX_FINGERPRINTS: usize = 1 << 16;

/// The versions of the resources that a receiver has stored, by type.
pub type StoredVersions = BTreeMap<KindName, BTreeMap<WireKey, ResourceVersion>>;

/// The fingerprints of the resources of one type.
pub type Fingerprints = BTreeMap<WireKey, u64>;

/// Selects the fingerprint function of one stream. The receiver chooses it at random, so a user
/// cannot prepare resources whose fingerprints cancel out, and a collision does not repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestSeed(pub u64);

impl DigestSeed {
    /// Returns a new random seed.
    pub fn random() -> Self {
        Self(RandomState::new().hash_one(()))
    }

    /// Returns the fingerprint of a version. The function is part of the protocol.
    pub fn fingerprint(self, version: &ResourceVersion) -> u64 {
        // The finalizer of SplitMix64. The version is already a cryptographic hash.
        version.words().fold(self.0, |hash, word| {
            let mut hash = hash ^ word;
            hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            hash ^ (hash >> 31)
        })
    }
}

/// What a subscription says about the resources of its type that the receiver has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The digest of each bucket. Empty if the receiver has no resources.
    Digests(Vec<u64>),
    /// The fingerprints in the buckets that the sender asked for.
    Fingerprints(Vec<u64>),
}

impl Offer {
    /// Returns the first offer of a receiver that has these resources.
    pub fn digests(known: &Fingerprints) -> Self {
        Self::Digests(bucket_digests(known.values().copied(), bucket_count(known)))
    }

    /// Returns the answer to [`Comparison::Differing`], or `None` if it would be too large.
    pub fn fingerprints(known: &Fingerprints, buckets: &[u64]) -> Option<Self> {
        let count = bucket_count(known);
        let buckets = buckets.iter().collect::<BTreeSet<_>>();
        let mut listed: Vec<_> = known.values().copied().collect();
        listed.retain(|fingerprint| buckets.contains(&(bucket(*fingerprint, count) as u64)));
        (listed.len() <= MAX_FINGERPRINTS).then_some(Self::Fingerprints(listed))
    }
}

/// What a response says about the difference between both ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The numbers of the buckets whose digests differ. The response has no other content.
    Differing(Vec<u64>),
    /// This first response omits what the receiver has. Of that, the resources with these
    /// fingerprints are replaced or removed.
    Stale(Vec<u64>),
    /// The digest of all resources of the type, after this response.
    Digest(u64),
    /// The comparison could not be decoded.
    Malformed,
}

fn bucket_count(known: &Fingerprints) -> usize {
    known.len().div_ceil(BUCKET_SIZE).min(MAX_BUCKETS)
}

/// Returns the bucket of a fingerprint. `count` must not be 0.
pub(crate) fn bucket(fingerprint: u64, count: usize) -> usize {
    (fingerprint % count as u64) as usize
}

/// Returns the digests of `count` buckets. `count` can be 0 only without fingerprints.
pub(crate) fn bucket_digests(fingerprints: impl Iterator<Item = u64>, count: usize) -> Vec<u64> {
    let mut digests = vec![0_u64; count];
    for fingerprint in fingerprints {
        let digest = &mut digests[bucket(fingerprint, count)];
        *digest = digest.wrapping_add(fingerprint);
    }
    digests
}

/// Returns the digest of all these fingerprints.
pub(crate) fn digest(fingerprints: impl Iterator<Item = u64>) -> u64 {
    fingerprints.fold(0, u64::wrapping_add)
}

/// Returns the version that a Torii peer gives to a resource that it sends as `wire_name` with
/// exactly this content.
pub fn stored_version(resource: &Resource, wire_name: &str) -> ResourceVersion {
    match to_kuma_resource(resource, wire_name, (&resource.labels).into()) {
        Ok(mut body) => {
            set_created(&mut body, &resource.created);
            ResourceVersion::from_body(&body.encode_to_vec())
        }
        Err(_) => unknown_version(&WireKey::new(&resource.key.mesh, wire_name)),
    }
}

/// Returns a version that no sender has, so that the resource is sent again or removed.
pub fn unknown_version(key: &WireKey) -> ResourceVersion {
    // No protobuf message starts with a zero byte.
    ResourceVersion::from_body(format!("\0{key}").as_bytes())
}
