//! Addresses that names have, and have had: nobody gets another's address while somebody may remember it.
//!
//! Each address is a resource of its own, so whoever gives it away does so on condition that nobody has it: two leaders cannot
//! give one address to two names, whatever either has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::Config as Spec;
use torii_resource::kinds::{Config, VIRTUAL_ADDRESS};
use torii_resource::{Kind as _, Resource, ResourceKey};

use crate::candidates::VipAllocator;
use crate::cidr::ActiveVipCidrs;
use crate::origin::HostnameOrigin;

/// Time that the address of a name which nobody uses any more is kept from others. DNS forgets it in half a minute, programs
/// with connection pools when they end.
pub const RETENTION: SignedDuration = SignedDuration::from_hours(30 * 24);

/// Time that a name is still told of after its last use: who asks for a service that is being replaced is to wait or fail for
/// want of an instance, not to learn that there is no such name, which is remembered.
pub const LINGERING: SignedDuration = SignedDuration::from_hours(1);

/// Owner of an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VipLease {
    /// The name.
    pub name: Arc<str>,
    /// Since when nothing gives the name any more; none: something does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unused_since: Option<Timestamp>,
    /// Whether the name is still told of. An earlier global never says so: then it is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lingers: bool,
    /// Origin of the name, which decides who still tells of it.
    #[serde(default, skip_serializing_if = "HostnameOrigin::is_service")]
    pub origin: HostnameOrigin,
}

impl VipLease {
    /// Time from which others may have the address; none while the name is used.
    fn ends(&self) -> Option<Timestamp> {
        // Past the end of time is never.
        self.unused_since?.checked_add(RETENTION).ok()
    }

    /// Time from which nobody is told of the name any more; none while it is used.
    fn fades(&self) -> Option<Timestamp> {
        self.unused_since?.checked_add(LINGERING).ok()
    }

    /// The resource that says so.
    pub fn resource(&self, address: Ipv4Addr) -> Resource {
        let spec = Spec {
            // Texts and a time: that cannot fail.
            config: serde_json::to_string(self).unwrap_or_default(),
        };
        Resource::new::<Config>("", &VipLeases::key(address).name, &spec)
    }
}

/// The address that a key is about.
pub(crate) fn address(key: &ResourceKey) -> Option<Ipv4Addr> {
    let name = key.name.strip_prefix(VIRTUAL_ADDRESS)?;
    let is_config = key.kind.as_str() == Config::DESCRIPTOR.name;
    is_config.then(|| name.parse().ok()).flatten()
}

/// All leases of a plane: the global's, and in a zone also its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VipLeases {
    /// Networks whose addresses lead to names.
    ranges: ActiveVipCidrs,
    by_address: BTreeMap<Ipv4Addr, VipLease>,
    /// In order of address: nearly all names have one.
    by_name: BTreeMap<Arc<str>, Vec<Ipv4Addr>>,
}

/// Changes after which every name that is used has an address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VipAllocationPlan {
    /// Leases that are new or others than before; `None`: the address is free again.
    pub changes: BTreeMap<Ipv4Addr, Option<VipLease>>,
    /// Time at which the next name is forgotten, or the next address becomes free.
    pub again: Option<Timestamp>,
}

impl VipLeases {
    /// Leases among these resources.
    pub fn of<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut leases = Self::default();
        for resource in resources {
            leases.apply(&resource.key, Some(resource));
        }
        leases
    }

    /// The key of the resource that says whose an address is.
    pub fn key(address: Ipv4Addr) -> ResourceKey {
        ResourceKey::of::<Config>("", &format!("{VIRTUAL_ADDRESS}{address}"))
    }

    /// Whether a resource is a lease, or says where addresses are.
    pub fn concerns(key: &ResourceKey) -> bool {
        address(key).is_some() || ActiveVipCidrs::concerns(key)
    }

    /// Whether a zone says itself what a resource with this key does: where addresses are, or whose one is that no global gives.
    pub fn is_of_zone(key: &ResourceKey) -> bool {
        ActiveVipCidrs::concerns(key)
            || address(key).is_some_and(|one| VipAllocator::ALONE.keeps(one))
    }

    /// Whether a zone that has lost its store would not make this again as it was: where addresses are, whose one has been, and who has
    /// another than the first with which his name is tried.
    pub fn is_memory(of: VipAllocator, resource: &Resource) -> bool {
        if !Self::is_of_zone(&resource.key) {
            return false;
        }
        let Some(address) = address(&resource.key) else {
            return true;
        };
        let lease = Self::read(resource);
        lease.is_some_and(|lease| {
            lease.unused_since.is_some() || of.candidates(&lease.name).next() != Some(address)
        })
    }

    fn read(resource: &Resource) -> Option<VipLease> {
        let spec = resource.decode::<Config>().ok()?;
        serde_json::from_str(&spec.config).ok()
    }

    /// Takes a change of a resource; whether anything is another than before. One that cannot be read still keeps its address
    /// from others at the store, where its key is taken.
    pub fn apply(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        if ActiveVipCidrs::concerns(key) {
            let before = std::mem::replace(&mut self.ranges, ActiveVipCidrs::of(resource));
            return before != self.ranges;
        }
        let Some(address) = address(key) else {
            return false;
        };
        self.put(address, resource.and_then(Self::read))
    }

    /// Puts a lease in the place of the former one; whether it is another.
    pub fn put(&mut self, address: Ipv4Addr, lease: Option<VipLease>) -> bool {
        let before = self.by_address.remove(&address);
        let changed = before != lease;
        if let Some(before) = before
            && let Some(addresses) = self.by_name.get_mut(&before.name)
        {
            addresses.retain(|one| *one != address);
            if addresses.is_empty() {
                self.by_name.remove(&before.name);
            }
        }
        if let Some(lease) = lease {
            let addresses = self.by_name.entry(lease.name.clone()).or_default();
            if let Err(at) = addresses.binary_search(&address) {
                addresses.insert(at, address);
            }
            self.by_address.insert(address, lease);
        }
        changed
    }

    /// Networks whose addresses lead to names.
    pub fn ranges(&self) -> &ActiveVipCidrs {
        &self.ranges
    }

    /// All addresses that lead to a name, the one that DNS answers first: the global's, else the zone's own; where the operator has
    /// said which network it is to be, the one there. Whoever remembers another still gets there.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        let networks = self.ranges.networks_v4().enumerate();
        networks.flat_map(move |(position, network)| {
            // A network may have grown or shrunk: then one is in the other.
            let is_told = move |one: &Ipv4Addr| {
                let mut before = self.ranges.networks_v4().take(position);
                before.any(|other| other.contains(one))
            };
            let inside = self.all(name).filter(move |one| network.contains(one));
            inside.filter(move |one| !is_told(one) && !self.is_only_kept(*one))
        })
    }

    /// Whether the global only keeps an address from others. It leads nowhere until the global has heard that its name is back: a zone that is
    /// cut off would use it on the very day on which it is given to another.
    fn is_only_kept(&self, address: Ipv4Addr) -> bool {
        let is_over = |lease: &VipLease| lease.unused_since.is_some() && !lease.lingers;
        VipAllocator::Global.gives(address) && self.get(address).is_some_and(is_over)
    }

    /// Whether a name has an address of the global's that leads to it, so that a zone need not give it one.
    pub fn is_served_by_global(&self, name: &str) -> bool {
        let mut all = self.all(name);
        all.any(|address| VipAllocator::Global.gives(address) && !self.is_only_kept(address))
    }

    /// The same with the IPv6 addresses, each behind that which it comes from.
    pub fn addresses_of_both_families(&self, name: &str) -> impl Iterator<Item = IpAddr> {
        self.addresses(name).flat_map(|v4| {
            let v6 = self.ranges.v6_of(v4).map(IpAddr::V6);
            std::iter::once(IpAddr::V4(v4)).chain(v6)
        })
    }

    /// Every address that is kept for a name, whether it leads there or not.
    fn all(&self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        self.by_name.get(name).into_iter().flatten().copied()
    }

    /// Whether a name has an address of this one.
    pub fn has(&self, of: VipAllocator, name: &str) -> bool {
        self.all(name).any(|address| of.gives(address))
    }

    /// Whether a name has an address, and nobody has said yet that it is not used any more.
    pub fn is_used(&self, name: &str) -> bool {
        let mut leases = self.all(name).filter_map(|one| self.by_address.get(&one));
        leases.any(|lease| lease.unused_since.is_none())
    }

    /// Names that have an address.
    pub fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// Names that have an address, and of which nobody has said yet that they are not used any more.
    pub fn used(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names().filter(|name| self.is_used(name))
    }

    /// Names that nothing gives any more, and that are still told of.
    pub fn lingering(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names().filter(|name| self.lingers(name))
    }

    /// Whether nothing gives a name any more, and it is still told of.
    pub fn lingers(&self, name: &str) -> bool {
        let addresses = self.by_name.get(name).into_iter().flatten();
        let mut leases = addresses.filter_map(|one| self.by_address.get(one));
        let unused = leases.clone().all(|lease| lease.unused_since.is_some());
        unused && leases.any(|lease| lease.lingers)
    }

    /// Origin of a name, as those of its addresses have it that are used or still told of.
    pub(crate) fn origin(&self, name: &str) -> HostnameOrigin {
        let leases = self.all(name).filter_map(|one| self.get(one));
        let told = leases.filter(|lease| lease.unused_since.is_none() || lease.lingers);
        HostnameOrigin::of(told.flat_map(|lease| lease.origin.givers()))
    }

    /// Name that has the address which a key is about.
    pub fn name(&self, key: &ResourceKey) -> Option<&Arc<str>> {
        Some(&self.get(address(key)?)?.name)
    }

    /// Every lease, in order of address.
    pub fn iter(&self) -> impl Iterator<Item = (Ipv4Addr, &VipLease)> {
        self.by_address
            .iter()
            .map(|(address, lease)| (*address, lease))
    }

    /// Lease of an address.
    pub(crate) fn get(&self, address: Ipv4Addr) -> Option<&VipLease> {
        self.by_address.get(&address)
    }

    /// Changes of an allotter's leases when these are all the names that need an address of it. Each counts as a service's.
    pub fn settle(
        &self,
        of: VipAllocator,
        used: &BTreeSet<Arc<str>>,
        now: Timestamp,
    ) -> VipAllocationPlan {
        let mut settlement = VipAllocationPlan::default();
        let origin = HostnameOrigin::default();
        for name in self.by_name.keys() {
            let used = used.contains(name).then_some(&origin);
            let again = self.settle_name(of, name, used, now, &mut settlement);
            settlement.again = settlement.again.into_iter().chain(again).min();
        }
        for name in used.iter().filter(|name| !self.has(of, name)) {
            self.allot(of, name, origin.clone(), &mut settlement);
        }
        settlement
    }

    /// Adds what is to be changed of the addresses that a name has of an allotter; when that can be something else although nothing
    /// happens. A name that is `used` comes with its origin.
    pub(crate) fn settle_name(
        &self,
        of: VipAllocator,
        name: &str,
        used: Option<&HostnameOrigin>,
        now: Timestamp,
        settlement: &mut VipAllocationPlan,
    ) -> Option<Timestamp> {
        let mut again: Option<Timestamp> = None;
        let own = self.all(name).filter(|address| of.keeps(*address));
        for (address, lease) in own.filter_map(|address| Some((address, self.get(address)?))) {
            let (since, origin) = match used.filter(|_| of.gives(address)) {
                Some(origin) => (None, origin),
                None => (Some(lease.unused_since.unwrap_or(now)), &lease.origin),
            };
            let mut next = VipLease {
                name: lease.name.clone(),
                unused_since: since,
                lingers: false,
                origin: origin.clone(),
            };
            let fades = next.fades();
            next.lingers = fades.is_some_and(|end| end > now);
            let fades = fades.filter(|_| next.lingers);
            if let Some(end) = next.ends() {
                if end <= now {
                    settlement.changes.insert(address, None);
                    continue;
                }
                again = again.into_iter().chain([end]).chain(fades).min();
            }
            if next != *lease {
                settlement.changes.insert(address, Some(next));
            }
        }
        again
    }

    /// Adds an address for a name that has none of an allotter; false when it finds none that is free.
    pub(crate) fn allot(
        &self,
        of: VipAllocator,
        name: &Arc<str>,
        origin: HostnameOrigin,
        settlement: &mut VipAllocationPlan,
    ) -> bool {
        let changes = &mut settlement.changes;
        let free = |address: &Ipv4Addr| match changes.get(address) {
            Some(changed) => changed.is_none(),
            None => !self.by_address.contains_key(address),
        };
        // Of all zones' there are 16 million, and names take memory long before they take half of them.
        let address = of.candidates(name).find(free);
        let lease = VipLease {
            name: name.clone(),
            unused_since: None,
            lingers: false,
            origin,
        };
        changes.extend(address.map(|address| (address, Some(lease))));
        address.is_some()
    }
}

#[cfg(test)]
mod partition_tests;
#[cfg(test)]
mod tests;
