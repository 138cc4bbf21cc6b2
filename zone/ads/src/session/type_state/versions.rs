//! The versions that a proxy can have, given the responses in flight.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::TypeState;

impl TypeState {
    /// Returns the version that Envoy will have once it accepts all in-flight responses.
    pub(super) fn projected_version(&self, name: &str) -> Option<Arc<str>> {
        if let Some((_, newest)) = self.in_flight.versions(name).last() {
            return Some(newest.as_ref()?.version.shared());
        }
        self.acked.get(name).map(|entry| Arc::clone(&entry.version))
    }

    /// Returns the resources that Envoy will have once it accepts all in-flight responses, ordered
    /// by name. Omits those with unknown content.
    pub(in crate::session) fn projected_set(&self) -> Vec<Arc<XdsResource>> {
        let mut set: BTreeMap<&str, &Arc<XdsResource>> = BTreeMap::new();
        for (name, entry) in &self.acked {
            if let Some(resource) = &entry.resource {
                set.insert(name, resource);
            }
        }
        for response in self.in_flight.iter() {
            for name in &response.removals {
                set.remove(name.as_ref());
            }
            for resource in &response.upserts {
                set.insert(&resource.name, resource);
            }
        }
        set.into_values().map(Arc::clone).collect()
    }

    /// Iterates over the versions that Envoy has or may have and that differ from the desired ones.
    /// `None` stands for a version with unknown content.
    pub(in crate::session) fn obsolete_versions<'a>(
        &'a self,
        type_url: TypeUrl,
        snapshot: &'a XdsSnapshot,
    ) -> impl Iterator<Item = Option<&'a Arc<XdsResource>>> {
        let differs = move |name: &str, version: &str| {
            snapshot
                .get(type_url, name)
                .is_none_or(|resource| resource.version.as_str() != version)
        };
        let acked = self
            .acked_that_may_differ(type_url)
            .into_iter()
            .filter(move |(name, entry)| differs(name, &entry.version))
            .map(|(_, entry)| entry.resource.as_ref());
        let unacked = self
            .in_flight
            .iter()
            .flat_map(|response| &response.upserts)
            .map(Some)
            .chain(self.uncertain.values().flatten().map(Option::as_ref));
        acked.chain(unacked.filter(move |resource| {
            resource.is_none_or(|resource| differs(&resource.name, resource.version.as_str()))
        }))
    }

    /// Iterates over all versions that Envoy has or may have. `None` stands for a version with
    /// unknown content.
    pub(in crate::session) fn possible_versions(
        &self,
    ) -> impl Iterator<Item = Option<&Arc<XdsResource>>> {
        let acked = self.acked.values().map(|entry| entry.resource.as_ref());
        let unacked = self.in_flight.iter().flat_map(|response| &response.upserts);
        let uncertain = self.uncertain.values().flatten().map(Option::as_ref);
        acked.chain(unacked.map(Some)).chain(uncertain)
    }

    /// Returns the nonce and resource of the newest in-flight response that contains `name`.
    ///
    /// Returns `None` unless Envoy is certain to end up with an equivalent version. That is not
    /// certain if a removal is also in flight (the newest response may be rejected), or if any
    /// version that Envoy may have instead fails `is_equivalent`.
    pub(in crate::session) fn newest_in_flight(
        &self,
        name: &str,
        is_equivalent: impl Fn(&XdsResource) -> bool,
    ) -> Option<(u64, &Arc<XdsResource>)> {
        let uncertain = self.uncertain.get(name).into_iter().flatten();
        let known_equivalent = |resource: &Option<Arc<XdsResource>>| {
            resource
                .as_ref()
                .is_some_and(|resource| is_equivalent(resource))
        };
        if !uncertain.into_iter().all(known_equivalent) {
            return None;
        }
        let mut newest = None;
        for (nonce, version) in self.in_flight.versions(name) {
            let resource = version.as_ref()?;
            if !is_equivalent(resource) {
                return None;
            }
            newest = Some((*nonce, resource));
        }
        newest
    }
}
