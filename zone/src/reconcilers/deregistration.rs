//! Departures: what becomes of the Dataplanes of proxies that went away.
//!
//! One that was stopped is gone: so is the Dataplane that it brought along. One that was lost is missed until it is back or
//! somebody deletes its Dataplane; nobody is sent to it meanwhile. What people wrote stays as it is. When most are lost at once,
//! it is rather this control plane that is cut off (decision 063).

use std::cell::LazyCell;

use jiff::Timestamp;

use torii_ads::{DisconnectReason, ProxyStatusTable};
use torii_api::resources::system_change;
use torii_mesh::ProxyId;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};

use crate::engine::EngineHandle;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::proxies::grace_period::DisconnectTracker;
use crate::{cross_zone::ingress, proxies::unready, storage::replica};

/// Wants no Dataplane in use whose proxy is away for good.
#[derive(Debug)]
pub(crate) struct DeregistrationReconciler {
    pub(crate) absences: DisconnectTracker,
    pub(crate) slots: SnapshotCache,
    pub(crate) reports: ProxyStatusTable,
    pub(crate) engine: EngineHandle,
}

impl Reconciler for DeregistrationReconciler {
    const NAME: &'static str = "departures";

    /// Nothing: who goes tells it.
    fn concerns(&self, _changed: &ResourceChange) -> bool {
        false
    }

    fn wish(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let here = |id: &ProxyId| self.slots.wanted(id);
        let overdue = self.absences.overdue(here);
        let mut proposal = Proposal::default();
        // Counted when somebody was lost.
        let counts = LazyCell::new(|| (self.absences.count(here), self.slots.count()));
        for id in &overdue.proxies {
            let status = self.reports.get(id);
            let stopped =
                status.is_some_and(|status| status.absence == Some(DisconnectReason::Stopped));
            if !stopped && self.absences.excuse(id, counts.0, counts.1) {
                continue;
            }
            if let Some(farewell) = farewell(view, id, stopped) {
                proposal.changes.extend(farewell.changes);
                proposal.marks.extend(farewell.marks);
                continue;
            }
            if view.get(&id.key()).is_none() {
                self.reports.forget(id);
            }
            if !stopped {
                self.engine.lost(id.clone());
            }
            self.absences.end(id);
        }
        let next = overdue.next.into_iter().chain(self.absences.next()).min();
        ReconcilePlan {
            proposal,
            again: next.map(|left| now + left),
            ..ReconcilePlan::default()
        }
    }

    fn postponed(&self) {
        self.absences.postpone();
    }
}

/// Proposal for the Dataplane of a proxy that is away; nothing when it is done, or when there is nothing to do for one that did
/// not bring its resource.
fn farewell(view: &View, id: &ProxyId, stopped: bool) -> Option<Proposal> {
    let mark = replica::registration(id);
    let stored = view.get(&id.key());
    if view.mark(&mark).is_none() {
        let overwritten = replica::overwritten(id);
        if stored.is_none() && view.mark(&overwritten).is_some() {
            return Some(Proposal {
                marks: [(overwritten, None)].into(),
                ..Proposal::default()
            });
        }
        // What people wrote stays; what the zone has said in it would lead others to nobody.
        let silent = ingress::announce(stored.filter(|_| id.is_ingress())?, &[], None)?;
        return Some(Proposal {
            changes: vec![silent],
            ..Proposal::default()
        });
    }
    if !stopped && stored.is_some() {
        return unready::missed(view, id);
    }
    // The Dataplane and its mark go together.
    Some(Proposal {
        changes: stored
            .iter()
            .map(|stored| system_change::remove(stored))
            .collect(),
        marks: [(mark, None)].into(),
        ..Proposal::default()
    })
}
