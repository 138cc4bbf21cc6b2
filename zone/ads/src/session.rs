//! State machine of one proxy's xDS stream. Pure: no I/O, clock or randomness.
//!
//! After every event, the session compares what Envoy has with the desired configuration and sends
//! whatever is safe to send ([`plan`]). The result therefore does not depend on the order of
//! events. The rules are in choices §4:
//!
//! - [`warming`] delays resources until their clusters are warm.
//! - [`startup`] keeps slow clusters from delaying the first listeners.
//! - [`new_listeners`] orders updates around new listeners.
//! - [`slots`] orders the filters of edge policies and the routes that need them.
//! - [`removal`] decides when resources can be removed.
//! - [`ack`] handles ACKs and NACKs.
//! - [`examination`] tells the zone what it needs to find the cause of a NACK.
//! - [`progress`] tracks which revision the proxy has.
//! - [`stall`] limits how long a proxy can be pending.
//! - [`timers`] handles ACK timeouts and retries.
//!
//! Time only enters through [`SessionEvent::Expired`].

mod ack;
mod error_detail;
mod examination;
mod in_flight;
mod new_listeners;
mod path_tables;
mod pending;
mod plan;
mod progress;
mod removal;
mod slots;
mod stall;
mod startup;
mod timers;
mod type_state;
mod warming;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use torii_render::{TypeUrl, XdsResourceVersion, XdsSnapshot};

use crate::message::{
    AnsweredConfig, DesiredConfig, ProxyProgress, SessionAction, SessionEvent, SessionRequest,
    Timer,
};

use new_listeners::DnsTableBarrier;
use progress::ProgressTracker;
use removal::{PendingRemovals, UnusedClusters};
use slots::SlotTransitions;
use stall::StallState;
use startup::Startup;
use timers::SessionTimers;
use type_state::TypeState;
use warming::WarmingState;

/// Default time that a route or listener waits for a cluster to warm.
pub const DEFAULT_WARMING_TIMEOUT: Duration = Duration::from_secs(10);

/// Variant of the xDS protocol that the client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XdsVariant {
    /// `DeltaAggregatedResources`.
    Delta,
    /// `StreamAggregatedResources` (state of the world). Clusters and listeners are sent as
    /// complete sets, and other types cannot be removed.
    Sotw,
}

/// State machine of one xDS stream. Create a new session for every stream.
#[derive(Debug)]
pub struct Session {
    variant: XdsVariant,
    desired: Option<Arc<DesiredConfig>>,
    types: [TypeState; TypeUrl::ALL.len()],
    slots: SlotTransitions,
    warming: WarmingState,
    startup: Startup,
    dns_barrier: DnsTableBarrier,
    pending_removals: PendingRemovals,
    unused_clusters: UnusedClusters,
    /// The indexes of large hosts that stay unsent while Envoy rejects one of their tables.
    held_indexes: BTreeSet<Arc<str>>,
    /// See [`Feedback::unexamined`](crate::Feedback::unexamined).
    unexamined: BTreeMap<(TypeUrl, Arc<str>), XdsResourceVersion>,
    tracker: ProgressTracker,
    timers: SessionTimers,
    stall: StallState,
    last_nonce: u64,
    progress: ProxyProgress,
    /// Whether Envoy has responded to the whole desired snapshot.
    is_answered: bool,
    subscription_limit_exceeded: bool,
    /// Whether Envoy has listeners from an earlier stream, which state of the world does not report.
    has_unreported_listeners: bool,
    /// Whether any desired listener has used scoped routes. Saves scanning the listeners if not.
    may_have_scopes: bool,
    /// The listeners that changed since the configuration was last fully sent.
    changed_listeners: BTreeSet<Arc<str>>,
    /// The same for scoped routes.
    changed_scopes: BTreeSet<Arc<str>>,
}

impl Session {
    /// Creates a session for a new stream.
    pub fn new(variant: XdsVariant) -> Self {
        Self {
            variant,
            desired: None,
            types: Default::default(),
            slots: SlotTransitions::default(),
            warming: WarmingState::default(),
            startup: Startup::default(),
            dns_barrier: DnsTableBarrier::default(),
            pending_removals: PendingRemovals::default(),
            unused_clusters: UnusedClusters::default(),
            held_indexes: BTreeSet::new(),
            unexamined: BTreeMap::new(),
            tracker: ProgressTracker::default(),
            timers: SessionTimers::default(),
            stall: StallState::default(),
            last_nonce: 0,
            progress: ProxyProgress::default(),
            is_answered: false,
            subscription_limit_exceeded: false,
            has_unreported_listeners: false,
            may_have_scopes: false,
            changed_listeners: BTreeSet::new(),
            changed_scopes: BTreeSet::new(),
        }
    }

    /// Handles one event and returns the actions to perform.
    pub fn handle(&mut self, event: SessionEvent) -> Vec<SessionAction> {
        let mut out = Vec::new();
        self.record(event, &mut out);
        self.respond(&mut out);
        out
    }

    /// Applies an event without sending anything. [`Self::respond`] must follow the last of a series.
    pub(crate) fn record(&mut self, event: SessionEvent, out: &mut Vec<SessionAction>) {
        match event {
            SessionEvent::Request(request) => self.on_request(request, out),
            SessionEvent::Desired(desired) => self.slots.request(desired),
            SessionEvent::Expired(Timer::Warming(id) | Timer::FirstWarming(id)) => {
                self.warming.expire(id);
                self.dns_barrier.expire(id);
            }
            SessionEvent::Expired(Timer::Ack(nonce)) => self.on_ack_timeout(nonce),
            SessionEvent::Expired(Timer::Stall) => self.stall.on_timer(),
            SessionEvent::Expired(Timer::UnusedClusters(id)) => self.on_clusters_expired(id),
            SessionEvent::Expired(Timer::Retry { number, .. }) => self.on_retry(number),
        }
        self.update_slots();
        self.update_unexamined();
    }

    /// Sends what the recorded events allow. It checks every resource that waits, so a burst of
    /// requests should share one call.
    pub(crate) fn respond(&mut self, out: &mut Vec<SessionAction>) {
        self.flush(out);
        self.set_timers(out);
        self.report_progress(out);
    }

    /// Returns the proxy's sync progress.
    pub fn progress(&self) -> &ProxyProgress {
        &self.progress
    }

    /// Returns the desired configuration's revision and rejections if Envoy has ACKed or NACKed each
    /// of its resources.
    pub(crate) fn answered(&self) -> Option<AnsweredConfig> {
        if !self.is_answered {
            return None;
        }
        let desired = self.desired.as_ref()?;
        let rejections = self.progress.rejections.iter();
        Some(AnsweredConfig {
            local_revision: desired.rendered_revisions().1,
            rejected: rejections
                .map(|sent| (sent.type_url, sent.resource.clone()))
                .collect(),
        })
    }

    /// Returns whether the proxy subscribed to more names than a real Envoy would. The caller must
    /// then close the stream.
    pub fn exceeds_subscription_limit(&self) -> bool {
        self.subscription_limit_exceeded
    }

    fn on_request(&mut self, mut request: SessionRequest, out: &mut Vec<SessionAction>) {
        if let Some(ack) = &request.ack {
            self.on_ack_or_nack(request.type_url, ack, out);
        }
        let state = &mut self.types[request.type_url as usize];
        // An empty request is a wildcard subscription only for some types.
        let is_empty = request.subscribe.is_empty()
            && request.unsubscribe.is_empty()
            && request.initial_versions.is_empty();
        if is_empty && (state.subscription.has_requested() || !is_wildcard_type(request.type_url)) {
            return;
        }
        if request.type_url == TypeUrl::Endpoint {
            // A changed cluster of the same name may still be waiting for these endpoints, so send
            // them again.
            request.initial_versions.clear();
        }
        if request.type_url == TypeUrl::Cluster
            && !state.subscription.has_requested()
            && !request.has_accepted_before
        {
            self.startup = Startup::Deferring(BTreeSet::new());
        }
        if request.type_url == TypeUrl::Listener && !state.subscription.has_requested() {
            self.has_unreported_listeners =
                self.variant == XdsVariant::Sotw && request.has_accepted_before;
        }
        if request.type_url == TypeUrl::ExtensionConfig && !state.subscription.has_requested() {
            self.slots.report(&request);
        }
        state.subscribed_at_nonce = self.last_nonce;
        state.subscribe(&request);
        self.subscription_limit_exceeded |= state.exceeds_limit(&request);
        let snapshot = self
            .desired
            .as_ref()
            .map(|desired| Arc::clone(&desired.snapshot));
        if request.type_url == TypeUrl::Cluster {
            // Envoy has already warmed the clusters that it reports, or is warming them
            // independently of this stream.
            for (name, version) in &request.initial_versions {
                let name = name.as_str();
                let version = version.as_str();
                self.warming.mark_warm(Arc::from(name), Arc::from(version));
            }
        }
        if let Some(snapshot) = snapshot {
            self.types[request.type_url as usize]
                .resolve_initial_versions(request.type_url, &snapshot);
        }
    }

    /// Stores the configuration to work toward.
    fn set_desired(&mut self, desired: Arc<DesiredConfig>) {
        let previous = self.desired.clone();
        let empty = XdsSnapshot::new();
        let snapshot = &*desired.snapshot;
        let before = previous.as_ref().map_or(&empty, |before| &before.snapshot);
        let mut has_changes = false;
        for type_url in TypeUrl::ALL {
            let changed: Vec<_> = snapshot.changed_since(type_url, before).cloned().collect();
            if type_url == TypeUrl::Listener {
                for name in &changed {
                    let Some(listener) = snapshot.get(type_url, name) else {
                        self.changed_listeners.remove(name);
                        continue;
                    };
                    self.may_have_scopes |= listener.scoped;
                    self.changed_listeners.insert(name.clone());
                }
            }
            if type_url == TypeUrl::ScopedRoute {
                for name in &changed {
                    match snapshot.get(type_url, name) {
                        Some(_) => self.changed_scopes.insert(name.clone()),
                        None => self.changed_scopes.remove(name),
                    };
                }
            }
            if !changed.is_empty() {
                self.types[type_url as usize].on_desired(type_url, snapshot, changed);
                has_changes = true;
            }
        }
        if has_changes {
            self.on_config_change();
        }
        let clusters = &self.types[TypeUrl::Cluster as usize];
        self.warming.on_desired(clusters, &desired.snapshot);
        self.desired = Some(desired);
    }
}

/// Returns whether Envoy uses a wildcard subscription for this type. State-of-the-world responses
/// then contain all resources, and a missing resource counts as removed.
pub(crate) fn is_wildcard_type(type_url: TypeUrl) -> bool {
    matches!(
        type_url,
        TypeUrl::Cluster | TypeUrl::Listener | TypeUrl::ScopedRoute | TypeUrl::Certificate
    )
}

#[cfg(test)]
mod tests;
