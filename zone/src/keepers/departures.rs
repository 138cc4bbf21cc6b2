//! Departures: what becomes of the Dataplanes of proxies that went away.
//!
//! One that was stopped is gone: so is the Dataplane that it brought along. One that was lost is missed until it is back or
//! somebody deletes its Dataplane; nobody is sent to it meanwhile. What people wrote stays as it is. When most are lost at once,
//! it is rather this control plane that is cut off (decision 063).

use std::cell::LazyCell;

use jiff::Timestamp;

use torii_ads::{Absence, Reports};
use torii_api::change;
use torii_keep::{Keeper, Wish};
use torii_mesh::ProxyId;
use torii_store::{Changed, Proposal, View};

use crate::absences::Absences;
use crate::regen::Handle;
use crate::slots::Slots;
use crate::{ingress, local, lost};

/// Wants no Dataplane in use whose proxy is away for good.
#[derive(Debug)]
pub(crate) struct Departures {
    pub(crate) absences: Absences,
    pub(crate) slots: Slots,
    pub(crate) reports: Reports,
    pub(crate) engine: Handle,
}

impl Keeper for Departures {
    const NAME: &'static str = "departures";

    /// Nothing: who goes tells it.
    fn concerns(&self, _changed: &Changed) -> bool {
        false
    }

    fn wish(&self, view: &View, now: Timestamp) -> Wish {
        let here = |id: &ProxyId| self.slots.wanted(id);
        let overdue = self.absences.overdue(here);
        let mut proposal = Proposal::default();
        // Counted when somebody was lost.
        let counts = LazyCell::new(|| (self.absences.count(here), self.slots.count()));
        for id in &overdue.proxies {
            let status = self.reports.get(id);
            let stopped = status.is_some_and(|status| status.absence == Some(Absence::Stopped));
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
        Wish {
            proposal,
            again: next.map(|left| now + left),
            ..Wish::default()
        }
    }

    fn postponed(&self) {
        self.absences.postpone();
    }
}

/// Proposal for the Dataplane of a proxy that is away; nothing when it is done, or when there is nothing to do for one that did
/// not bring its resource.
fn farewell(view: &View, id: &ProxyId, stopped: bool) -> Option<Proposal> {
    let mark = local::registration(id);
    let stored = view.get(&id.key());
    if view.mark(&mark).is_none() {
        let overwritten = local::overwritten(id);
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
        return lost::missed(view, id);
    }
    // The Dataplane and its mark go together.
    Some(Proposal {
        changes: stored.iter().map(|stored| change::remove(stored)).collect(),
        marks: [(mark, None)].into(),
        ..Proposal::default()
    })
}
