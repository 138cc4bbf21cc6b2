//! Tracks a delta xDS peer's subscriptions and resource versions for one type, and diffs them
//! against the desired state.
//!
//! This module does not handle nonces, ordering between types or resource bodies. The caller
//! decides whether the peer has a version once it is sent or once it is acknowledged, and calls
//! [`SubscriptionState::set`] and [`SubscriptionState::unset`] accordingly.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The explicit xDS wildcard, which subscribes to all resources of a type.
pub(crate) const WILDCARD: &str = "*";

/// A peer's subscriptions and resource versions for one type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SubscriptionState {
    has_requested: bool,
    wildcard: bool,
    names: BTreeSet<Arc<str>>,
    versions: BTreeMap<Arc<str>, Arc<str>>,
    pending_names: BTreeSet<Arc<str>>,
    response_due: bool,
}

/// The updates that bring a peer to the desired state. Both lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Diff {
    /// Names that the peer lacks or has at a different version.
    pub(crate) upserts: Vec<Arc<str>>,
    /// Names that the peer has or requested, but that do not exist.
    pub(crate) removals: Vec<Arc<str>>,
}

impl Diff {
    /// Returns whether there is nothing to send.
    pub(crate) fn is_empty(&self) -> bool {
        self.upserts.is_empty() && self.removals.is_empty()
    }
}

impl SubscriptionState {
    /// Applies a delta request and returns whether it needs a response, that is, whether it
    /// subscribes to anything.
    ///
    /// `initial` lists the versions that the peer already has, which it sends in the first request
    /// of a type on a stream. A first request without names is a wildcard subscription, like the
    /// name [`WILDCARD`].
    ///
    /// A name that is subscribed without an initial version needs a response even if it was sent
    /// before, because the peer may have dropped the resource and is waiting for it.
    pub(crate) fn on_request<S: AsRef<str>>(
        &mut self,
        subscribe: &[S],
        unsubscribe: &[S],
        initial: impl IntoIterator<Item = (S, S)>,
    ) -> bool {
        let first = !std::mem::replace(&mut self.has_requested, true);
        let initial_versions: BTreeMap<Arc<str>, Arc<str>> = initial
            .into_iter()
            .map(|(name, version)| (Arc::from(name.as_ref()), Arc::from(version.as_ref())))
            .collect();
        let mut needs_response = !subscribe.is_empty();
        if first && subscribe.is_empty() && unsubscribe.is_empty() {
            self.wildcard = true;
            needs_response = true;
        }
        for name in unsubscribe {
            self.unsubscribe(name.as_ref());
        }
        for name in subscribe {
            self.subscribe(name.as_ref(), initial_versions.contains_key(name.as_ref()));
        }
        for (name, version) in initial_versions {
            if self.is_subscribed(&name) {
                self.pending_names.remove(&name);
                self.versions.insert(name, version);
            }
        }
        self.response_due |= needs_response;
        needs_response
    }

    fn subscribe(&mut self, name: &str, has_initial_version: bool) {
        if name == WILDCARD {
            self.wildcard = true;
            return;
        }
        let name: Arc<str> = Arc::from(name);
        if !has_initial_version {
            self.versions.remove(&name);
            self.pending_names.insert(Arc::clone(&name));
        }
        self.names.insert(name);
    }

    fn unsubscribe(&mut self, name: &str) {
        if name == WILDCARD {
            self.wildcard = false;
            let names = &self.names;
            self.versions.retain(|name, _| names.contains(name));
            return;
        }
        self.names.remove(name);
        self.pending_names.remove(name);
        self.versions.remove(name);
        if self.wildcard {
            // The peer dropped the resource but the wildcard still covers it, so xDS requires
            // sending it again.
            self.pending_names.insert(Arc::from(name));
        }
    }

    /// Returns whether the peer has sent any request for this type.
    pub(crate) fn has_requested(&self) -> bool {
        self.has_requested
    }

    /// Returns whether the peer has a wildcard subscription.
    pub(crate) fn is_wildcard(&self) -> bool {
        self.wildcard
    }

    /// Returns the explicitly subscribed names, sorted.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names.iter()
    }

    /// Returns whether the peer is subscribed to `name`.
    pub(crate) fn is_subscribed(&self, name: &str) -> bool {
        self.wildcard || self.names.contains(name)
    }

    /// Returns the peer's version of `name`.
    pub(crate) fn version(&self, name: &str) -> Option<&Arc<str>> {
        self.versions.get(name)
    }

    /// Returns the peer's versions by name.
    pub(crate) fn versions(&self) -> &BTreeMap<Arc<str>, Arc<str>> {
        &self.versions
    }

    /// Diffs the peer's subscribed resources against `desired`, the name and version of every
    /// existing resource.
    pub(crate) fn diff<'a, N, V>(&self, desired: impl IntoIterator<Item = (&'a N, &'a V)>) -> Diff
    where
        N: AsRef<str> + ?Sized + 'a,
        V: AsRef<str> + ?Sized + 'a,
    {
        let mut diff = Diff::default();
        let mut removed: BTreeSet<&str> = self
            .versions
            .keys()
            .chain(&self.pending_names)
            .map(AsRef::as_ref)
            .collect();
        for (name, version) in desired {
            let name = name.as_ref();
            removed.remove(name);
            let peer_version = self.versions.get(name).map(AsRef::as_ref);
            if self.is_subscribed(name) && peer_version != Some(version.as_ref()) {
                diff.upserts.push(Arc::from(name));
            }
        }
        diff.upserts.sort_unstable();
        diff.removals.extend(removed.into_iter().map(Arc::from));
        diff
    }

    /// Like [`Self::diff`], but only for the given names, each with its desired version or `None` if
    /// the resource does not exist. The names must be sorted.
    pub(crate) fn diff_names<'a>(
        &self,
        desired: impl IntoIterator<Item = (Arc<str>, Option<&'a str>)>,
    ) -> Diff {
        let mut diff = Diff::default();
        for (name, version) in desired {
            let peer_version = self.versions.get(&name).map(AsRef::as_ref);
            if version.is_none() {
                if peer_version.is_some() || self.is_pending(&name) {
                    diff.removals.push(name);
                }
            } else if self.is_subscribed(&name) && peer_version != version {
                diff.upserts.push(name);
            }
        }
        diff
    }

    /// Records that the peer has this version.
    pub(crate) fn set(&mut self, name: impl Into<Arc<str>>, version: impl Into<Arc<str>>) {
        let name = name.into();
        self.pending_names.remove(&name);
        self.versions.insert(name, version.into());
    }

    /// Records that the peer does not have `name`, and clears any pending response for it.
    pub(crate) fn unset(&mut self, name: &str) {
        self.pending_names.remove(name);
        self.versions.remove(name);
    }

    /// Forces `name` to be sent again, regardless of the peer's version.
    pub(crate) fn invalidate(&mut self, name: &str) {
        if self.is_subscribed(name) {
            self.versions.remove(name);
            self.pending_names.insert(Arc::from(name));
        }
    }

    /// Returns the subscribed names that still need a response, sorted.
    pub(crate) fn pending_names(&self) -> BTreeSet<Arc<str>> {
        self.pending_names.clone()
    }

    /// Returns whether an explicit subscription to `name` still needs a response.
    pub(crate) fn is_pending(&self, name: &str) -> bool {
        self.pending_names.contains(name)
    }

    /// Returns whether a subscription needs a response, even an empty one.
    pub(crate) fn response_due(&self) -> bool {
        self.response_due
    }

    /// Records that a response of this type was sent.
    pub(crate) fn on_response_sent(&mut self) {
        self.response_due = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(entries: &[(&str, &str)]) -> BTreeMap<Arc<str>, Arc<str>> {
        entries
            .iter()
            .map(|(name, version)| (Arc::from(*name), Arc::from(*version)))
            .collect()
    }

    fn names(list: &[Arc<str>]) -> Vec<&str> {
        list.iter().map(AsRef::as_ref).collect()
    }

    #[test]
    fn first_request_without_names_is_wildcard() {
        let mut state = SubscriptionState::default();
        assert!(state.on_request::<&str>(&[], &[], []));
        assert!(state.is_wildcard() && state.response_due());
        let diff = state.diff(&map(&[("b", "1"), ("a", "1")]));
        assert_eq!(names(&diff.upserts), ["a", "b"]);
        state.on_response_sent();
        assert!(
            !state.on_request::<&str>(&[], &[], []),
            "a later request without names is an ACK"
        );
        assert!(!state.response_due());
    }

    #[test]
    fn initial_versions_are_not_resent_and_deleted_names_are_removed() {
        let mut state = SubscriptionState::default();
        state.on_request(&[], &[], [("a", "1"), ("b", "1"), ("c", "1")]);
        let diff = state.diff(&map(&[("a", "1"), ("b", "2"), ("d", "1")]));
        assert_eq!(names(&diff.upserts), ["b", "d"]);
        assert_eq!(names(&diff.removals), ["c"]);
    }

    #[test]
    fn resubscribed_name_is_resent() {
        let mut state = SubscriptionState::default();
        state.on_request(&["a"], &[], []);
        state.set("a", "1");
        assert!(state.diff(&map(&[("a", "1")])).is_empty());
        assert!(state.on_request(&["a"], &[], []));
        assert_eq!(names(&state.diff(&map(&[("a", "1")])).upserts), ["a"]);
    }

    #[test]
    fn missing_name_is_reported_as_removed_once() {
        let mut state = SubscriptionState::default();
        state.on_request(&["ghost"], &[], []);
        assert_eq!(
            names(&state.diff(&map(&[("other", "1")])).removals),
            ["ghost"]
        );
        state.unset("ghost");
        assert!(state.diff(&map(&[("other", "1")])).is_empty());
        assert_eq!(
            names(&state.diff(&map(&[("ghost", "1")])).upserts),
            ["ghost"],
            "the resource must be sent once it exists"
        );
    }

    #[test]
    fn unsubscribed_name_is_dropped_unless_wildcard_covers_it() {
        let mut state = SubscriptionState::default();
        state.on_request(&["a"], &[], []);
        state.set("a", "1");
        assert!(!state.on_request(&[], &["a"], []));
        assert!(state.diff(&map(&[("a", "2")])).is_empty());

        state.on_request(&[WILDCARD, "a"], &[], []);
        state.set("a", "1");
        state.on_request(&[], &["a"], []);
        assert_eq!(names(&state.diff(&map(&[("a", "1")])).upserts), ["a"]);
        state.on_request(&[], &[WILDCARD], []);
        assert!(!state.is_subscribed("a"));
    }

    #[test]
    fn initial_version_satisfies_named_subscription() {
        let mut state = SubscriptionState::default();
        assert!(state.on_request(&["a", "b"], &[], [("a", "1")]));
        assert_eq!(
            names(&state.diff(&map(&[("a", "1"), ("b", "1")])).upserts),
            ["b"]
        );
    }
}
