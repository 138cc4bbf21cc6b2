//! Tracks incrementally which hostnames need a VIP. The cost of an update is proportional to the
//! change, not to the number of hostnames.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::Resource;
use torii_resource::kinds::VirtualOutbound;
use torii_resource::policy::Policy;

use crate::candidates::VipAllocator;
use crate::inherited::InheritedVips;
use crate::lease::{self, VipAllocationPlan, VipLeases};
use crate::origin::{HostnameCreator, HostnameOrigin};
use crate::service_hostnames::service_lease_name;
use crate::sources::HostnameSources;

/// Whether a hostname needs a VIP from a given allocator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VipDemand {
    /// Another allocator provides the VIP.
    NotNeeded,
    /// The hostname needs a VIP from this allocator now.
    Needed,
    /// The hostname needs a VIP from this time on, unless another allocator has provided one by
    /// then.
    NeededAt(Timestamp),
}

/// Tracks the hostnames that resources define, their VIP leases, and which hostnames need to be
/// reconciled.
#[derive(Debug, Default)]
pub struct VipTracker {
    leases: VipLeases,
    /// Number of resources that define each hostname, per creator.
    ref_counts: BTreeMap<(Arc<str>, HostnameCreator), usize>,
    /// VirtualOutbounds by mesh.
    virtual_outbounds: BTreeMap<String, Vec<Policy<VirtualOutbound>>>,
    /// Hostnames that changed or whose planned changes are not committed yet.
    dirty: BTreeSet<Arc<str>>,
    schedule: RequeueSchedule,
    /// Hostnames that found no free VIP. A search computes hundreds of hashes, so they are retried
    /// only when a VIP is released.
    unallocated: BTreeSet<Arc<str>>,
}

impl VipTracker {
    /// Creates a tracker that contains only these VirtualOutbounds. They apply to all other
    /// resources, so the tracker must be rebuilt when one of them changes.
    pub fn new<'a>(virtual_outbounds: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut tracker = Self::default();
        // A VirtualOutbound that fails to decode defines no hostnames.
        let policies = virtual_outbounds.into_iter().map(Policy::decode);
        for policy in policies.flatten() {
            let mesh_policies = tracker.virtual_outbounds.entry(policy.key.mesh.clone());
            mesh_policies.or_default().push(policy);
        }
        tracker
    }

    /// Applies a resource change, given the previous and the new version.
    pub fn apply_change(&mut self, before: Option<&Resource>, after: Option<&Resource>) {
        let Some(key) = before.or(after).map(|resource| &resource.key) else {
            return;
        };
        if InheritedVips::is_key(key) {
            // A hostname whose lease collides with one of these needs another VIP.
            self.leases.apply(key, after);
            self.dirty.extend(self.leases.names().cloned());
            return;
        }
        if let Some(address) = lease::address_from_key(key) {
            let name = |leases: &VipLeases| Some(leases.get(address)?.name.clone());
            self.dirty.extend(name(&self.leases));
            self.leases.apply(key, after);
            self.dirty.extend(name(&self.leases));
            if after.is_none() {
                self.dirty.append(&mut self.unallocated);
            }
            return;
        }
        let hostnames = |resource: Option<&Resource>| {
            resource
                .map(|resource| self.hostnames_defined_by(resource))
                .unwrap_or_default()
        };
        let before = hostnames(before);
        let after = hostnames(after);
        for entry @ (name, _) in after.difference(&before) {
            let count = self.ref_counts.entry(entry.clone()).or_default();
            *count += 1;
            if *count == 1 {
                self.dirty.insert(name.clone());
            }
        }
        for entry @ (name, _) in before.difference(&after) {
            if let Some(count) = self.ref_counts.get_mut(entry) {
                *count -= 1;
                if *count == 0 {
                    self.ref_counts.remove(entry);
                    self.dirty.insert(name.clone());
                }
            }
        }
    }

    /// Returns the hostnames that `resource` defines.
    fn hostnames_defined_by(&self, resource: &Resource) -> BTreeSet<(Arc<str>, HostnameCreator)> {
        if let Some(name) = service_lease_name(resource) {
            return [(name, HostnameCreator::Other)].into();
        }
        let mut sources = HostnameSources::from_resources([resource]);
        let meshes: Vec<_> = sources.meshes().cloned().collect();
        for mesh in meshes {
            let policies = self.virtual_outbounds.get(&*mesh);
            for policy in policies.into_iter().flatten() {
                sources.add_virtual_outbound(policy);
            }
        }
        sources.hostnames_with_creators().collect()
    }

    /// Returns the origin of a hostname, or `None` if no resource defines it.
    fn origin(&self, name: &Arc<str>) -> Option<HostnameOrigin> {
        let entries = self
            .ref_counts
            .range((name.clone(), HostnameCreator::Service)..)
            .take_while(|((other, _), _)| other == name);
        let mut creators = entries.map(|((_, creator), _)| creator.clone()).peekable();
        creators.peek()?;
        Some(HostnameOrigin::from_creators(creators))
    }

    /// Returns the number of hostnames whose last allocation attempt failed because the CIDR is
    /// full.
    pub fn unallocated_count(&self) -> usize {
        self.unallocated.len()
    }

    /// Returns the lease changes that give a VIP from `allocator` to each changed hostname that
    /// needs one. A change is planned again on every call until it is reported through
    /// [`Self::apply_change`].
    pub fn plan(
        &mut self,
        allocator: VipAllocator,
        now: Timestamp,
        mut demand: impl FnMut(&Arc<str>, &VipLeases) -> VipDemand,
    ) -> VipAllocationPlan {
        self.dirty.extend(self.schedule.due(now));
        let mut plan = VipAllocationPlan::default();
        let mut uncommitted = BTreeSet::new();
        let mut missing_vip = Vec::new();
        for name in std::mem::take(&mut self.dirty) {
            self.unallocated.remove(&name);
            let origin = self.origin(&name);
            let demand = match origin {
                Some(_) => demand(&name, &self.leases),
                None => VipDemand::NotNeeded,
            };
            let active_origin = if demand == VipDemand::Needed {
                origin
            } else {
                None
            };
            let changes_before = plan.changes.len();
            let requeue_at =
                self.leases
                    .plan_hostname(allocator, &name, active_origin.as_ref(), now, &mut plan);
            let needed_at = match demand {
                VipDemand::NeededAt(time) => Some(time),
                VipDemand::NotNeeded | VipDemand::Needed => None,
            };
            self.schedule
                .set(&name, requeue_at.into_iter().chain(needed_at).min());
            if let Some(origin) = active_origin
                && !self.leases.has_vip(allocator, &name)
            {
                missing_vip.push((name.clone(), origin));
            }
            if plan.changes.len() != changes_before {
                uncommitted.insert(name);
            }
        }
        // A VIP that this plan releases can be reallocated in the same plan.
        for (name, origin) in missing_vip {
            let allocated = self.leases.allocate(allocator, &name, origin, &mut plan);
            let names = if allocated {
                &mut uncommitted
            } else {
                &mut self.unallocated
            };
            names.insert(name);
        }
        self.dirty = uncommitted;
        plan.requeue_at = self.schedule.next();
        plan
    }
}

/// Times at which unchanged hostnames must be reconciled again.
#[derive(Debug, Default)]
struct RequeueSchedule {
    times: BTreeMap<Arc<str>, Timestamp>,
    order: BTreeSet<(Timestamp, Arc<str>)>,
}

impl RequeueSchedule {
    fn set(&mut self, name: &Arc<str>, time: Option<Timestamp>) {
        let before = match time {
            Some(time) => self.times.insert(name.clone(), time),
            None => self.times.remove(name),
        };
        if let Some(before) = before {
            self.order.remove(&(before, name.clone()));
        }
        self.order.extend(time.map(|time| (time, name.clone())));
    }

    /// Returns the hostnames that are due at `now`.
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
