//! The responses of one type that Envoy has not answered. They are indexed by name, because Envoy
//! requests each secret on its own, so thousands can be in flight.

use std::collections::{BTreeMap, VecDeque, vec_deque};
use std::sync::Arc;

use torii_core::Revision;
use torii_render::XdsResource;

/// A response that Envoy has not ACKed or NACKed yet.
#[derive(Clone, Debug)]
pub(super) struct InFlightResponse {
    pub(super) nonce: u64,
    pub(super) revision: Revision,
    pub(super) upserts: Vec<Arc<XdsResource>>,
    pub(super) removals: Vec<Arc<str>>,
    /// Number of upserts when the response was sent. Envoy may have unsubscribed from some since
    /// then.
    pub(super) upsert_count: usize,
}

/// The nonce of a response, and its version of a resource. `None` stands for a removal.
type SentVersion = (u64, Option<Arc<XdsResource>>);

/// In-flight responses, oldest first.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    responses: VecDeque<InFlightResponse>,
    /// No list is empty.
    by_name: BTreeMap<Arc<str>, Vec<SentVersion>>,
}

impl InFlight {
    pub(super) fn len(&self) -> usize {
        self.responses.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.responses.is_empty()
    }

    pub(super) fn front(&self) -> Option<&InFlightResponse> {
        self.responses.front()
    }

    pub(super) fn iter(&self) -> vec_deque::Iter<'_, InFlightResponse> {
        self.responses.iter()
    }

    /// Returns the names with an update or removal in flight.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(|name| &**name)
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns the versions of a resource that are in flight, oldest first.
    pub(super) fn versions(&self, name: &str) -> &[SentVersion] {
        self.by_name
            .get(name)
            .map(Vec::as_slice)
            .unwrap_or_default()
    }

    /// Adds a response, whose nonce must be the highest.
    pub(super) fn push(&mut self, response: InFlightResponse) {
        let removals = response
            .removals
            .iter()
            .map(|name| (Arc::clone(name), None));
        let upserts = response
            .upserts
            .iter()
            .map(|resource| (resource.shared_name(), Some(Arc::clone(resource))));
        for (name, version) in removals.chain(upserts) {
            let versions = self
                .by_name
                .entry(name)
                .or_insert_with(|| Vec::with_capacity(1));
            versions.push((response.nonce, version));
        }
        self.responses.push_back(response);
    }

    fn position(&self, nonce: u64) -> Option<usize> {
        self.responses
            .binary_search_by_key(&nonce, |response| response.nonce)
            .ok()
    }

    /// Removes and returns the response with this nonce.
    pub(super) fn take(&mut self, nonce: u64) -> Option<InFlightResponse> {
        let index = self.position(nonce)?;
        let response = self.responses.remove(index)?;
        if self.responses.is_empty() {
            // Idle streams should not hold a buffer.
            *self = Self::default();
        }
        let upserts = response
            .upserts
            .iter()
            .map(|resource| resource.name.as_str());
        for name in upserts.chain(response.removals.iter().map(|name| &**name)) {
            if let Some(versions) = self.by_name.get_mut(name) {
                versions.retain(|version| version.0 != nonce);
                if versions.is_empty() {
                    self.by_name.remove(name);
                }
            }
        }
        Some(response)
    }

    /// Removes and returns all responses.
    pub(super) fn take_all(&mut self) -> VecDeque<InFlightResponse> {
        std::mem::take(self).responses
    }

    /// Removes a name from all responses, and returns the versions that they had.
    pub(super) fn forget(&mut self, name: &str) -> Vec<Arc<XdsResource>> {
        let mut dropped = Vec::new();
        for (nonce, version) in self.by_name.remove(name).unwrap_or_default() {
            if let Some(index) = self.position(nonce) {
                let response = &mut self.responses[index];
                response.upserts.retain(|resource| resource.name != name);
                response.removals.retain(|removed| **removed != *name);
            }
            dropped.extend(version);
        }
        dropped
    }
}
