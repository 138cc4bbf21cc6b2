//! VIP leases. A VIP is not reassigned to another hostname while clients may still have it cached.
//!
//! Each lease is a separate resource, created on the condition that it does not exist yet. Two
//! leaders therefore cannot lease the same VIP to different hostnames, even if one has stale state.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::Config as Spec;
use torii_resource::kinds::{Config, VIP_CONFIG_PREFIX};
use torii_resource::{Kind as _, Resource, ResourceKey};

use crate::candidates::VipAllocator;
use crate::cidr::ActiveVipCidrs;
use crate::inherited::InheritedVips;
use crate::origin::HostnameOrigin;

/// How long the VIP of an unused hostname stays reserved. DNS caches drop it after 30 seconds, but
/// applications with connection pools may keep it until they exit.
pub const RETENTION_PERIOD: SignedDuration = SignedDuration::from_hours(30 * 24);

/// How long a hostname keeps resolving after its last use. While a service is being replaced,
/// clients should wait or fail because it has no endpoints, rather than get an NXDOMAIN response
/// that they would cache.
pub const LINGER_PERIOD: SignedDuration = SignedDuration::from_hours(1);

/// The assignment of a VIP to a hostname. Stored as JSON in a Config resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VipLease {
    /// The hostname.
    pub name: Arc<str>,
    /// When the last resource that defined the hostname was removed. `None` while the hostname is
    /// in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unused_since: Option<Timestamp>,
    /// Whether the unused hostname still resolves. Older global control planes omit this field,
    /// which means `false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lingers: bool,
    /// What defined the hostname. Determines where it keeps resolving once it is unused.
    #[serde(default, skip_serializing_if = "HostnameOrigin::is_service")]
    pub origin: HostnameOrigin,
}

impl VipLease {
    /// Returns when the VIP can be reassigned, or `None` while the hostname is in use.
    fn expires_at(&self) -> Option<Timestamp> {
        // On overflow, the lease never expires.
        self.unused_since?.checked_add(RETENTION_PERIOD).ok()
    }

    /// Returns when the hostname stops resolving, or `None` while it is in use.
    fn lingers_until(&self) -> Option<Timestamp> {
        self.unused_since?.checked_add(LINGER_PERIOD).ok()
    }

    /// Returns the Config resource that stores this lease of `address`.
    pub fn to_resource(&self, address: Ipv4Addr) -> Resource {
        let spec = Spec {
            // Serializing strings and a timestamp cannot fail.
            config: serde_json::to_string(self).unwrap_or_default(),
        };
        Resource::new::<Config>("", &VipLeases::key(address).name, &spec)
    }
}

/// Returns the VIP if `key` is the key of a lease.
pub(crate) fn address_from_key(key: &ResourceKey) -> Option<Ipv4Addr> {
    let name = key.name.strip_prefix(VIP_CONFIG_PREFIX)?;
    let is_config = key.kind.as_str() == Config::DESCRIPTOR.name;
    is_config.then(|| name.parse().ok()).flatten()
}

/// All leases known to a control plane: the global control plane's and, in a zone, also the zone's
/// own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VipLeases {
    /// CIDRs in which VIPs are routed.
    cidrs: ActiveVipCidrs,
    by_address: BTreeMap<Ipv4Addr, VipLease>,
    /// VIPs by hostname, sorted. Almost every hostname has exactly one.
    by_name: BTreeMap<Arc<str>, Vec<Ipv4Addr>>,
    inherited: InheritedVips,
    /// The VIPs in `inherited`. A lease of one of them has no effect in this zone.
    reserved: BTreeSet<Ipv4Addr>,
}

/// Lease changes that give every hostname in use a VIP.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VipAllocationPlan {
    /// New or updated leases. `None` releases the VIP.
    pub changes: BTreeMap<Ipv4Addr, Option<VipLease>>,
    /// When the next hostname stops resolving or the next lease expires.
    pub requeue_at: Option<Timestamp>,
}

impl VipLeases {
    /// Collects the leases and CIDRs from `resources`.
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut leases = Self::default();
        for resource in resources {
            leases.apply(&resource.key, Some(resource));
        }
        leases
    }

    /// Returns the key of the resource that stores the lease of `address`.
    pub fn key(address: Ipv4Addr) -> ResourceKey {
        ResourceKey::of::<Config>("", &format!("{VIP_CONFIG_PREFIX}{address}"))
    }

    /// Returns whether `key` is the key of a lease, of the active CIDRs or of the inherited VIPs.
    pub fn is_vip_key(key: &ResourceKey) -> bool {
        address_from_key(key).is_some() || ActiveVipCidrs::is_key(key) || InheritedVips::is_key(key)
    }

    /// Returns whether the zone owns the resource with this key: the active CIDRs, the inherited
    /// VIPs, or a lease outside the global CIDR.
    pub fn is_zone_owned(key: &ResourceKey) -> bool {
        ActiveVipCidrs::is_key(key)
            || InheritedVips::is_key(key)
            || address_from_key(key).is_some_and(|vip| VipAllocator::ZONE_FALLBACK.manages(vip))
    }

    /// Returns whether a zone that lost its store could not recreate `resource` identically. This
    /// applies to the active CIDRs, the inherited VIPs, unused leases, and leases of a VIP other
    /// than the hostname's first candidate.
    pub fn needs_backup(allocator: VipAllocator, resource: &Resource) -> bool {
        if !Self::is_zone_owned(&resource.key) {
            return false;
        }
        let Some(address) = address_from_key(&resource.key) else {
            return true;
        };
        let lease = Self::decode(resource);
        lease.is_some_and(|lease| {
            lease.unused_since.is_some()
                || allocator.candidates(&lease.name).next() != Some(address)
        })
    }

    fn decode(resource: &Resource) -> Option<VipLease> {
        let spec = resource.decode::<Config>().ok()?;
        serde_json::from_str(&spec.config).ok()
    }

    /// Applies a resource change and returns whether anything changed. A lease that fails to decode
    /// still reserves its VIP, because its key exists in the store.
    pub fn apply(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        if ActiveVipCidrs::is_key(key) {
            let before =
                std::mem::replace(&mut self.cidrs, ActiveVipCidrs::from_resource(resource));
            return before != self.cidrs;
        }
        if InheritedVips::is_key(key) {
            let before =
                std::mem::replace(&mut self.inherited, InheritedVips::from_resource(resource));
            self.reserved = self.inherited.0.values().copied().collect();
            return before != self.inherited;
        }
        let Some(address) = address_from_key(key) else {
            return false;
        };
        self.put(address, resource.and_then(Self::decode))
    }

    /// Sets or removes the lease of `address` and returns whether it changed.
    pub fn put(&mut self, address: Ipv4Addr, lease: Option<VipLease>) -> bool {
        let before = self.by_address.remove(&address);
        let changed = before != lease;
        if let Some(before) = before
            && let Some(addresses) = self.by_name.get_mut(&before.name)
        {
            addresses.retain(|vip| *vip != address);
            if addresses.is_empty() {
                self.by_name.remove(&before.name);
            }
        }
        if let Some(lease) = lease {
            let addresses = self.by_name.entry(lease.name.clone()).or_default();
            if let Err(index) = addresses.binary_search(&address) {
                addresses.insert(index, address);
            }
            self.by_address.insert(address, lease);
        }
        changed
    }

    /// Returns the CIDRs in which VIPs are routed.
    pub fn cidrs(&self) -> &ActiveVipCidrs {
        &self.cidrs
    }

    /// Returns all VIPs that route to `name`, starting with the one that DNS returns. That is the
    /// first that exists of the inherited VIP, the VIP in the operator's configured CIDR, the global
    /// VIP and the zone's fallback VIP. The others keep working for clients that have cached them.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        let networks = self.cidrs.networks_v4().enumerate();
        let leased = networks.flat_map(move |(position, network)| {
            // CIDRs overlap after one was resized. Return each VIP only once.
            let is_duplicate = move |vip: &Ipv4Addr| {
                let mut before = self.cidrs.networks_v4().take(position);
                before.any(|other| other.contains(vip))
            };
            let inside = self
                .leased_addresses(name)
                .filter(move |vip| network.contains(vip));
            inside.filter(move |vip| !is_duplicate(vip) && !self.is_reserved_only(*vip))
        });
        let inherited = self.inherited.0.get(name).copied();
        inherited.into_iter().chain(leased)
    }

    /// Returns whether `address` is a global VIP whose hostname no longer resolves, so that the
    /// lease only reserves it. Such a VIP is not routed until the global control plane learns that
    /// the hostname is in use again. Otherwise a disconnected zone could still be using it when it
    /// is reassigned.
    fn is_reserved_only(&self, address: Ipv4Addr) -> bool {
        let is_retired = |lease: &VipLease| lease.unused_since.is_some() && !lease.lingers;
        VipAllocator::Global.can_allocate(address) && self.get(address).is_some_and(is_retired)
    }

    /// Returns whether `name` has a routable global VIP, so that the zone does not need to allocate
    /// one.
    pub fn is_served_by_global(&self, name: &str) -> bool {
        let mut addresses = self.leased_addresses(name);
        addresses.any(|address| {
            VipAllocator::Global.can_allocate(address) && !self.is_reserved_only(address)
        })
    }

    /// Like [`Self::addresses`], but each IPv4 VIP is followed by the IPv6 VIPs derived from it.
    pub fn dual_stack_addresses(&self, name: &str) -> impl Iterator<Item = IpAddr> {
        self.addresses(name).flat_map(|v4| {
            let v6 = self.cidrs.to_v6(v4).map(IpAddr::V6);
            std::iter::once(IpAddr::V4(v4)).chain(v6)
        })
    }

    /// Returns every VIP leased to `name`, including those that are only reserved, but none that
    /// the zone has inherited.
    fn leased_addresses(&self, name: &str) -> impl Iterator<Item = Ipv4Addr> {
        let leased = self.by_name.get(name).into_iter().flatten().copied();
        leased.filter(|address| !self.reserved.contains(address))
    }

    /// Returns whether `name` has a VIP from `allocator`.
    pub fn has_vip(&self, allocator: VipAllocator, name: &str) -> bool {
        self.leased_addresses(name)
            .any(|address| allocator.can_allocate(address))
    }

    /// Returns whether `name` has a lease that is not marked as unused.
    pub fn is_used(&self, name: &str) -> bool {
        let mut leases = self
            .leased_addresses(name)
            .filter_map(|vip| self.by_address.get(&vip));
        leases.any(|lease| lease.unused_since.is_none())
    }

    /// Returns the hostnames that have a lease.
    pub fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// Returns the hostnames that have a lease that is not marked as unused.
    pub fn used_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names().filter(|name| self.is_used(name))
    }

    /// Returns the unused hostnames that still resolve.
    pub fn lingering_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names().filter(|name| self.lingers(name))
    }

    /// Returns whether `name` is unused but still resolves.
    pub fn lingers(&self, name: &str) -> bool {
        let addresses = self.by_name.get(name).into_iter().flatten();
        let mut leases = addresses.filter_map(|vip| self.by_address.get(vip));
        let unused = leases.clone().all(|lease| lease.unused_since.is_some());
        unused && leases.any(|lease| lease.lingers)
    }

    /// Returns the combined origin of the leases of `name` that are in use or lingering.
    pub(crate) fn origin(&self, name: &str) -> HostnameOrigin {
        let leases = self.leased_addresses(name).filter_map(|vip| self.get(vip));
        let resolvable = leases.filter(|lease| lease.unused_since.is_none() || lease.lingers);
        HostnameOrigin::from_creators(resolvable.flat_map(|lease| lease.origin.creators()))
    }

    /// Returns the hostname of the lease with this key.
    pub fn hostname_for_key(&self, key: &ResourceKey) -> Option<&Arc<str>> {
        Some(&self.get(address_from_key(key)?)?.name)
    }

    /// Returns all leases, sorted by VIP.
    pub fn iter(&self) -> impl Iterator<Item = (Ipv4Addr, &VipLease)> {
        self.by_address
            .iter()
            .map(|(address, lease)| (*address, lease))
    }

    /// Returns the lease of `address`.
    pub(crate) fn get(&self, address: Ipv4Addr) -> Option<&VipLease> {
        self.by_address.get(&address)
    }

    /// Plans the lease changes of `allocator`, given all hostnames that need a VIP from it. Records
    /// each hostname as originating from a service.
    pub fn plan(
        &self,
        allocator: VipAllocator,
        used: &BTreeSet<Arc<str>>,
        now: Timestamp,
    ) -> VipAllocationPlan {
        let mut plan = VipAllocationPlan::default();
        let origin = HostnameOrigin::default();
        for name in self.by_name.keys() {
            let used = used.contains(name).then_some(&origin);
            let requeue_at = self.plan_hostname(allocator, name, used, now, &mut plan);
            plan.requeue_at = plan.requeue_at.into_iter().chain(requeue_at).min();
        }
        for name in used.iter().filter(|name| !self.has_vip(allocator, name)) {
            self.allocate(allocator, name, origin.clone(), &mut plan);
        }
        plan
    }

    /// Adds to `plan` the changes to the existing leases that `allocator` manages for `name`.
    /// Returns when one of them next stops lingering or expires. `active_origin` is the origin of
    /// the hostname, or `None` if the hostname is unused.
    pub(crate) fn plan_hostname(
        &self,
        allocator: VipAllocator,
        name: &str,
        active_origin: Option<&HostnameOrigin>,
        now: Timestamp,
        plan: &mut VipAllocationPlan,
    ) -> Option<Timestamp> {
        let mut requeue_at: Option<Timestamp> = None;
        let managed = self
            .leased_addresses(name)
            .filter(|address| allocator.manages(*address));
        for (address, lease) in managed.filter_map(|address| Some((address, self.get(address)?))) {
            let (since, origin) = match active_origin {
                Some(origin) if allocator.can_allocate(address) => (None, origin),
                _ => (Some(lease.unused_since.unwrap_or(now)), &lease.origin),
            };
            let mut next = VipLease {
                name: lease.name.clone(),
                unused_since: since,
                lingers: false,
                origin: origin.clone(),
            };
            let lingers_until = next.lingers_until().filter(|end| *end > now);
            next.lingers = lingers_until.is_some();
            if let Some(end) = next.expires_at() {
                if end <= now {
                    plan.changes.insert(address, None);
                    continue;
                }
                requeue_at = requeue_at
                    .into_iter()
                    .chain([end])
                    .chain(lingers_until)
                    .min();
            }
            if next != *lease {
                plan.changes.insert(address, Some(next));
            }
        }
        requeue_at
    }

    /// Adds a new lease from `allocator` for `name` to `plan`. Returns `false` if no candidate is
    /// free.
    pub(crate) fn allocate(
        &self,
        allocator: VipAllocator,
        name: &Arc<str>,
        origin: HostnameOrigin,
        plan: &mut VipAllocationPlan,
    ) -> bool {
        let changes = &mut plan.changes;
        let is_free = |address: &Ipv4Addr| match changes.get(address) {
            _ if self.reserved.contains(address) => false,
            Some(changed) => changed.is_none(),
            None => !self.by_address.contains_key(address),
        };
        // The global CIDR has 16 million addresses, so memory runs out long before half of them are
        // leased.
        let address = allocator.candidates(name).find(is_free);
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
