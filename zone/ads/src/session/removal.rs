//! Decides when resources can be removed.
//!
//! Listeners are removed first. Scoped routes are removed once their replacements have arrived.
//! Route configurations and clusters are removed once Envoy has ACKed the removal of everything
//! that used them. A cluster stays a while longer, because Envoy looks it up again for each retry
//! of a request. That wait does not delay the acknowledgement of a revision.
//!
//! Endpoints, secrets and extension configs are never removed. Envoy drops them with their last
//! user, which may live as long as its connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use crate::message::{SessionAction, Timer};

use super::Session;

/// Types that reference route configurations.
const ROUTE_USERS: [TypeUrl; 2] = [TypeUrl::Listener, TypeUrl::ScopedRoute];
/// Types that reference extension configs.
const EXTENSION_USERS: [TypeUrl; 2] = [TypeUrl::Listener, TypeUrl::Route];
/// Types that reference clusters.
const CLUSTER_USERS: [TypeUrl; 3] = [TypeUrl::Listener, TypeUrl::Route, TypeUrl::ExtensionConfig];
/// Types that determine how a request is routed.
const ROUTING_TYPES: [TypeUrl; 3] = [TypeUrl::Listener, TypeUrl::ScopedRoute, TypeUrl::Route];

/// How many unused clusters Envoy keeps at most. No tenant's budget pays for their memory.
pub(super) const MAX_UNUSED_CLUSTERS: usize = 256;

/// Scoped routes to remove, each with the nonce of the last response that Envoy must ACK or NACK
/// first.
pub(super) type PendingRemovals = BTreeMap<Arc<str>, u64>;

/// The clusters that Envoy has only for the retries of earlier requests.
#[derive(Debug, Default)]
pub(super) struct UnusedClusters {
    /// Each with the ID of its timer. They are not among the pending removals.
    waiting: BTreeMap<Arc<str>, u64>,
    expired: BTreeSet<Arc<str>>,
    last_timer_id: u64,
}

impl Session {
    /// Takes the pending removals of a type for which `can_remove` returns `true`.
    pub(super) fn take_removals(
        &mut self,
        type_url: TypeUrl,
        can_remove: impl Fn(&str) -> bool,
    ) -> Vec<Arc<str>> {
        let Some(pending) = &mut self.types[type_url as usize].pending else {
            return Vec::new();
        };
        let (removals, deferred) = std::mem::take(&mut pending.removals)
            .into_iter()
            .partition(|name| can_remove(name));
        pending.removals = deferred;
        removals
    }

    /// Takes the removals that can be sent immediately: those that report a requested name as
    /// nonexistent.
    ///
    /// Endpoints and secrets have no other removals. Clusters have none of this kind, because a
    /// cluster in an uncertain state may be in use.
    pub(super) fn take_immediate_removals(&mut self, type_url: TypeUrl) -> Vec<Arc<str>> {
        if matches!(type_url, TypeUrl::Cluster | TypeUrl::Certificate) {
            return Vec::new();
        }
        let requested = self.types[type_url as usize].subscription.pending_names();
        let removals = self.take_removals(type_url, |name| {
            type_url == TypeUrl::Runtime || requested.contains(name)
        });
        if let Some(pending) = &mut self.types[type_url as usize].pending {
            pending.removals.clear();
        }
        removals
    }

    /// Takes the removals of on-demand certificates, once Envoy has the listeners that may serve their
    /// hostnames instead.
    pub(super) fn take_unused_certificates(&mut self, snapshot: &XdsSnapshot) -> Vec<Arc<str>> {
        let pending = self.types[TypeUrl::Certificate as usize].pending.as_ref();
        let is_answered = |type_url: TypeUrl| self.types[type_url as usize].in_flight.is_empty();
        let can_remove = pending.is_some_and(|pending| !pending.removals.is_empty())
            && self.are_upserts_sent(TypeUrl::Listener)
            && is_answered(TypeUrl::Listener)
            && is_answered(TypeUrl::Secret)
            && self.listener_dependencies_sent(snapshot);
        if !can_remove {
            return Vec::new();
        }
        self.take_removals(TypeUrl::Certificate, |_| true)
    }

    /// Takes the removals of scoped routes whose replacements are in place, meaning that Envoy has
    /// responded to everything sent up to the removal. Removing earlier would leave a host that
    /// moves to another route configuration without routes.
    pub(super) fn take_unused_scopes(&mut self, snapshot: &XdsSnapshot) -> Vec<Arc<str>> {
        let pending = self.types[TypeUrl::ScopedRoute as usize].pending.as_ref();
        let removals = pending.map_or(&[][..], |pending| &pending.removals);
        self.pending_removals
            .retain(|name, _| removals.binary_search(name).is_ok());
        if removals.is_empty() {
            return Vec::new();
        }
        let states = ROUTING_TYPES.map(|type_url| &self.types[type_url as usize]);
        let mut types = ROUTING_TYPES.into_iter();
        let all_sent = types.all(|type_url| self.are_upserts_sent(type_url));
        let selected = self.scopes_of_old_indexes(removals, snapshot);
        if all_sent && self.listener_dependencies_sent(snapshot) {
            for name in removals {
                self.pending_removals
                    .entry(Arc::clone(name))
                    .or_insert(self.last_nonce);
            }
        }
        let unacked = states.iter().filter_map(|state| state.in_flight.front());
        let oldest = unacked.map(|response| response.nonce).min();
        let barriers = std::mem::take(&mut self.pending_removals);
        let removed = self.take_removals(TypeUrl::ScopedRoute, |name| {
            !selected.contains(name)
                && barriers
                    .get(name)
                    .is_some_and(|last| oldest.is_none_or(|oldest| oldest > *last))
        });
        self.pending_removals = barriers;
        removed
    }

    /// Takes the removals of route configurations that no listener or scoped route in Envoy still
    /// uses.
    pub(super) fn take_unused_routes(&mut self, snapshot: &XdsSnapshot) -> Vec<Arc<str>> {
        if self.types[TypeUrl::Route as usize]
            .pending
            .as_ref()
            .is_none_or(|pending| pending.removals.is_empty())
        {
            return Vec::new();
        }
        let requested = self.types[TypeUrl::Route as usize]
            .subscription
            .pending_names();
        let used = self.used_by_obsolete(&ROUTE_USERS, snapshot, |resource| &resource.routes);
        self.take_removals(TypeUrl::Route, |name| {
            requested.contains(name) || used.as_ref().is_some_and(|used| !used.contains(name))
        })
    }

    /// Takes the removals of clusters whose wait for retries has ended, and starts it for other unused ones.
    pub(super) fn take_expired_clusters(
        &mut self,
        snapshot: &XdsSnapshot,
        out: &mut Vec<SessionAction>,
    ) -> Vec<Arc<str>> {
        let mut unused = std::mem::take(&mut self.unused_clusters);
        let is_obsolete = |name: &str| snapshot.get(TypeUrl::Cluster, name).is_none();
        unused.waiting.retain(|name, _| is_obsolete(name));
        unused.expired.retain(|name| is_obsolete(name));
        // A full comparison finds their removals again.
        self.take_removals(TypeUrl::Cluster, |name| unused.waiting.contains_key(name));

        let removals = self.take_unused_clusters(snapshot);
        let in_flight = &self.types[TypeUrl::Cluster as usize].in_flight;
        let id = unused.last_timer_id + 1;
        let mut expired = Vec::new();
        for name in removals {
            // An unanswered cluster may be warming, which holds up the ACKs of all others until it is removed.
            if unused.expired.remove(&name)
                || in_flight.contains(&name)
                || unused.waiting.len() >= MAX_UNUSED_CLUSTERS
            {
                expired.push(name);
            } else {
                unused.waiting.insert(name, id);
                if unused.last_timer_id != id {
                    unused.last_timer_id = id;
                    out.push(SessionAction::SetTimer(Timer::UnusedClusters(id)));
                }
            }
        }
        self.unused_clusters = unused;
        expired
    }

    /// Makes the removals that waited for timer `id` pending again.
    pub(super) fn on_clusters_expired(&mut self, id: u64) {
        let unused = &mut self.unused_clusters;
        let expired = unused.waiting.extract_if(.., |_, timer| *timer == id);
        let names: Vec<_> = expired.map(|(name, _)| name).collect();
        unused.expired.extend(names.iter().cloned());
        self.types[TypeUrl::Cluster as usize].recheck(names);
    }

    /// Takes the removals of clusters that no listener, route or extension config in Envoy still
    /// uses.
    fn take_unused_clusters(&mut self, snapshot: &XdsSnapshot) -> Vec<Arc<str>> {
        let pending = self.types[TypeUrl::Cluster as usize].pending.as_ref();
        if pending
            .is_none_or(|pending| self.are_used_by_removed_routes(&pending.removals, snapshot))
            || !self.users_known()
        {
            return Vec::new();
        }
        self.forget_unreachable(snapshot);
        let used = self.used_by_obsolete(&CLUSTER_USERS, snapshot, |resource| &resource.clusters);
        self.take_removals(TypeUrl::Cluster, |name| {
            used.as_ref().is_some_and(|used| !used.contains(name))
        })
    }

    /// Returns whether Envoy has a route configuration that is no longer desired for each of `clusters`.
    /// This keeps the scans of all route configurations from delaying the removal of a host.
    fn are_used_by_removed_routes(&self, clusters: &[Arc<str>], snapshot: &XdsSnapshot) -> bool {
        if clusters.is_empty() {
            return true;
        }
        let routes = &self.types[TypeUrl::Route as usize];
        let mut used: BTreeSet<&Arc<str>> = BTreeSet::new();
        for (name, entry) in routes.acked_that_may_differ(TypeUrl::Route) {
            if snapshot.get(TypeUrl::Route, name).is_none()
                && let Some(resource) = &entry.resource
            {
                used.extend(resource.clusters.iter());
            }
        }
        clusters.iter().all(|name| used.contains(name))
    }

    /// Forgets route configurations and extension configs that nothing can reference, including
    /// their uncertain versions.
    fn forget_unreachable(&mut self, snapshot: &XdsSnapshot) {
        let uncertain = &self.types[TypeUrl::Route as usize].uncertain;
        let referenced_by = |users| {
            self.possibly_referenced(
                users,
                |resource| &resource.routes,
                |name| uncertain.contains_key(name),
            )
        };
        if !uncertain.is_empty()
            && let Some(by_listeners) = referenced_by(&[TypeUrl::Listener])
            && let Some(by_scopes) = referenced_by(&[TypeUrl::ScopedRoute])
        {
            // Envoy drops its scopes when the last scoped listener has drained. The only sign is that
            // it unsubscribes from their route configurations.
            let listeners = self.types[TypeUrl::Listener as usize].possible_versions();
            let is_scoped = listeners.flatten().any(|listener| listener.scoped);
            let routes = &mut self.types[TypeUrl::Route as usize];
            routes.uncertain.retain(|name, _| {
                by_listeners.contains(name)
                    || by_scopes.contains(name)
                        && (is_scoped || routes.subscription.is_subscribed(name))
            });
        }
        if let Some(used) = self.possibly_referenced(
            &EXTENSION_USERS,
            |resource| &resource.extensions,
            |name| snapshot.get(TypeUrl::ExtensionConfig, name).is_none(),
        ) {
            let keep = |name: &Arc<str>| {
                used.contains(name) || snapshot.get(TypeUrl::ExtensionConfig, name).is_some()
            };
            let extensions = &mut self.types[TypeUrl::ExtensionConfig as usize];
            extensions.uncertain.retain(|name, _| keep(name));
            let subscription = &mut extensions.subscription;
            extensions.acked.retain(|name, _| {
                let keep = keep(name);
                if !keep {
                    // Resend it if it is needed again, because Envoy's version will be unknown by
                    // then.
                    subscription.unset(name);
                }
                keep
            });
        }
    }

    /// Returns the relevant names in any version of these types that Envoy may have, or `None` if
    /// the content of one version is unknown.
    fn possibly_referenced(
        &self,
        users: &[TypeUrl],
        names: impl Fn(&XdsResource) -> &[Arc<str>],
        is_relevant: impl Fn(&Arc<str>) -> bool,
    ) -> Option<BTreeSet<Arc<str>>> {
        let mut used = BTreeSet::new();
        for type_url in users {
            for resource in self.types[*type_url as usize].possible_versions() {
                used.extend(
                    names(resource?)
                        .iter()
                        .filter(|name| is_relevant(name))
                        .cloned(),
                );
            }
        }
        Some(used)
    }

    /// Returns whether Envoy has reported its listeners, routes and extension configs. After a
    /// reconnect it reports clusters first, and any cluster may be in use until it reports the
    /// rest.
    fn users_known(&self) -> bool {
        let acked = |type_url: TypeUrl| {
            self.types[type_url as usize]
                .acked
                .values()
                .filter_map(|entry| entry.resource.as_ref())
        };
        let subscription = |type_url: TypeUrl| &self.types[type_url as usize].subscription;
        let scoped = self.has_scopes();
        let scopes = scoped.then(|| acked(TypeUrl::ScopedRoute));
        let routes = acked(TypeUrl::Listener).chain(scopes.into_iter().flatten());
        let extensions = EXTENSION_USERS.into_iter().flat_map(acked);
        subscription(TypeUrl::Listener).has_requested()
            && (!scoped || subscription(TypeUrl::ScopedRoute).has_requested())
            && routes
                .flat_map(|resource| &resource.routes)
                .all(|name| subscription(TypeUrl::Route).is_subscribed(name))
            && extensions
                .flat_map(|resource| &resource.extensions)
                .all(|name| subscription(TypeUrl::ExtensionConfig).is_subscribed(name))
    }

    /// Returns the names referenced by obsolete versions that Envoy still has, or `None` if the
    /// content of one version is unknown.
    fn used_by_obsolete(
        &self,
        users: &[TypeUrl],
        snapshot: &XdsSnapshot,
        names: impl Fn(&XdsResource) -> &[Arc<str>],
    ) -> Option<BTreeSet<Arc<str>>> {
        let mut used = BTreeSet::new();
        for type_url in users {
            for resource in self.types[*type_url as usize].obsolete_versions(*type_url, snapshot) {
                used.extend(names(resource?).iter().cloned());
            }
        }
        Some(used)
    }
}
