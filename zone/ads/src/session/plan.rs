//! Decides after every event which responses to send, and in which order.
//!
//! The order is: runtime, secrets, clusters and endpoints; then the extension configs, scoped
//! routes, listeners and routes whose clusters are warm ([`super::warming`]); then removals of
//! unused resources ([`super::removal`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use crate::message::{DesiredConfig, SessionAction, SessionResponse, Timer};

use super::in_flight::InFlightResponse;
use super::startup::Startup;
use super::type_state::TypeState;
use super::{Session, XdsVariant, is_wildcard_type};

/// Maximum number of in-flight CDS responses. Envoy delays their ACKs while a cluster warms, so a
/// slow cluster could otherwise exhaust memory.
const MAX_IN_FLIGHT_CDS: usize = 64;

/// Size in bytes above which a route configuration is sent on its own, after the smaller ones.
/// Envoy parses a whole response before it applies any of it. A listener that drains after a switch
/// to scoped routes still gets all hosts, which must not delay the change of one host.
const MAX_BATCHED_ROUTE_BYTES: usize = 64 << 10;

/// Name and version of each cluster that a resource is waiting for.
pub(super) type Blockers = BTreeSet<(Arc<str>, Arc<str>)>;

/// Pending upserts of one type, split into those sent together, sent individually and deferred.
#[derive(Default)]
struct UpsertPlan {
    batched: Vec<Arc<XdsResource>>,
    isolated: Vec<Arc<XdsResource>>,
    deferred: Vec<Arc<str>>,
}

impl Session {
    /// Sends everything that is safe to send now.
    pub(super) fn flush(&mut self, out: &mut Vec<SessionAction>) {
        let Some(desired) = self.desired.clone() else {
            return;
        };
        let snapshot = &*desired.snapshot;
        let none = BTreeSet::new();
        self.types[TypeUrl::Cluster as usize].refresh_pending(TypeUrl::Cluster, snapshot);
        let deferred = self.defer_slow_clusters(snapshot);
        for type_url in [
            TypeUrl::Runtime,
            TypeUrl::Secret,
            TypeUrl::Certificate,
            TypeUrl::Cluster,
            TypeUrl::Endpoint,
        ] {
            self.types[type_url as usize].refresh_pending(type_url, snapshot);
            let removals = self.take_immediate_removals(type_url);
            let blocked = match type_url {
                TypeUrl::Cluster => &deferred,
                _ => &none,
            };
            self.send_pending(type_url, &desired, blocked, removals, out);
        }
        let mut blockers = Blockers::new();
        for type_url in [
            TypeUrl::ExtensionConfig,
            TypeUrl::ScopedRoute,
            TypeUrl::Listener,
            TypeUrl::Route,
        ] {
            self.types[type_url as usize].refresh_pending(type_url, snapshot);
            let mut blocked = self.blocked_names(type_url, snapshot, &mut blockers);
            match type_url {
                TypeUrl::Listener => {
                    self.gate_first_listeners(snapshot, &mut blocked, &mut blockers);
                    self.gate_unreported_listeners(&mut blocked);
                }
                TypeUrl::Route => {
                    self.gate_protected_routes(snapshot, &mut blocked);
                    self.gate_path_indexes(snapshot, &mut blocked);
                    self.gate_dns_table(&mut blocked);
                }
                _ => {}
            }
            let removals = match type_url {
                TypeUrl::ExtensionConfig => self.take_immediate_removals(type_url),
                TypeUrl::ScopedRoute => Vec::new(),
                // A listener that takes over an address must be in the same response as the removal
                // of the old one.
                TypeUrl::Listener if !blocked.is_empty() => Vec::new(),
                TypeUrl::Listener => self.take_removals(type_url, |_| true),
                _ => self.take_unused_routes(snapshot),
            };
            self.send_pending(type_url, &desired, &blocked, removals, out);
        }
        let removals = self.take_unused_scopes(snapshot);
        if !removals.is_empty() {
            self.emit(TypeUrl::ScopedRoute, &desired, Vec::new(), removals, out);
        }
        let removals = self.take_unused_certificates(snapshot);
        if !removals.is_empty() {
            self.emit(TypeUrl::Certificate, &desired, Vec::new(), removals, out);
        }
        let removals = self.take_expired_clusters(snapshot, out);
        self.send_pending(TypeUrl::Cluster, &desired, &deferred, removals, out);
        self.send_empty_responses(&desired, out);
        if let Some(id) = self.warming.wait_for(blockers) {
            let timer = match self.startup {
                Startup::Done => Timer::Warming(id),
                _ => Timer::FirstWarming(id),
            };
            out.push(SessionAction::SetTimer(timer));
        }
    }

    /// Blocks all listeners of the first response after a reconnect if one is blocked, because Envoy
    /// would remove the version of it that is serving.
    fn gate_unreported_listeners(&self, blocked: &mut BTreeSet<Arc<str>>) {
        let state = &self.types[TypeUrl::Listener as usize];
        let is_first = state.acked.is_empty() && state.in_flight.is_empty();
        if self.has_unreported_listeners && is_first && !blocked.is_empty() {
            let pending = state.pending.iter();
            blocked.extend(pending.flat_map(|pending| &pending.upserts).cloned());
        }
    }

    /// Sends the unblocked upserts of a type, `removals`, and the fallbacks for rejected resources.
    fn send_pending(
        &mut self,
        type_url: TypeUrl,
        desired: &DesiredConfig,
        blocked: &BTreeSet<Arc<str>>,
        removals: Vec<Arc<str>>,
        out: &mut Vec<SessionAction>,
    ) {
        let plan = self.plan_upserts(type_url, &desired.snapshot, blocked);
        if let Some(pending) = &mut self.types[type_url as usize].pending {
            pending.upserts = plan.deferred;
        }
        if !plan.batched.is_empty() || !removals.is_empty() {
            self.emit(type_url, desired, plan.batched, removals, out);
        }
        for resource in plan.isolated {
            self.emit(type_url, desired, vec![resource], Vec::new(), out);
        }
        for resource in self.types[type_url as usize].unsent_fallbacks(self.variant) {
            self.emit(type_url, desired, vec![resource], Vec::new(), out);
        }
    }

    fn plan_upserts(
        &self,
        type_url: TypeUrl,
        snapshot: &XdsSnapshot,
        blocked: &BTreeSet<Arc<str>>,
    ) -> UpsertPlan {
        let state = &self.types[type_url as usize];
        let names = state
            .pending
            .as_ref()
            .map(|pending| pending.upserts.as_slice())
            .unwrap_or_default();
        let mut plan = UpsertPlan::default();
        if names.is_empty() {
            return plan;
        }
        let one_by_one = self.variant == XdsVariant::Sotw
            && is_wildcard_type(type_url)
            && !state.isolated.is_empty();
        let at_in_flight_limit =
            type_url == TypeUrl::Cluster && state.in_flight.len() >= MAX_IN_FLIGHT_CDS;
        for name in names {
            let Some(resource) = snapshot.get(type_url, name) else {
                continue;
            };
            let isolated = state
                .isolated
                .get(name)
                .is_some_and(|version| version.as_ref() == resource.version.as_str());
            // Keep one version of a resource in flight, so that a busy zone sends only the newest.
            // Clusters are exempt, because another cluster can delay their ACK for a long time.
            // So is the runtime layer, whose mark must precede the resources of a rollout's candidate.
            let version_in_flight = !matches!(type_url, TypeUrl::Cluster | TypeUrl::Runtime)
                && state.in_flight.contains(name)
                && !state.subscription.is_pending(name);
            let queued = one_by_one
                && (!isolated || !state.in_flight.is_empty() || !plan.isolated.is_empty());
            let is_large =
                type_url == TypeUrl::Route && resource.body.len() > MAX_BATCHED_ROUTE_BYTES;
            if blocked.contains(name) || version_in_flight || at_in_flight_limit || queued {
                plan.deferred.push(Arc::clone(name));
            } else if isolated || is_large {
                plan.isolated.push(Arc::clone(resource));
            } else {
                plan.batched.push(Arc::clone(resource));
            }
        }
        plan
    }

    fn emit(
        &mut self,
        type_url: TypeUrl,
        desired: &DesiredConfig,
        upserts: Vec<Arc<XdsResource>>,
        removals: Vec<Arc<str>>,
        out: &mut Vec<SessionAction>,
    ) {
        let response = InFlightResponse {
            nonce: self.last_nonce + 1,
            revision: desired.revision,
            upsert_count: upserts.len(),
            upserts,
            removals,
        };
        if type_url == TypeUrl::Cluster {
            self.on_clusters_sent(&response);
        }
        let state = &mut self.types[type_url as usize];
        if self.variant == XdsVariant::Sotw
            && !is_wildcard_type(type_url)
            && response.upserts.is_empty()
            && !state.subscription.response_due()
        {
            // State of the world cannot express a removal for this type, so only record it.
            state.on_ack(type_url, &response);
            for name in &response.removals {
                state.subscription.unset(name);
            }
            return;
        }
        self.last_nonce = response.nonce;
        state.on_sent(response.clone());
        out.push(SessionAction::Send(SessionResponse {
            type_url,
            nonce: response.nonce,
            full_set: (self.variant == XdsVariant::Sotw).then(|| state.projected_set()),
            upserts: response.upserts,
            removals: response.removals,
        }));
    }

    /// Schedules endpoints to be resent after their cluster. A changed cluster waits for endpoints
    /// again, but Envoy does not request them because it is already subscribed
    /// (control-plane-api §12.4).
    fn on_clusters_sent(&mut self, response: &InFlightResponse) {
        for name in &response.removals {
            self.warming.mark_cold(name);
        }
        let endpoints = &mut self.types[TypeUrl::Endpoint as usize];
        for resource in response
            .upserts
            .iter()
            .filter(|resource| endpoints.subscription.is_subscribed(&resource.name))
            .collect::<Vec<_>>()
        {
            endpoints.subscription.invalidate(&resource.name);
            endpoints.recheck([resource.shared_name()]);
        }
    }

    /// Returns the names of resources that must wait for a cluster, and adds those clusters to
    /// `blockers`.
    fn blocked_names(
        &self,
        type_url: TypeUrl,
        snapshot: &XdsSnapshot,
        blockers: &mut Blockers,
    ) -> BTreeSet<Arc<str>> {
        let clusters = &self.types[TypeUrl::Cluster as usize];
        let state = &self.types[type_url as usize];
        // A new listener has no traffic to protect, so it can warm in Envoy together with its
        // clusters. After a state-of-the-world reconnect, it is unknown which listeners are new.
        let listeners_known = self.variant == XdsVariant::Delta || !state.acked.is_empty();
        let adds_only = type_url == TypeUrl::Listener
            && listeners_known
            && state
                .pending
                .as_ref()
                .is_none_or(|pending| pending.removals.is_empty());
        let mut blocked = BTreeSet::new();
        for name in state.pending.iter().flat_map(|pending| &pending.upserts) {
            let Some(resource) = snapshot.get(type_url, name) else {
                continue;
            };
            let waits_for = if adds_only && state.subscription.version(name).is_none() {
                resource.clusters.iter().collect()
            } else {
                self.required_clusters(resource, snapshot)
            };
            let is_first = self.variant == XdsVariant::Delta
                && matches!(type_url, TypeUrl::Route | TypeUrl::ExtensionConfig)
                && self.lacks(type_url, name);
            for cluster in waits_for {
                if let Some(blocker) = self.warming.blocker(cluster, clusters, snapshot)
                    && !(is_first && self.will_be_warm(cluster))
                {
                    blockers.insert(blocker);
                    blocked.insert(Arc::clone(name));
                }
            }
            if resource.scoped && self.would_start_without_routes(resource, snapshot) {
                blocked.insert(Arc::clone(name));
            }
        }
        blocked
    }

    /// Returns the clusters that a resource routes to, directly or through dependencies that Envoy
    /// does not have yet. A replacement listener only serves once Envoy has its new route
    /// configuration, which needs its clusters.
    fn required_clusters<'p>(
        &self,
        resource: &'p XdsResource,
        snapshot: &'p XdsSnapshot,
    ) -> BTreeSet<&'p Arc<str>> {
        let lacks = |type_url: TypeUrl, name: &str| {
            self.types[type_url as usize]
                .subscription
                .version(name)
                .is_none()
        };
        let scopes =
            (resource.scoped && !self.has_scopes()).then(|| snapshot.of_type(TypeUrl::ScopedRoute));
        let route_configs = scopes.into_iter().flatten().flat_map(|scope| &scope.routes);
        let missing_routes = route_configs
            .chain(&resource.routes)
            .filter(|name| lacks(TypeUrl::Route, name))
            .filter_map(|name| snapshot.get(TypeUrl::Route, name));
        let mut clusters = BTreeSet::new();
        for user in missing_routes.map(AsRef::as_ref).chain([resource]) {
            clusters.extend(&user.clusters);
            let extensions = user
                .extensions
                .iter()
                .filter(|name| lacks(TypeUrl::ExtensionConfig, name))
                .filter_map(|name| snapshot.get(TypeUrl::ExtensionConfig, name));
            clusters.extend(extensions.flat_map(|extension| &extension.clusters));
        }
        clusters
    }

    /// Returns whether Envoy has a listener that uses scoped routes. Envoy keeps scopes only while
    /// it has one.
    pub(super) fn has_scopes(&self) -> bool {
        let mut listeners = self.types[TypeUrl::Listener as usize]
            .acked
            .values()
            .filter_map(|entry| entry.resource.as_ref());
        self.may_have_scopes && listeners.any(|listener| listener.scoped)
    }

    /// Returns whether Envoy would start a new or newly scoped listener without all of its route
    /// configurations. Envoy waits for them only for the first scoped listener. A later one uses
    /// the existing scopes with whichever route configurations have arrived.
    fn would_start_without_routes(&self, listener: &XdsResource, snapshot: &XdsSnapshot) -> bool {
        let [listeners, scopes, route_configs] =
            [TypeUrl::Listener, TypeUrl::ScopedRoute, TypeUrl::Route]
                .map(|type_url| &self.types[type_url as usize]);
        let arrived = |state: &TypeState, resource: &Arc<XdsResource>| {
            state.acked.contains_key(resource.name.as_str())
                || state.is_quarantined(&resource.name, Some(resource))
        };
        let current = listeners
            .acked
            .get(listener.name.as_str())
            .and_then(|entry| entry.resource.as_ref());
        // One more of its filter chains may use scopes.
        let lacks_table = |name| !listener.routes.contains(name);
        self.has_scopes()
            && (listeners.subscription.version(&listener.name).is_none()
                || current.is_some_and(|current| {
                    !current.scoped || current.routes.iter().any(lacks_table)
                }))
            && !snapshot.of_type(TypeUrl::ScopedRoute).all(|scope| {
                let mut subscribed = scope
                    .routes
                    .iter()
                    .filter(|name| route_configs.subscription.is_subscribed(name))
                    .filter_map(|name| snapshot.get(TypeUrl::Route, name));
                arrived(scopes, scope)
                    && subscribed.all(|route_config| arrived(route_configs, route_config))
            })
    }

    /// Sends an empty response for subscriptions that Envoy is already up to date on, or whose
    /// clusters are all deferred, because it waits for a response.
    fn send_empty_responses(&mut self, desired: &DesiredConfig, out: &mut Vec<SessionAction>) {
        for type_url in TypeUrl::ALL {
            let state = &self.types[type_url as usize];
            let is_complete = state
                .pending
                .as_ref()
                .is_none_or(|pending| pending.is_empty())
                || type_url == TypeUrl::Cluster && matches!(self.startup, Startup::Deferring(_));
            if state.subscription.response_due() && is_complete {
                self.emit(type_url, desired, Vec::new(), Vec::new(), out);
            }
        }
    }
}
