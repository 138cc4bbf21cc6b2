//! Turns VIP allocations into store changes. Performs no I/O.

use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::Kind as _;
use torii_resource::kinds::{Config, VirtualOutbound};
use torii_store::{Change, ResourceChange, View};
use torii_vip::{HostnameSources, SERVICE_KINDS, VipAllocator, VipDemand, VipLeases, VipTracker};

use crate::resources::system_change;

/// Maximum number of changes per call. A new mesh with thousands of services takes several
/// proposals.
const MAX_CHANGES: usize = 5_000;

/// Returns the resources in `view` that define hostnames.
pub fn sources(view: &View) -> HostnameSources {
    let kinds = HostnameSources::KINDS.into_iter();
    HostnameSources::from_resources(
        kinds
            .flat_map(|kind| view.list(kind))
            .map(|resource| &**resource),
    )
}

/// Returns the VIP leases in `view`.
pub fn leases(view: &View) -> VipLeases {
    VipLeases::from_resources(
        view.list(Config::DESCRIPTOR.name)
            .map(|resource| &**resource),
    )
}

/// Returns whether a change can add or remove a hostname or affect its VIP.
pub fn affects_vips(changed: &ResourceChange) -> bool {
    VipLeases::is_vip_key(&changed.key)
        || HostnameSources::KINDS.contains(&changed.key.kind.as_str())
        || SERVICE_KINDS.contains(&changed.key.kind.as_str())
}

/// Tracks the hostnames in successive store views for a VIP allocator. An update costs time
/// proportional to what changed since the previous view.
#[derive(Debug, Default)]
pub struct HostnameTracker {
    tracker: VipTracker,
    /// The view that `tracker` reflects.
    last_view: Option<View>,
}

impl HostnameTracker {
    /// Returns the changes that allocate a VIP to each hostname that needs one and release the
    /// allocator's other VIPs, and the time at which to call again.
    pub fn allocate(
        &mut self,
        view: &View,
        allocator: VipAllocator,
        now: Timestamp,
        demand: impl FnMut(&Arc<str>, &VipLeases) -> VipDemand,
    ) -> (Vec<Change>, Option<Timestamp>) {
        self.update(view);
        let plan = self.tracker.plan(allocator, now, demand);
        let changes = plan
            .changes
            .into_iter()
            .take(MAX_CHANGES)
            .filter_map(|(address, lease)| {
                let key = VipLeases::key(address);
                let stored = view.get(&key).map(|resource| &**resource);
                match lease {
                    Some(lease) => system_change::copy(lease.to_resource(address), stored),
                    None => stored.map(system_change::remove),
                }
            });
        (changes.collect(), plan.requeue_at)
    }

    /// Returns the number of hostnames for which the last allocation found no free VIP.
    pub fn unallocated_count(&self) -> usize {
        self.tracker.unallocated_count()
    }

    fn update(&mut self, view: &View) {
        let virtual_outbound = VirtualOutbound::DESCRIPTOR.name;
        let before = self.last_view.replace(view.clone());
        let changed = before.as_ref().and_then(|before| {
            let changed = view.changed_since(before)?;
            // A VirtualOutbound generates hostnames from other resources, so changing one requires
            // a full rebuild.
            let incremental = !changed
                .iter()
                .any(|key| key.kind.as_str() == virtual_outbound);
            incremental.then_some((before, changed))
        });
        let Some((before, changed)) = changed else {
            self.tracker = VipTracker::new(view.list(virtual_outbound).map(|resource| &**resource));
            let kinds = HostnameSources::KINDS
                .into_iter()
                .filter(|kind| *kind != virtual_outbound);
            for kind in kinds.chain(SERVICE_KINDS).chain([Config::DESCRIPTOR.name]) {
                for resource in view.list(kind) {
                    self.tracker.apply_change(None, Some(resource));
                }
            }
            return;
        };
        for key in changed {
            let [before, after] =
                [before, view].map(|state| state.get(key).map(|resource| &**resource));
            self.tracker.apply_change(before, after);
        }
    }
}
