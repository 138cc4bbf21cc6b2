use std::net::Ipv4Addr;

use jiff::SignedDuration;
use proptest::prelude::*;

use torii_resource::format::universal;
use torii_resource::{ResourceKey, Stamp};

use super::*;
use crate::lease::VipLease;

#[derive(Clone, Debug)]
enum Event {
    /// The Dataplane of this number is an instance of this service with this version, or gone.
    Put(usize, Option<(usize, usize)>),
    /// Grant of the changes that the book wishes for.
    Grant,
    Pass(i64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..6_usize, proptest::option::of((0..4_usize, 0..3_usize)))
            .prop_map(|(number, instance)| Event::Put(number, instance)),
        3 => Just(Event::Grant),
        1 => (1..20 * 24_i64).prop_map(Event::Pass),
    ]
}

fn parsed(document: &str) -> Resource {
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
    parsed(&format!(
        "{{type: Dataplane, mesh: default, name: d-{number}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: \
         {{kuma.io/service: S-{service}, version: v{version}}}}}]}}}}"
    ))
}

/// Whatever happens, and however often somebody looks.
fn check(events: &[Event], rules: &[Resource]) -> Result<(), TestCaseError> {
    let mut state: BTreeMap<ResourceKey, Resource> = BTreeMap::new();
    let mut book = VipTracker::new(rules);
    let mut now = Timestamp::from_second(1_800_000_000).unwrap();
    for event in events {
        let mut changes: Vec<(ResourceKey, Option<Resource>)> = Vec::new();
        match event {
            Event::Put(number, service) => {
                let put = service.map(|service| instance(*number, service));
                changes.push((instance(*number, (0, 0)).key, put));
            }
            Event::Grant => {
                let wanted = book.settle(VipAllocator::Global, now, |_, _| VipDemand::Yes);
                changes.extend(wanted.changes.into_iter().map(|(address, lease)| {
                    let resource = lease.map(|lease| lease.resource(address));
                    (VipLeases::key(address), resource)
                }));
            }
            Event::Pass(hours) => now += SignedDuration::from_hours(*hours),
        }
        for (key, after) in changes {
            let before = match after.clone() {
                Some(after) => state.insert(key, after),
                None => state.remove(&key),
            };
            book.change(before.as_ref(), after.as_ref());
        }
        let used = HostnameSources::of(state.values().chain(rules)).names();
        let leases = VipLeases::of(state.values());
        let mut wanted = leases.settle(VipAllocator::Global, &used, now);
        // Only the book knows origins.
        wanted.changes.retain(|address, lease| {
            if let Some(lease) = lease.as_mut().filter(|lease| lease.name.ends_with(".x")) {
                lease.origin = HostnameOrigin::of([HostnameCreator::VirtualOutbound("v".into())]);
            }
            lease.as_ref() != leases.get(*address)
        });
        let found = book.settle(VipAllocator::Global, now, |_, _| VipDemand::Yes);
        prop_assert_eq!(found, wanted);
    }
    Ok(())
}

proptest! {
    #[test]
    fn what_is_wanted_does_not_depend_on_how_the_state_came(events in prop::collection::vec(event(), 0..40)) {
        let rule = parsed(
            "{type: VirtualOutbound, mesh: default, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.v}}.x', \
             port: '80', parameters: [{name: v, tagKey: version}]}}",
        );
        check(&events, &[])?;
        check(&events, &[rule])?;
    }
}

/// Somebody else has a while to give an address, and the name is not looked at before that is over.
#[test]
fn a_name_that_waits_is_looked_at_when_its_time_has_come() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let end = now + SignedDuration::from_secs(3);
    let mut book = VipTracker::default();
    book.change(None, Some(&instance(1, (1, 1))));
    let mut asked = 0;
    let mut settle = |book: &mut VipTracker, now| {
        let need = |_: &Arc<str>, _: &VipLeases| {
            asked += 1;
            if now < end {
                VipDemand::From(end)
            } else {
                VipDemand::Yes
            }
        };
        let wanted = book.settle(VipAllocator::ALONE, now, need);
        (wanted.changes.len(), wanted.again)
    };
    assert_eq!(settle(&mut book, now), (0, Some(end)));
    assert_eq!(settle(&mut book, now), (0, Some(end)));
    assert_eq!(settle(&mut book, end), (1, None));
    assert_eq!(
        settle(&mut book, end),
        (1, None),
        "nobody has said that it is so"
    );
    assert_eq!(asked, 3);
}

/// A zone whose network is full looks at every change of a Dataplane.
#[test]
fn a_name_without_an_address_is_tried_again_when_one_is_free() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let of = VipAllocator::Zone("10.9.8.0/24".parse().unwrap());
    let departed = |address: Ipv4Addr| {
        let lease = VipLease {
            name: format!("{address}.other").into(),
            unused_since: Some(now),
            lingers: true,
            origin: HostnameOrigin::default(),
        };
        lease.resource(address)
    };
    let mut book = VipTracker::default();
    for host in 1..255 {
        let taken = departed(Ipv4Addr::new(10, 9, 8, host));
        book.change(None, Some(&taken));
    }
    book.change(None, Some(&instance(1, (1, 1))));
    let mut asked = 0;
    let mut settle = |book: &mut VipTracker| {
        let need = |_: &Arc<str>, _: &VipLeases| {
            asked += 1;
            VipDemand::Yes
        };
        (book.settle(of, now, need).changes.len(), book.homeless())
    };
    assert_eq!(settle(&mut book), (0, 1));
    assert_eq!(settle(&mut book), (0, 1));
    let free = of.candidates("s-1.mesh").next().unwrap();
    book.change(Some(&departed(free)), None);
    assert_eq!(settle(&mut book), (1, 0));
    assert_eq!(asked, 2);
}
