//! Virtual addresses as changes of the replicated state. PURE: a state in, changes out.

use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::Kind as _;
use torii_resource::kinds::{Config, VirtualOutbound};
use torii_store::{Change, ResourceChange, View};
use torii_vip::{HostnameSources, VipAllocator, VipDemand, VipLeases, VipTracker};

use crate::resources::system_change;

/// Most changes at once: those of a mesh that has just come, with thousands of services, are several proposals.
const MOST: usize = 5_000;

/// Everything in a state that gives names.
pub fn sources(view: &View) -> HostnameSources {
    let kinds = HostnameSources::KINDS.into_iter();
    HostnameSources::of(kinds.flat_map(|kind| view.list(kind)).map(|one| &**one))
}

/// The virtual addresses of a state, and whose they are.
pub fn leases(view: &View) -> VipLeases {
    VipLeases::of(view.list(Config::DESCRIPTOR.name).map(|one| &**one))
}

/// Whether a change may give a name, take one away, or be about its address.
pub fn concerned(changed: &ResourceChange) -> bool {
    VipLeases::concerns(&changed.key) || HostnameSources::KINDS.contains(&changed.key.kind.as_str())
}

/// Names of a state as an allotter knows them, for whoever looks at one state after the other: what that costs follows what has
/// changed between them.
#[derive(Debug, Default)]
pub struct HostnameTracker {
    book: VipTracker,
    /// The state that the book is of.
    seen: Option<View>,
}

impl HostnameTracker {
    /// Changes that give every name that needs one an address of this allotter, and nobody else one of its range; with the time
    /// at which to look again.
    pub fn settle(
        &mut self,
        view: &View,
        of: VipAllocator,
        now: Timestamp,
        need: impl FnMut(&Arc<str>, &VipLeases) -> VipDemand,
    ) -> (Vec<Change>, Option<Timestamp>) {
        self.follow(view);
        let settlement = self.book.settle(of, now, need);
        let changes = settlement.changes.into_iter().take(MOST);
        let changes = changes.filter_map(|(address, lease)| {
            let key = VipLeases::key(address);
            let stored = view.get(&key).map(|one| &**one);
            match lease {
                Some(lease) => system_change::copy(lease.resource(address), stored),
                None => stored.map(system_change::remove),
            }
        });
        (changes.collect(), settlement.again)
    }

    /// Number of names that found no free address when they were last looked at.
    pub fn homeless(&self) -> usize {
        self.book.homeless()
    }

    fn follow(&mut self, view: &View) {
        let rules = VirtualOutbound::DESCRIPTOR.name;
        let before = self.seen.replace(view.clone());
        let changed = before.as_ref().and_then(|before| {
            let changed = view.changed_since(before)?;
            // A VirtualOutbound gives names to what others have.
            let apart = !changed.iter().any(|key| key.kind.as_str() == rules);
            apart.then_some((before, changed))
        });
        let Some((before, changed)) = changed else {
            self.book = VipTracker::new(view.list(rules).map(|one| &**one));
            let kinds = HostnameSources::KINDS
                .into_iter()
                .filter(|kind| *kind != rules);
            for kind in kinds.chain([Config::DESCRIPTOR.name]) {
                for resource in view.list(kind) {
                    self.book.change(None, Some(resource));
                }
            }
            return;
        };
        for key in changed {
            let [before, after] = [before, view].map(|state| state.get(key).map(|one| &**one));
            self.book.change(before, after);
        }
    }
}
