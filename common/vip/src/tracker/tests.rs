use std::net::Ipv4Addr;

use jiff::SignedDuration;
use proptest::prelude::*;

use torii_resource::format::universal;
use torii_resource::{ResourceKey, Stamp};

use super::*;
use crate::lease::VipLease;

#[derive(Clone, Debug)]
enum Event {
    /// Sets the service and version of the Dataplane with this number, or deletes it.
    Put(usize, Option<(usize, usize)>),
    /// Commits the changes that the tracker planned.
    Commit,
    AdvanceHours(i64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..6_usize, proptest::option::of((0..4_usize, 0..3_usize)))
            .prop_map(|(number, instance)| Event::Put(number, instance)),
        3 => Just(Event::Commit),
        1 => (1..20 * 24_i64).prop_map(Event::AdvanceHours),
    ]
}

fn parse_resource(document: &str) -> Resource {
    let mut documents = universal::parse(document, "test").unwrap();
    let resource = documents.remove(0).resource;
    Resource {
        key: resource.key,
        labels: resource.labels,
        spec: resource.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn instance(number: usize, (service, version): (usize, usize)) -> Resource {
    parse_resource(&format!(
        "{{type: Dataplane, mesh: default, name: d-{number}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: \
         {{kuma.io/service: S-{service}, version: v{version}}}}}]}}}}"
    ))
}

/// Checks after every event that the incremental plan equals one computed from scratch.
fn check(events: &[Event], policies: &[Resource]) -> Result<(), TestCaseError> {
    let mut state: BTreeMap<ResourceKey, Resource> = BTreeMap::new();
    let mut tracker = VipTracker::new(policies);
    let mut now = Timestamp::from_second(1_800_000_000).unwrap();
    for event in events {
        let mut changes: Vec<(ResourceKey, Option<Resource>)> = Vec::new();
        match event {
            Event::Put(number, service) => {
                let put = service.map(|service| instance(*number, service));
                changes.push((instance(*number, (0, 0)).key, put));
            }
            Event::Commit => {
                let plan = tracker.plan(VipAllocator::Global, now, |_, _| VipDemand::Needed);
                changes.extend(plan.changes.into_iter().map(|(address, lease)| {
                    let resource = lease.map(|lease| lease.to_resource(address));
                    (VipLeases::key(address), resource)
                }));
            }
            Event::AdvanceHours(hours) => now += SignedDuration::from_hours(*hours),
        }
        for (key, after) in changes {
            let before = match after.clone() {
                Some(after) => state.insert(key, after),
                None => state.remove(&key),
            };
            tracker.apply_change(before.as_ref(), after.as_ref());
        }
        let used = HostnameSources::from_resources(state.values().chain(policies)).names();
        let leases = VipLeases::from_resources(state.values());
        let mut plan = leases.plan(VipAllocator::Global, &used, now);
        // Only the tracker records origins.
        plan.changes.retain(|address, lease| {
            if let Some(lease) = lease.as_mut().filter(|lease| lease.name.ends_with(".x")) {
                lease.origin =
                    HostnameOrigin::from_creators([HostnameCreator::VirtualOutbound("v".into())]);
            }
            lease.as_ref() != leases.get(*address)
        });
        let actual = tracker.plan(VipAllocator::Global, now, |_, _| VipDemand::Needed);
        prop_assert_eq!(actual, plan);
    }
    Ok(())
}

proptest! {
    #[test]
    fn incremental_plan_matches_full_recomputation(events in prop::collection::vec(event(), 0..40)) {
        let policy = parse_resource(
            "{type: VirtualOutbound, mesh: default, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.v}}.x', \
             port: '80', parameters: [{name: v, tagKey: version}]}}",
        );
        check(&events, &[])?;
        check(&events, &[policy])?;
    }
}

/// Another allocator has a grace period to provide the VIP. The hostname is not evaluated again
/// until that period ends.
#[test]
fn deferred_hostname_is_reconciled_when_due() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let end = now + SignedDuration::from_secs(3);
    let mut tracker = VipTracker::default();
    tracker.apply_change(None, Some(&instance(1, (1, 1))));
    let mut calls = 0;
    let mut plan_counts = |tracker: &mut VipTracker, now| {
        let demand = |_: &Arc<str>, _: &VipLeases| {
            calls += 1;
            if now < end {
                VipDemand::NeededAt(end)
            } else {
                VipDemand::Needed
            }
        };
        let plan = tracker.plan(VipAllocator::ZONE_FALLBACK, now, demand);
        (plan.changes.len(), plan.requeue_at)
    };
    assert_eq!(plan_counts(&mut tracker, now), (0, Some(end)));
    assert_eq!(plan_counts(&mut tracker, now), (0, Some(end)));
    assert_eq!(plan_counts(&mut tracker, end), (1, None));
    assert_eq!(
        plan_counts(&mut tracker, end),
        (1, None),
        "the change is planned again until it is committed"
    );
    assert_eq!(calls, 3);
}

/// A zone plans on every Dataplane change, so a full CIDR must not cause a search each time.
#[test]
fn unallocated_hostname_is_retried_when_vip_is_released() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let allocator = VipAllocator::Zone("10.9.8.0/24".parse().unwrap());
    let unused_lease = |address: Ipv4Addr| {
        let lease = VipLease {
            name: format!("{address}.other").into(),
            unused_since: Some(now),
            lingers: true,
            origin: HostnameOrigin::default(),
        };
        lease.to_resource(address)
    };
    let mut tracker = VipTracker::default();
    for host in 1..255 {
        let taken = unused_lease(Ipv4Addr::new(10, 9, 8, host));
        tracker.apply_change(None, Some(&taken));
    }
    tracker.apply_change(None, Some(&instance(1, (1, 1))));
    let mut calls = 0;
    let mut plan_counts = |tracker: &mut VipTracker| {
        let demand = |_: &Arc<str>, _: &VipLeases| {
            calls += 1;
            VipDemand::Needed
        };
        (
            tracker.plan(allocator, now, demand).changes.len(),
            tracker.unallocated_count(),
        )
    };
    assert_eq!(plan_counts(&mut tracker), (0, 1));
    assert_eq!(plan_counts(&mut tracker), (0, 1));
    let free = allocator.candidates("s-1.mesh").next().unwrap();
    tracker.apply_change(Some(&unused_lease(free)), None);
    assert_eq!(plan_counts(&mut tracker), (1, 0));
    assert_eq!(calls, 2);
}
