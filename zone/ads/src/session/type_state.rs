//! State of one resource type on one stream: subscriptions, and ACKed, in-flight and rejected
//! versions.
//!
//! Ordering between types is handled elsewhere.

mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_core::Revision;
use torii_render::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

use crate::message::SessionRequest;
use crate::subscription::{Diff, SubscriptionState, WILDCARD};

use super::XdsVariant;
use super::error_detail::lacks_reason;
use super::in_flight::{InFlight, InFlightResponse};

/// Maximum bytes of resource names kept per type and stream. Envoy subscribes only to names in its
/// configuration, which is a fraction of this even with 100,000 hosts. The limit stops one
/// compromised workload from exhausting the zone's memory.
const MAX_NAME_BYTES: usize = 64 << 20;
/// Approximate memory overhead per name, in bytes.
const NAME_OVERHEAD_BYTES: usize = 64;

/// A version that Envoy has ACKed.
#[derive(Clone, Debug)]
pub(super) struct AckedVersion {
    pub(super) version: Arc<str>,
    /// `None` if Envoy reported this as an initial version and its content is unknown.
    pub(super) resource: Option<Arc<XdsResource>>,
}

/// A version that Envoy rejected.
#[derive(Clone, Debug)]
pub(super) struct Quarantined {
    pub(super) version: Arc<str>,
    pub(super) message: String,
    pub(super) revision: Revision,
    /// Fallback to send instead. `None` if there is no fallback or Envoy rejected it too.
    pub(super) fallback: Option<Arc<XdsResource>>,
}

/// State of one resource type.
#[derive(Debug, Default)]
pub(super) struct TypeState {
    /// Subscriptions, and the versions that Envoy will have once it accepts all in-flight
    /// responses.
    pub(super) subscription: SubscriptionState,
    /// Versions that Envoy has ACKed, by name.
    pub(super) acked: BTreeMap<Arc<str>, AckedVersion>,
    /// Nonce of the newest response of any type at the time of Envoy's last subscription request.
    pub(super) subscribed_at_nonce: u64,
    /// In-flight responses, oldest first.
    pub(super) in_flight: InFlight,
    /// Rejected versions that are still desired.
    pub(super) quarantine: BTreeMap<Arc<str>, Quarantined>,
    /// Names and versions from a rejected batch. They are resent one at a time to find the invalid
    /// one.
    pub(super) isolated: BTreeMap<Arc<str>, Arc<str>>,
    /// Rejected versions that are being retried. They must not count as served until Envoy ACKs
    /// them.
    pub(super) retrying: BTreeMap<Arc<str>, Quarantined>,
    /// Versions that Envoy may or may not have. `None` stands for a version with unknown content.
    pub(super) uncertain: BTreeMap<Arc<str>, Vec<Option<Arc<XdsResource>>>>,
    /// Changes that remain to be sent. `None` if they must be recomputed.
    pub(super) pending: Option<Diff>,
    /// The names to check when `pending` is recomputed, or `None` to check all.
    pub(super) stale: Option<BTreeSet<Arc<str>>>,
    /// Desired resources that Envoy is not subscribed to. Valid while `pending` is.
    pub(super) unsubscribed: BTreeSet<Arc<str>>,
    /// Whether `acked` may have versions with unknown content.
    has_unknown_versions: bool,
    /// Bytes of names received since the last full count.
    uncounted_bytes: usize,
}

impl TypeState {
    /// Applies the subscription changes of a request.
    pub(super) fn subscribe(&mut self, request: &SessionRequest) {
        let names = request.subscribe.iter().chain(&request.unsubscribe);
        let has_initial_versions = !request.initial_versions.is_empty();
        let is_wildcard = names.clone().any(|name| name == WILDCARD);
        if !self.subscription.has_requested() || has_initial_versions || is_wildcard {
            self.recheck_all();
        } else {
            self.recheck(names.map(|name| Arc::from(name.as_str())));
        }
        self.has_unknown_versions |= has_initial_versions;
        self.subscription.on_request(
            &request.subscribe,
            &request.unsubscribe,
            request.initial_versions.iter().cloned(),
        );
        for (name, version) in &request.initial_versions {
            let entry = AckedVersion {
                version: Arc::from(version.as_str()),
                resource: None,
            };
            self.acked.insert(Arc::from(name.as_str()), entry);
        }
        for name in &request.unsubscribe {
            if !self.subscription.is_subscribed(name) {
                self.on_unsubscribe(request.type_url, name);
            }
        }
    }

    /// Returns whether the stored names exceed the per-stream limit after this request.
    pub(super) fn exceeds_limit(&mut self, request: &SessionRequest) -> bool {
        let size = |name: &str| name.len() + NAME_OVERHEAD_BYTES;
        let names = request.subscribe.iter().chain(&request.unsubscribe);
        let initial = request
            .initial_versions
            .iter()
            .map(|(name, version)| size(name) + version.len());
        self.uncounted_bytes += names.map(|name| size(name)).chain(initial).sum::<usize>();
        if self.uncounted_bytes < MAX_NAME_BYTES / 4 {
            return false;
        }
        // Count the stored names, because most of those received may be duplicates or already
        // unsubscribed.
        self.uncounted_bytes = 0;
        let acked = self
            .acked
            .iter()
            .map(|(name, entry)| size(name) + entry.version.len());
        let removed = self
            .in_flight
            .iter()
            .flat_map(|response| &response.removals);
        let subscribed = self
            .subscription
            .names()
            .chain(removed)
            .map(|name| size(name));
        acked.chain(subscribed).sum::<usize>() > MAX_NAME_BYTES
    }

    /// Handles an unsubscribe. The ACKed and in-flight versions become uncertain, because Envoy may
    /// have resubscribed.
    fn on_unsubscribe(&mut self, type_url: TypeUrl, name: &str) {
        self.isolated.remove(name);
        self.retrying.remove(name);
        let mut uncertain: Vec<_> = self
            .acked
            .remove(name)
            .into_iter()
            .map(|entry| entry.resource)
            .collect();
        uncertain.extend(self.in_flight.forget(name).into_iter().map(Some));
        // For the other named types, nothing depends on the content that Envoy has.
        if matches!(type_url, TypeUrl::Route | TypeUrl::ExtensionConfig) && !uncertain.is_empty() {
            self.uncertain
                .entry(Arc::from(name))
                .or_default()
                .extend(uncertain);
        }
    }

    /// Updates the state for a new desired snapshot, in which the resources `changed` differ.
    pub(super) fn on_desired(
        &mut self,
        type_url: TypeUrl,
        snapshot: &XdsSnapshot,
        changed: Vec<Arc<str>>,
    ) {
        self.recheck(changed);
        self.prune_rejections(type_url, snapshot);
        self.resolve_initial_versions(type_url, snapshot);
    }

    /// Drops the rejection state of versions that are no longer desired.
    pub(super) fn prune_rejections(&mut self, type_url: TypeUrl, snapshot: &XdsSnapshot) {
        let is_desired = |name: &str, version: &str| {
            let resource = snapshot.get(type_url, name);
            resource.is_some_and(|resource| resource.version.as_str() == version)
        };
        self.quarantine
            .retain(|name, entry| is_desired(name, &entry.version));
        self.isolated
            .retain(|name, version| is_desired(name, version));
        self.retrying
            .retain(|name, entry| is_desired(name, &entry.version));
    }

    /// Retries each rejected version in its own response, because the cause may have been fixed.
    pub(super) fn retry_rejected(&mut self) {
        for (name, entry) in std::mem::take(&mut self.quarantine) {
            self.isolated.insert(name.clone(), entry.version.clone());
            self.retrying.insert(name.clone(), entry);
            self.recheck([name]);
        }
    }

    /// Resends all resources of this type, because Envoy may have dropped them silently.
    pub(super) fn resend_all(&mut self) {
        let names: Vec<_> = self.subscription.versions().keys().cloned().collect();
        for name in names {
            self.subscription.invalidate(&name);
        }
        self.recheck_all();
    }

    /// Returns the version of `resource` that Envoy should end up with: its own, or that of the
    /// fallback if Envoy rejected it. Returns `None` if Envoy accepts neither.
    pub(super) fn expected_version<'a>(
        &'a self,
        resource: &'a XdsResource,
    ) -> Option<&'a XdsResourceVersion> {
        let name = resource.name.as_str();
        let mut entries = [&self.quarantine, &self.retrying]
            .map(|entries| entries.get(name))
            .into_iter()
            .flatten();
        match entries.find(|entry| entry.version.as_ref() == resource.version.as_str()) {
            Some(rejected) => Some(&rejected.fallback.as_ref()?.version),
            None => Some(&resource.version),
        }
    }

    /// Looks up the content of the initial versions that Envoy reported.
    pub(super) fn resolve_initial_versions(&mut self, type_url: TypeUrl, snapshot: &XdsSnapshot) {
        if !std::mem::take(&mut self.has_unknown_versions) {
            return;
        }
        for (name, entry) in self
            .acked
            .iter_mut()
            .filter(|(_, entry)| entry.resource.is_none())
        {
            entry.resource = snapshot
                .get(type_url, name)
                .filter(|resource| resource.version.as_str() == entry.version.as_ref())
                .cloned();
            self.has_unknown_versions |= entry.resource.is_none();
        }
    }

    /// Records that Envoy rejected a version.
    pub(super) fn reject(&mut self, type_url: TypeUrl, name: Arc<str>, rejected: Quarantined) {
        let previous = self.quarantine.get_mut(&name);
        let rejected_fallback = previous.filter(|previous| {
            let fallback = previous.fallback.as_ref();
            fallback.is_some_and(|fallback| fallback.version.as_str() == &*rejected.version)
        });
        if let Some(previous) = rejected_fallback {
            previous.fallback = None;
            if type_url == TypeUrl::Route {
                previous.fallback = rejected.fallback;
            } else if lacks_reason(&previous.message) {
                previous.fallback = if lacks_reason(&rejected.message) {
                    rejected.fallback
                } else {
                    None
                };
                previous.message = rejected.message;
            }
            return;
        }
        if let (Some(entry), Some(fallback)) = (self.acked.get_mut(&name), &rejected.fallback)
            && entry.version.as_ref() == fallback.version.as_str()
        {
            // Envoy already has the fallback from an earlier stream.
            entry.resource = Some(Arc::clone(fallback));
        }
        self.quarantine.insert(name, rejected);
    }

    /// Returns the fallbacks for rejected resources that Envoy does not have yet. With state of the
    /// world, returns none while a response is in flight.
    pub(super) fn unsent_fallbacks(&self, variant: XdsVariant) -> Vec<Arc<XdsResource>> {
        if variant == XdsVariant::Sotw && !self.in_flight.is_empty() {
            return Vec::new();
        }
        self.quarantine
            .values()
            .filter_map(|rejected| rejected.fallback.as_ref())
            .filter(|resource| {
                let current = self.subscription.version(&resource.name);
                current.is_none_or(|current| current.as_ref() != resource.version.as_str())
            })
            .cloned()
            .collect()
    }

    /// Returns whether Envoy has ACKed a fallback for the rejected resource `name`.
    pub(super) fn has_fallback(&self, name: &str) -> bool {
        let fallback = self
            .quarantine
            .get(name)
            .or_else(|| self.retrying.get(name))
            .and_then(|rejected| rejected.fallback.as_ref());
        fallback.is_some_and(|fallback| {
            let entry = self.acked.get(name);
            entry.is_some_and(|entry| entry.version.as_ref() == fallback.version.as_str())
        })
    }

    /// Returns whether `resource` was sent in place of a rejected version.
    pub(super) fn is_fallback(&self, resource: &XdsResource) -> bool {
        let name = resource.name.as_str();
        let rejected = self
            .quarantine
            .get(name)
            .or_else(|| self.retrying.get(name));
        let fallback = rejected.and_then(|rejected| rejected.fallback.as_ref());
        fallback.is_some_and(|fallback| fallback.version == resource.version)
    }

    /// Returns whether the last version that Envoy has ACKed is that of `resource`.
    pub(super) fn has_acked(&self, resource: &XdsResource) -> bool {
        let entry = self.acked.get(resource.name.as_str());
        entry.is_some_and(|entry| *entry.version == *resource.version.as_str())
    }

    /// Returns whether a rejection has no reason yet, but Envoy's response to its fallback may.
    pub(super) fn awaits_reason(&self, name: &str, rejected: &Quarantined) -> bool {
        lacks_reason(&rejected.message) && rejected.fallback.is_some() && !self.has_fallback(name)
    }

    /// Returns whether Envoy rejected exactly this version.
    pub(super) fn is_quarantined(&self, name: &str, resource: Option<&Arc<XdsResource>>) -> bool {
        self.quarantine.get(name).is_some_and(|entry| {
            resource.is_some_and(|resource| resource.version.as_str() == entry.version.as_ref())
        })
    }

    /// Records that a response was sent.
    pub(super) fn on_sent(&mut self, response: InFlightResponse) {
        for resource in &response.upserts {
            self.subscription
                .set(resource.shared_name(), resource.version.shared());
        }
        for name in &response.removals {
            self.subscription.unset(name);
        }
        self.subscription.on_response_sent();
        self.in_flight.push(response);
    }

    /// Returns whether a removal of `name` is in flight.
    pub(super) fn is_removal_in_flight(&self, name: &str) -> bool {
        self.in_flight
            .versions(name)
            .iter()
            .any(|(_, version)| version.is_none())
    }

    /// Applies a response that Envoy ACKed.
    pub(super) fn on_ack(&mut self, type_url: TypeUrl, response: &InFlightResponse) {
        for name in &response.removals {
            let entry = self.acked.remove(name);
            if type_url == TypeUrl::Route {
                // Envoy ACKs route removals but ignores them. An existing listener keeps its route
                // configuration.
                let uncertain = self.uncertain.entry(Arc::clone(name)).or_default();
                uncertain.extend(entry.map(|entry| entry.resource));
            } else {
                self.uncertain.remove(name);
            }
        }
        let mut acked = Vec::with_capacity(response.upserts.len());
        for resource in &response.upserts {
            let name = resource.shared_name();
            let version = resource.version.shared();
            self.uncertain.remove(&name);
            if self.isolated.get(&name) == Some(&version) {
                self.isolated.remove(&name);
            }
            if let Some(entry) = self.retrying.get(&name)
                && entry.version == version
            {
                self.retrying.remove(&name);
            }
            let entry = AckedVersion {
                version,
                resource: Some(Arc::clone(resource)),
            };
            acked.push((name, entry));
        }
        if self.acked.is_empty() {
            // Bulk construction is more compact. A map built by insertion is half empty.
            self.acked = acked.into_iter().collect();
        } else {
            self.acked.extend(acked);
        }
    }

    /// Reverts a NACKed response that was already removed from the in-flight queue.
    ///
    /// If the response had a single resource, Envoy kept its previous version. If it was a batch,
    /// Envoy may have applied any subset, so every resource must be resent.
    pub(super) fn roll_back(&mut self, response: &InFlightResponse, batch: bool) {
        for resource in &response.upserts {
            if batch {
                let uncertain = self
                    .uncertain
                    .entry(Arc::from(resource.name.as_str()))
                    .or_default();
                uncertain.push(Some(Arc::clone(resource)));
            }
            self.roll_back_name(&resource.name);
        }
        for name in &response.removals {
            self.roll_back_name(name);
        }
        self.recheck_all();
    }

    fn roll_back_name(&mut self, name: &str) {
        match self.projected_version(name) {
            Some(version) => self.subscription.set(name, version),
            None => self.subscription.unset(name),
        }
        if self.uncertain.contains_key(name) && !self.in_flight.contains(name) {
            self.subscription.invalidate(name);
        }
    }
}
