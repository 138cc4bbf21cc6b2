//! Names that need addresses, kept up to date change by change: what that costs follows what has changed, and not how many names
//! there are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::Resource;
use torii_resource::kinds::VirtualOutbound;
use torii_resource::policy::Policy;

use crate::candidates::VipAllocator;
use crate::lease::{self, VipAllocationPlan, VipLeases};
use crate::origin::{HostnameCreator, HostnameOrigin};
use crate::sources::HostnameSources;

/// Whether a name needs an address of an allotter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VipDemand {
    /// Somebody else gives it one.
    No,
    /// Need for an address of this allotter.
    Yes,
    /// From then on, if nobody else has given it one.
    From(Timestamp),
}

/// The names that a state gives, the addresses that they have, and what of that has still to be looked at.
#[derive(Debug, Default)]
pub struct VipTracker {
    leases: VipLeases,
    /// Number of resources that give each name, by giver.
    given: BTreeMap<(Arc<str>, HostnameCreator), usize>,
    /// By mesh.
    virtual_outbounds: BTreeMap<String, Vec<Policy<VirtualOutbound>>>,
    /// Names of which something has changed, or that are not yet as they should be.
    open: BTreeSet<Arc<str>>,
    agenda: Agenda,
    /// Names that found no free address. To look for one takes hundreds of hashes, so that waits until one is free.
    homeless: BTreeSet<Arc<str>>,
}

impl VipTracker {
    /// A state that has nothing but these VirtualOutbounds. They give names to all that others have, so another one needs another
    /// book.
    pub fn new<'a>(virtual_outbounds: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut book = Self::default();
        // One that cannot be read gives nothing.
        let policies = virtual_outbounds.into_iter().map(Policy::decode);
        for policy in policies.flatten() {
            let of_mesh = book.virtual_outbounds.entry(policy.key.mesh.clone());
            of_mesh.or_default().push(policy);
        }
        book
    }

    /// Takes in how a resource was and how it is.
    pub fn change(&mut self, before: Option<&Resource>, after: Option<&Resource>) {
        let Some(key) = before.or(after).map(|resource| &resource.key) else {
            return;
        };
        if let Some(address) = lease::address(key) {
            let name = |leases: &VipLeases| Some(leases.get(address)?.name.clone());
            self.open.extend(name(&self.leases));
            self.leases.apply(key, after);
            self.open.extend(name(&self.leases));
            if after.is_none() {
                self.open.append(&mut self.homeless);
            }
            return;
        }
        let given = |one: Option<&Resource>| one.map(|one| self.given_by(one)).unwrap_or_default();
        let (before, after) = (given(before), given(after));
        for given @ (name, _) in after.difference(&before) {
            let givers = self.given.entry(given.clone()).or_default();
            *givers += 1;
            if *givers == 1 {
                self.open.insert(name.clone());
            }
        }
        for given @ (name, _) in before.difference(&after) {
            if let Some(givers) = self.given.get_mut(given) {
                *givers -= 1;
                if *givers == 0 {
                    self.given.remove(given);
                    self.open.insert(name.clone());
                }
            }
        }
    }

    /// The names of a resource.
    fn given_by(&self, resource: &Resource) -> BTreeSet<(Arc<str>, HostnameCreator)> {
        let mut sources = HostnameSources::of([resource]);
        let meshes: Vec<_> = sources.meshes().cloned().collect();
        for mesh in meshes {
            let policies = self.virtual_outbounds.get(&*mesh);
            for policy in policies.into_iter().flatten() {
                sources.virtual_outbound(policy);
            }
        }
        sources.given().collect()
    }

    /// Origin of a name; none when nothing gives it.
    fn origin(&self, name: &Arc<str>) -> Option<HostnameOrigin> {
        let given = self.given.range((name.clone(), HostnameCreator::Service)..);
        let given = given.take_while(|((other, _), _)| other == name);
        let mut givers = given.map(|((_, giver), _)| giver.clone()).peekable();
        givers.peek()?;
        Some(HostnameOrigin::of(givers))
    }

    /// Number of names that found no free address when they were last looked at: the network is full.
    pub fn homeless(&self) -> usize {
        self.homeless.len()
    }

    /// Changes that give each name that needs one an address of an allotter, as far as anything may be. A change is wanted
    /// again until it has come back from the state.
    pub fn settle(
        &mut self,
        of: VipAllocator,
        now: Timestamp,
        mut need: impl FnMut(&Arc<str>, &VipLeases) -> VipDemand,
    ) -> VipAllocationPlan {
        self.open.extend(self.agenda.due(now));
        let mut settlement = VipAllocationPlan::default();
        let (mut unsettled, mut without) = (BTreeSet::new(), Vec::new());
        for name in std::mem::take(&mut self.open) {
            self.homeless.remove(&name);
            let origin = self.origin(&name);
            let need = match origin {
                Some(_) => need(&name, &self.leases),
                None => VipDemand::No,
            };
            let used = origin.filter(|_| need == VipDemand::Yes);
            let known = settlement.changes.len();
            let again = self
                .leases
                .settle_name(of, &name, used.as_ref(), now, &mut settlement);
            let from = match need {
                VipDemand::From(time) => Some(time),
                VipDemand::No | VipDemand::Yes => None,
            };
            self.agenda.put(&name, again.into_iter().chain(from).min());
            if let Some(origin) = used.filter(|_| !self.leases.has(of, &name)) {
                without.push((name.clone(), origin));
            }
            if settlement.changes.len() != known {
                unsettled.insert(name);
            }
        }
        // Whose address has become free just now may be another one's at once.
        for (name, origin) in without {
            let has_one = self.leases.allot(of, &name, origin, &mut settlement);
            let names = if has_one {
                &mut unsettled
            } else {
                &mut self.homeless
            };
            names.insert(name);
        }
        self.open = unsettled;
        settlement.again = self.agenda.next();
        settlement
    }
}

/// Times at which names are looked at again of which nothing changes.
#[derive(Debug, Default)]
struct Agenda {
    times: BTreeMap<Arc<str>, Timestamp>,
    order: BTreeSet<(Timestamp, Arc<str>)>,
}

impl Agenda {
    fn put(&mut self, name: &Arc<str>, time: Option<Timestamp>) {
        let before = match time {
            Some(time) => self.times.insert(name.clone(), time),
            None => self.times.remove(name),
        };
        if let Some(before) = before {
            self.order.remove(&(before, name.clone()));
        }
        self.order.extend(time.map(|time| (time, name.clone())));
    }

    /// Names whose time has come.
    fn due(&self, now: Timestamp) -> impl Iterator<Item = Arc<str>> {
        let due = self.order.iter().take_while(move |(time, _)| *time <= now);
        due.map(|(_, name)| name.clone())
    }

    fn next(&self) -> Option<Timestamp> {
        self.order.first().map(|(time, _)| *time)
    }
}

#[cfg(test)]
mod tests;
