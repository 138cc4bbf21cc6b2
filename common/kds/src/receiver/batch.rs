//! Accumulates responses that are not stored yet, and the ACKs to send once they are.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use torii_resource::KindName;

use crate::receiver::{InvalidResource, ReceiverRequest, TypeChange};
use crate::version::Checkpoint;

/// Maximum number of rejected resources listed in a NACK, to keep logs short.
const MAX_NACK_RESOURCES: usize = 10;

/// A pending ACK, or a NACK if `error` is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ack {
    pub(super) type_name: KindName,
    pub(super) nonce: String,
    pub(super) error: Option<String>,
}

impl From<Ack> for ReceiverRequest {
    fn from(ack: Ack) -> Self {
        // A NACK repeats the subscription, as in Kuma (kds §1.6).
        let subscribe = if ack.error.is_some() {
            vec!["*".to_owned()]
        } else {
            Vec::new()
        };
        Self {
            type_name: ack.type_name,
            nonce: ack.nonce,
            subscribe,
            unsubscribe: Vec::new(),
            error: ack.error,
            offer: None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) types: BTreeMap<KindName, TypeChange>,
    pub(super) acks: Vec<Ack>,
    pub(super) rejected: Vec<InvalidResource>,
    pub(super) checkpoint: Option<Checkpoint>,
    /// Whether the caller must see the transaction even if it changes nothing, because it confirms
    /// what is stored.
    pub(super) confirms_store: bool,
}

impl Batch {
    /// Returns whether the batch contains no responses.
    pub(super) fn is_empty(&self) -> bool {
        self.acks.is_empty() && self.checkpoint.is_none()
    }

    /// Returns whether the batch changes no resources.
    pub(super) fn has_no_changes(&self) -> bool {
        self.types.values().all(TypeChange::is_empty)
    }

    /// Merges in a later change.
    pub(super) fn add(&mut self, type_name: &KindName, change: TypeChange) {
        match self.types.entry(type_name.clone()) {
            Entry::Vacant(entry) => {
                entry.insert(change);
            }
            Entry::Occupied(mut entry) => {
                let earlier = entry.get_mut();
                earlier.full |= change.full;
                for key in change.removals {
                    earlier.upserts.remove(&key);
                    earlier.fingerprints.remove(&key);
                    earlier.removals.insert(key);
                }
                for (key, resource) in change.upserts {
                    earlier.removals.remove(&key);
                    earlier.upserts.insert(key, resource);
                }
                earlier.fingerprints.extend(change.fingerprints);
                earlier.verified = change.verified;
            }
        }
    }

    /// Merges in a later batch.
    pub(super) fn append(&mut self, later: Self) {
        for (type_name, change) in later.types {
            self.add(&type_name, change);
        }
        self.acks.extend(later.acks);
        self.confirms_store |= later.confirms_store;
        self.rejected.extend(later.rejected);
        if later.checkpoint.is_some() {
            self.checkpoint = later.checkpoint;
        }
    }
}

/// Formats the NACK message for rejected resources, or returns `None` if there are none. The other
/// resources in the response are still stored (kds §6.4, 2.10).
pub(super) fn nack_message(rejected: &[InvalidResource]) -> Option<String> {
    if rejected.is_empty() {
        return None;
    }
    let listed: Vec<String> = rejected
        .iter()
        .take(MAX_NACK_RESOURCES)
        .map(ToString::to_string)
        .collect();
    let more = rejected.len().saturating_sub(MAX_NACK_RESOURCES);
    let more = if more > 0 {
        format!("; and {more} more")
    } else {
        String::new()
    };
    Some(format!(
        "user error: {} rejected, all other resources were stored: {}{more}",
        rejected.len(),
        listed.join("; ")
    ))
}
