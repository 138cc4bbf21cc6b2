//! Keeps a slow backend from delaying the listeners of an Envoy that is starting.
//!
//! Envoy requests no listeners until the clusters of its first CDS response are warm, and has no
//! setting that limits this wait. Clusters that need a DNS lookup or a first health check are
//! therefore sent only once Envoy has requested listeners. They then warm as in any update, and
//! the listeners wait for them until the warming timeout.
//!
//! `wait_for_warm_on_init: false` is no alternative: it also applies to updates, where a cluster
//! without endpoints would replace the working one.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::{TypeUrl, XdsSnapshot};

use super::Session;
use super::plan::Blockers;

/// How far a new Envoy is from getting its first listeners.
#[derive(Debug, Default)]
pub(super) enum Startup {
    /// Envoy has not requested listeners. Contains the clusters that are not sent until it does.
    Deferring(BTreeSet<Arc<str>>),
    /// The listeners wait for these clusters.
    Warming(BTreeSet<Arc<str>>),
    /// Envoy has had a configuration before this stream, or its listeners no longer wait.
    #[default]
    Done,
}

impl Session {
    /// Returns the pending clusters that must not be sent yet.
    pub(super) fn defer_slow_clusters(&mut self, snapshot: &XdsSnapshot) -> BTreeSet<Arc<str>> {
        let has_requested_listeners = self.has_requested_listeners();
        let Startup::Deferring(deferred) = &mut self.startup else {
            return BTreeSet::new();
        };
        if has_requested_listeners {
            self.startup = Startup::Warming(std::mem::take(deferred));
            return BTreeSet::new();
        }
        let pending = self.types[TypeUrl::Cluster as usize].pending.iter();
        let slow = pending.flat_map(|pending| &pending.upserts).filter(|name| {
            let cluster = snapshot.get(TypeUrl::Cluster, name);
            deferred.contains(*name)
                || cluster
                    .is_some_and(|cluster| torii_render::backend_wait(&cluster.body).is_some())
        });
        *deferred = slow.cloned().collect();
        deferred.clone()
    }

    /// Blocks all listeners while a deferred cluster warms, and adds those clusters to `blockers`.
    /// Envoy reports that it is ready once the listeners of its first response are up, so that
    /// response must not lack any.
    pub(super) fn gate_first_listeners(
        &mut self,
        snapshot: &XdsSnapshot,
        blocked: &mut BTreeSet<Arc<str>>,
        blockers: &mut Blockers,
    ) {
        let Startup::Warming(deferred) = &self.startup else {
            return;
        };
        let clusters = &self.types[TypeUrl::Cluster as usize];
        let cold: Vec<_> = deferred
            .iter()
            .filter_map(|name| self.warming.blocker(name, clusters, snapshot))
            .collect();
        if cold.is_empty() {
            self.startup = Startup::Done;
            return;
        }
        blockers.extend(cold);
        let pending = self.types[TypeUrl::Listener as usize].pending.iter();
        blocked.extend(pending.flat_map(|pending| &pending.upserts).cloned());
    }
}
