//! The receiver's part of resuming and of the periodic digest ([`crate::digest`]).

use std::collections::BTreeSet;

use torii_resource::KindName;

use crate::digest::{self, Comparison, DigestSeed, Fingerprints, Offer, StoredVersions};
use crate::key::WireKey;
use crate::receiver::{ReceivedResponse, Receiver, ReceiverError, ReceiverRequest};

impl Receiver {
    /// Accepts the digests of a peer that was given `seed` in the node metadata.
    #[must_use]
    pub fn with_digests(mut self, seed: DigestSeed) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Like [`with_digests`](Self::with_digests), and asks a Torii peer to omit what is `stored`.
    /// That replaces [`stored_keys`](crate::receiver::ReceiverConfig::stored_keys).
    ///
    /// Has no other effect if the fence must inspect the initial sync.
    #[must_use]
    pub fn resuming(mut self, seed: DigestSeed, stored: StoredVersions) -> Self {
        if self.initial_sync.is_none() {
            let known = stored.into_iter().map(|(type_name, versions)| {
                let versions = versions.into_iter();
                let fingerprints = versions.map(|(key, version)| (key, seed.fingerprint(&version)));
                (type_name, fingerprints.collect())
            });
            self.known = known.collect();
            self.resumes = true;
        }
        self.with_digests(seed)
    }

    /// Returns the first request for a type.
    pub(super) fn subscription(&self, type_name: &KindName) -> ReceiverRequest {
        let empty = Fingerprints::new();
        let known = self.known.get(type_name).unwrap_or(&empty);
        subscription(type_name, self.resumes.then(|| Offer::digests(known)))
    }

    /// Returns the request that answers [`Comparison::Differing`].
    pub(super) fn answer(&self, type_name: &KindName, buckets: &[u64]) -> ReceiverRequest {
        let known = self.known.get(type_name);
        let offer = known.and_then(|known| Offer::fingerprints(known, buckets));
        subscription(type_name, offer)
    }

    /// Rejects a comparison that this receiver did not ask for.
    pub(super) fn check_comparison(
        &self,
        response: &ReceivedResponse,
    ) -> Result<(), ReceiverError> {
        let is_first = !self.received_types.contains(&response.type_name);
        let is_expected = match response.comparison {
            None => true,
            Some(Comparison::Differing(_) | Comparison::Stale(_)) => self.resumes && is_first,
            Some(Comparison::Digest(_)) => self.seed.is_some(),
            Some(Comparison::Malformed) => false,
        };
        if is_expected {
            return Ok(());
        }
        Err(ReceiverError::Protocol(
            "a malformed or unexpected comparison",
        ))
    }
}

fn subscription(type_name: &KindName, offer: Option<Offer>) -> ReceiverRequest {
    ReceiverRequest {
        type_name: type_name.clone(),
        nonce: String::new(),
        subscribe: vec!["*".to_owned()],
        unsubscribe: Vec::new(),
        error: None,
        offer,
    }
}

/// Returns the keys that a first response removes unless it contains them.
pub(super) fn outdated<'a>(
    known: &'a Fingerprints,
    comparison: Option<&Comparison>,
) -> impl Iterator<Item = &'a WireKey> + use<'a> {
    let stale = match comparison {
        Some(Comparison::Stale(stale)) => Some(stale.iter().copied().collect::<BTreeSet<_>>()),
        _ => None,
    };
    known.iter().filter_map(move |(key, fingerprint)| {
        let is_outdated = stale
            .as_ref()
            .is_none_or(|stale| stale.contains(fingerprint));
        is_outdated.then_some(key)
    })
}

/// Returns a copy of `known` if it has the peer's digest.
pub(super) fn verify(
    type_name: &KindName,
    known: &Fingerprints,
    digest: u64,
) -> Result<Fingerprints, ReceiverError> {
    if digest::digest(known.values().copied()) == digest {
        return Ok(known.clone());
    }
    Err(ReceiverError::DigestMismatch(type_name.clone()))
}
