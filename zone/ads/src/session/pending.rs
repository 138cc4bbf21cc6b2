//! Computes the changes that remain to be sent, in time proportional to what changed.

use std::sync::Arc;

use torii_render::{TypeUrl, XdsSnapshot};

use super::type_state::{AckedVersion, TypeState};
use crate::subscription::Diff;

impl TypeState {
    /// Marks resources whose desired version, or Envoy's subscription or version, changed.
    pub(super) fn recheck(&mut self, names: impl IntoIterator<Item = Arc<str>>) {
        if let Some(Diff { upserts, removals }) = self.pending.take() {
            self.stale = Some(upserts.into_iter().chain(removals).collect());
        }
        if let Some(stale) = &mut self.stale {
            stale.extend(names);
        }
    }

    /// Like [`Self::recheck`], for all resources.
    pub(super) fn recheck_all(&mut self) {
        (self.pending, self.stale) = (None, None);
    }

    /// Recomputes the pending changes if needed. Quarantined versions are excluded.
    pub(super) fn refresh_pending(&mut self, type_url: TypeUrl, snapshot: &XdsSnapshot) {
        if self.pending.is_none() {
            self.pending = Some(self.compute_pending(type_url, snapshot));
        }
        // Every test of a session also checks that no change was missed.
        #[cfg(test)]
        {
            let unsubscribed = self.unsubscribed.clone();
            let expected = self.compute_pending(type_url, snapshot).upserts;
            assert_eq!(self.pending.as_ref().unwrap().upserts, expected);
            assert_eq!(unsubscribed, self.unsubscribed);
            let candidates = self.acked_that_may_differ(type_url);
            for (name, entry) in &self.acked {
                let desired = snapshot.get(type_url, name);
                let is_desired = desired.is_some_and(|new| new.version.shared() == entry.version);
                assert!(is_desired || candidates.iter().any(|(other, _)| *other == &**name));
            }
        }
    }

    fn compute_pending(&mut self, type_url: TypeUrl, snapshot: &XdsSnapshot) -> Diff {
        let subscription = &self.subscription;
        let version = |name: &str| Some(snapshot.get(type_url, name)?.version.as_str());
        let mut diff = if let Some(stale) = self.stale.take() {
            for name in &stale {
                if version(name).is_some() && !subscription.is_subscribed(name) {
                    self.unsubscribed.insert(name.clone());
                } else {
                    self.unsubscribed.remove(name);
                }
            }
            subscription.diff_names(stale.iter().map(|name| (name.clone(), version(name))))
        } else {
            let all = || snapshot.of_type(type_url);
            let names = all().map(|resource| resource.shared_name());
            let unsubscribed = names.filter(|name| !subscription.is_subscribed(name));
            self.unsubscribed = unsubscribed.collect();
            subscription.diff(all().map(|resource| (&*resource.name, resource.version.as_str())))
        };
        diff.upserts
            .retain(|name| !self.is_quarantined(name, snapshot.get(type_url, name)));
        diff
    }

    /// Returns the ACKed versions, except some that are known to be the desired ones.
    ///
    /// A listener is removed with every pod, and a route table with every domain, so this avoids a scan of
    /// all of them. It cannot for the types whose removals are never sent.
    pub(super) fn acked_that_may_differ(&self, type_url: TypeUrl) -> Vec<(&str, &AckedVersion)> {
        let is_tracked = type_url == TypeUrl::Route
            || matches!(type_url, TypeUrl::Listener | TypeUrl::ScopedRoute)
                && self.subscription.is_wildcard();
        let pending = match &self.pending {
            Some(pending) if is_tracked => pending,
            _ => {
                return self
                    .acked
                    .iter()
                    .map(|(name, entry)| (&**name, entry))
                    .collect();
            }
        };
        let unsent = pending
            .upserts
            .iter()
            .chain(&pending.removals)
            .chain(self.quarantine.keys())
            .map(AsRef::as_ref);
        let names = unsent.chain(self.in_flight.names());
        names
            .filter_map(|name| Some((name, self.acked.get(name)?)))
            .collect()
    }

    /// Returns `false` if the newest version of a resource is known to have been sent or rejected.
    fn may_be_unsent(&self, name: &Arc<str>) -> bool {
        self.pending.as_ref().is_none_or(|pending| {
            self.unsubscribed.contains(name) || pending.upserts.binary_search(name).is_ok()
        })
    }

    /// Returns whether `is_sent` holds for those of the sorted `names` that may be unsent. A listener can
    /// name thousands of secrets, so it walks the shorter of the two lists.
    pub(super) fn check_unsent(
        &self,
        names: &[Arc<str>],
        is_sent: impl Fn(&Arc<str>) -> bool,
    ) -> bool {
        match &self.pending {
            Some(pending) if self.unsubscribed.len() + pending.upserts.len() < names.len() => {
                let mut unsent = self.unsubscribed.iter().chain(&pending.upserts);
                unsent.all(|name| names.binary_search(name).is_err() || is_sent(name))
            }
            _ => names
                .iter()
                .all(|name| !self.may_be_unsent(name) || is_sent(name)),
        }
    }

    /// Returns whether the newest version of every resource was sent or rejected.
    pub(super) fn is_all_sent(&self) -> bool {
        let pending = self.pending.as_ref();
        self.unsubscribed.is_empty() && pending.is_some_and(|pending| pending.upserts.is_empty())
    }
}
