//! The wire form of offers and comparisons, which only Torii peers exchange.
//!
//! An offer is an entry of `initial_resource_versions`, and a comparison is the first entry of
//! `removed_resources`. Neither contains a dot, so it cannot be the name of a resource. Numbers are
//! 64 bits, little-endian, in base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::digest::{Comparison, MAX_BUCKETS, MAX_FINGERPRINTS, Offer};

const DIGESTS: &str = "torii-digests";
const FINGERPRINTS: &str = "torii-fingerprints";
const PREFIX: &str = "torii-";

/// Returns the entry of `initial_resource_versions`, or `None` if there is nothing to compare.
pub(super) fn encode_offer(offer: &Offer) -> Option<(String, String)> {
    match offer {
        Offer::Digests(digests) if digests.is_empty() => None,
        Offer::Digests(digests) => Some((DIGESTS.to_owned(), encode(digests))),
        Offer::Fingerprints(listed) => Some((FINGERPRINTS.to_owned(), encode(listed))),
    }
}

/// Returns `None` for anything but a valid offer. The subscription then gets a full snapshot.
pub(super) fn decode_offer((name, value): (&String, &String)) -> Option<Offer> {
    match name.as_str() {
        DIGESTS => decode(value, MAX_BUCKETS).map(Offer::Digests),
        FINGERPRINTS => decode(value, MAX_FINGERPRINTS).map(Offer::Fingerprints),
        _ => None,
    }
}

pub(super) fn encode_comparison(comparison: &Comparison) -> String {
    let (name, numbers) = match comparison {
        Comparison::Differing(buckets) => ("differing", buckets.as_slice()),
        Comparison::Stale(fingerprints) => ("stale", fingerprints.as_slice()),
        Comparison::Digest(digest) => ("digest", std::slice::from_ref(digest)),
        Comparison::Malformed => ("malformed", [].as_slice()),
    };
    format!("{PREFIX}{name}={}", encode(numbers))
}

/// Returns the comparison at the start of `removed_resources`, if there is one.
pub(super) fn decode_comparison(removed: &[String]) -> Option<Comparison> {
    let text = removed.first().filter(|text| !text.contains('.'))?;
    let (name, value) = text.strip_prefix(PREFIX)?.split_once('=')?;
    Some(match (name, decode(value, MAX_FINGERPRINTS)) {
        ("differing", Some(buckets)) => Comparison::Differing(buckets),
        ("stale", Some(fingerprints)) => Comparison::Stale(fingerprints),
        ("digest", Some(digests)) if digests.len() == 1 => Comparison::Digest(digests[0]),
        // Ignoring it would turn a partial response into a full snapshot.
        _ => Comparison::Malformed,
    })
}

fn encode(numbers: &[u64]) -> String {
    let bytes = numbers.iter().flat_map(|number| number.to_le_bytes());
    STANDARD_NO_PAD.encode(bytes.collect::<Vec<_>>())
}

fn decode(text: &str, max_count: usize) -> Option<Vec<u64>> {
    let bytes = STANDARD_NO_PAD.decode(text).ok()?;
    let (numbers, rest) = bytes.as_chunks();
    let is_valid = rest.is_empty() && numbers.len() <= max_count;
    is_valid.then(|| numbers.iter().copied().map(u64::from_le_bytes).collect())
}
