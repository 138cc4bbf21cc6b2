use super::*;

fn at(hours: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + hours * 3600).unwrap()
}

fn names(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

/// Makes a settlement so; the number of changes.
fn settle(leases: &mut VipLeases, of: VipAllocator, used: &[&str], now: Timestamp) -> usize {
    let settlement = leases.settle(of, &names(used), now);
    let changes = settlement.changes.len();
    for (address, lease) in settlement.changes {
        assert!(leases.put(address, lease), "a change changes something");
    }
    changes
}

#[test]
fn a_lease_survives_as_a_resource() {
    let lease = VipLease {
        name: Arc::from("backend.mesh"),
        unused_since: Some(at(0)),
        lingers: true,
        origin: HostnameOrigin::default(),
    };
    let address = Ipv4Addr::new(240, 1, 2, 3);
    let resource = lease.resource(address);
    assert_eq!(resource.key.name, "torii-address-240.1.2.3");
    let leases = VipLeases::of([&resource]);
    assert_eq!(leases.iter().collect::<Vec<_>>(), [(address, &lease)]);
    let other = Resource::new::<Config>("", "kuma-cluster-id", &Spec::default());
    assert_eq!(VipLeases::of([&other]), VipLeases::default());
}

#[test]
fn a_name_that_comes_back_has_its_address_again() {
    let mut leases = VipLeases::default();
    assert_eq!(
        settle(
            &mut leases,
            VipAllocator::Global,
            &["a.mesh", "b.mesh"],
            at(0)
        ),
        2
    );
    let first = leases.addresses("a.mesh").next();
    assert!(first.is_some());
    assert_eq!(
        settle(&mut leases, VipAllocator::Global, &["b.mesh"], at(1)),
        1
    );
    assert_eq!(
        settle(&mut leases, VipAllocator::Global, &["b.mesh"], at(1)),
        0
    );
    assert_eq!(
        leases.addresses("a.mesh").next(),
        first,
        "it still leads there"
    );
    assert_eq!(
        settle(
            &mut leases,
            VipAllocator::Global,
            &["a.mesh", "b.mesh"],
            at(3)
        ),
        1
    );
    assert_eq!(leases.addresses("a.mesh").next(), first);
}

#[test]
fn a_name_is_told_of_for_an_hour_after_its_last_use() {
    let mut leases = VipLeases::default();
    let told = |leases: &VipLeases| -> Vec<String> {
        let names = leases.lingering();
        names.map(ToString::to_string).collect()
    };
    let nothing: Vec<String> = Vec::new();
    settle(&mut leases, VipAllocator::Global, &["a.mesh"], at(0));
    assert_eq!(told(&leases), nothing, "something gives it");
    let gone = leases.settle(VipAllocator::Global, &names(&[]), at(1));
    assert_eq!(gone.again, Some(at(2)));
    settle(&mut leases, VipAllocator::Global, &[], at(1));
    assert_eq!(told(&leases), ["a.mesh"]);
    // What a zone gave away while it was alone is unused as soon as the global has an address.
    settle(&mut leases, VipAllocator::ALONE, &["b.mesh"], at(1));
    settle(&mut leases, VipAllocator::ALONE, &[], at(1));
    settle(&mut leases, VipAllocator::Global, &["b.mesh"], at(1));
    assert_eq!(told(&leases), ["a.mesh"]);
    assert_eq!(
        settle(&mut leases, VipAllocator::Global, &["b.mesh"], at(2)),
        1
    );
    assert_eq!(told(&leases), nothing);
    assert_eq!(
        settle(
            &mut leases,
            VipAllocator::Global,
            &["a.mesh", "b.mesh"],
            at(3)
        ),
        1
    );
    settle(&mut leases, VipAllocator::Global, &["b.mesh"], at(3));
    assert_eq!(told(&leases), ["a.mesh"], "it was used again");
}

#[test]
fn an_address_is_free_for_others_after_thirty_days_and_not_before() {
    let mut leases = VipLeases::default();
    settle(&mut leases, VipAllocator::Global, &["a.mesh"], at(0));
    settle(&mut leases, VipAllocator::Global, &[], at(1));
    assert_eq!(settle(&mut leases, VipAllocator::Global, &[], at(2)), 1);
    let month = 1 + 30 * 24;
    let waiting = leases.settle(VipAllocator::Global, &names(&[]), at(month - 1));
    assert_eq!((waiting.changes.len(), waiting.again), (0, Some(at(month))));
    assert_eq!(settle(&mut leases, VipAllocator::Global, &[], at(month)), 1);
    assert_eq!(leases, VipLeases::default());
}

#[test]
fn a_name_whose_first_address_is_another_ones_has_the_next() {
    let [first, second] = {
        let mut candidates = VipAllocator::Global.candidates("a.mesh");
        [candidates.next().unwrap(), candidates.next().unwrap()]
    };
    let mut leases = VipLeases::default();
    let other = VipLease {
        name: Arc::from("other.mesh"),
        unused_since: Some(at(0)),
        lingers: false,
        origin: HostnameOrigin::default(),
    };
    leases.put(first, Some(other));
    settle(&mut leases, VipAllocator::Global, &["a.mesh"], at(1));
    assert_eq!(leases.addresses("a.mesh").collect::<Vec<_>>(), [second]);
}

#[test]
fn what_a_zone_gave_away_leads_there_also_when_the_global_has_an_address() {
    let mut leases = VipLeases::default();
    settle(&mut leases, VipAllocator::ALONE, &["a.mesh"], at(0));
    settle(&mut leases, VipAllocator::Global, &["a.mesh"], at(1));
    // The zone needs none of its own now.
    settle(&mut leases, VipAllocator::ALONE, &[], at(1));
    let networks: Vec<_> = leases
        .addresses("a.mesh")
        .map(|one| one.octets()[0])
        .collect();
    assert_eq!(networks, [240, 244]);
}
