//! Pure state machine of one proxy's stream: an event in, actions out.
//!
//! The session compares what Envoy holds with what it shall hold, and sends whatever may go now; every event is
//! followed by the same comparison ([`plan`]), so that nothing depends on the order in which things happened. What may
//! not go yet is decided in [`warming`], what new listeners need in [`new_listeners`], what may leave in [`removal`], what an ACK or NACK means in [`ack`], how far the proxy is in [`progress`], when
//! something is tried again in [`wake`]. Rules: choices §4. It reads no clock: time comes as
//! [`SessionEvent::Expired`].

mod ack;
mod new_listeners;
mod plan;
mod progress;
mod removal;
mod timers;
mod type_state;
mod warming;

use std::sync::Arc;
use std::time::Duration;

use torii_render::{TypeUrl, XdsSnapshot};

use crate::message::{
    DesiredConfig, ProxyProgress, SessionAction, SessionEvent, SessionRequest, Timer,
};

use new_listeners::DnsTableBarrier;
use progress::Progress;
use removal::PendingRemovals;
use timers::SessionTimers;
use type_state::TypeState;
use warming::WarmingState;

/// Time that a route or listener is held for a cluster that does not get warm.
pub const DEFAULT_HOLD: Duration = Duration::from_secs(2);

/// Variant of the xDS protocol that the client speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XdsVariant {
    /// `DeltaAggregatedResources`.
    Delta,
    /// `StreamAggregatedResources`: clusters and listeners come as full sets, and there is no removal of other types.
    Sotw,
}

/// The machine of one stream. Make a new one for every stream.
#[derive(Debug)]
pub struct Session {
    dialect: XdsVariant,
    desired: Option<Arc<DesiredConfig>>,
    books: [TypeState; TypeUrl::ALL.len()],
    warmth: WarmingState,
    names: DnsTableBarrier,
    leaving: PendingRemovals,
    progress: Progress,
    wake: SessionTimers,
    nonce: u64,
    standing: ProxyProgress,
    overfull: bool,
}

impl Session {
    /// A session of a stream on which nothing has been said yet.
    pub fn new(dialect: XdsVariant) -> Self {
        Self {
            dialect,
            desired: None,
            books: Default::default(),
            warmth: WarmingState::default(),
            names: DnsTableBarrier::default(),
            leaving: PendingRemovals::default(),
            progress: Progress::default(),
            wake: SessionTimers::default(),
            nonce: 0,
            standing: ProxyProgress::default(),
            overfull: false,
        }
    }

    /// Takes one event in and says what to do.
    pub fn handle(&mut self, event: SessionEvent) -> Vec<SessionAction> {
        let mut out = Vec::new();
        match event {
            SessionEvent::Request(request) => self.on_request(request, &mut out),
            SessionEvent::Desired(desired) => {
                if !self.on_desired(desired) {
                    return out;
                }
            }
            SessionEvent::Expired(Timer::Hold(id)) => {
                self.warmth.expire(id);
                self.names.expire(id);
            }
            SessionEvent::Expired(Timer::Answer(nonce)) => self.on_answer_due(nonce),
            SessionEvent::Expired(Timer::Retry { number, .. }) => self.on_retry(number),
        }
        self.flush(&mut out);
        self.set_timers(&mut out);
        self.report_standing(&mut out);
        out
    }

    /// Progress of the proxy.
    pub fn standing(&self) -> &ProxyProgress {
        &self.standing
    }

    /// Whether the proxy asks for more than any Envoy does: its stream is to end.
    pub fn is_overfull(&self) -> bool {
        self.overfull
    }

    fn on_request(&mut self, mut request: SessionRequest, out: &mut Vec<SessionAction>) {
        if let Some(answer) = &request.answer {
            self.on_answer(request.of, answer, out);
        }
        let book = &mut self.books[request.of as usize];
        // Only some types mean "everything" by naming nothing.
        let silent = request.subscribe.is_empty()
            && request.unsubscribe.is_empty()
            && request.initial.is_empty();
        if silent && (book.held.asked() || !is_whole(request.of)) {
            return;
        }
        if request.of == TypeUrl::Endpoint {
            // Envoy states endpoints that a changed cluster of the same name may still wait for: it gets them again.
            request.initial.clear();
        }
        book.asked_after = self.nonce;
        book.subscribe(&request);
        self.overfull |= book.is_overfull(&request);
        let parts = self
            .desired
            .as_ref()
            .map(|desired| Arc::clone(&desired.parts));
        if request.of == TypeUrl::Cluster {
            // What Envoy says it holds of clusters it has warmed, or is warming on its own account.
            for (name, version) in &request.initial {
                let (name, version) = (name.as_str(), version.as_str());
                self.warmth.set(Arc::from(name), Arc::from(version));
            }
        }
        if let Some(parts) = parts {
            self.books[request.of as usize].resolve(request.of, &parts);
        }
    }

    /// Takes a newer desired state; an older one is ignored, so that an Envoy never goes back. Returns whether it was taken.
    fn on_desired(&mut self, desired: Arc<DesiredConfig>) -> bool {
        let before = self.desired.take();
        if let Some(before) = before {
            if desired.revision < before.revision {
                self.desired = Some(before);
                return false;
            }
            let mut changed = false;
            for of in TypeUrl::ALL {
                if !same(of, &before.parts, &desired.parts) {
                    self.books[of as usize].on_desired(of, &desired.parts);
                    changed = true;
                }
            }
            if changed {
                self.on_change();
            }
        } else {
            for of in TypeUrl::ALL {
                self.books[of as usize].on_desired(of, &desired.parts);
            }
        }
        let clusters = &self.books[TypeUrl::Cluster as usize];
        self.warmth.on_desired(clusters, &desired.parts);
        self.desired = Some(desired);
        true
    }
}

/// Whether Envoy asks for everything of the type, without names. The state-of-the-world protocol then sends everything each
/// time, and takes what is missing as removed.
pub(crate) fn is_whole(of: TypeUrl) -> bool {
    matches!(
        of,
        TypeUrl::Cluster | TypeUrl::Listener | TypeUrl::ScopedRoute
    )
}

/// Whether two states have the same parts of a type. Cheap when most parts are shared.
fn same(of: TypeUrl, one: &XdsSnapshot, other: &XdsSnapshot) -> bool {
    one.of_type(of).len() == other.of_type(of).len()
        && one.of_type(of).zip(other.of_type(of)).all(|(one, other)| {
            Arc::ptr_eq(one, other)
                || (one.name == other.name
                    && one.version == other.version
                    && one.clusters == other.clusters)
        })
}

#[cfg(test)]
mod tests;
