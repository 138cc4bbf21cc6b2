use super::*;

fn at(hours: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + hours * 3600).unwrap()
}

fn names(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

/// Plans and applies lease changes, and returns their number.
fn reconcile(
    leases: &mut VipLeases,
    allocator: VipAllocator,
    used: &[&str],
    now: Timestamp,
) -> usize {
    let plan = leases.plan(allocator, &names(used), now);
    let changes = plan.changes.len();
    for (address, lease) in plan.changes {
        assert!(
            leases.put(address, lease),
            "a planned change must not be a no-op"
        );
    }
    changes
}

#[test]
fn lease_round_trips_through_resource() {
    let lease = VipLease {
        name: Arc::from("backend.mesh"),
        unused_since: Some(at(0)),
        lingers: true,
        origin: HostnameOrigin::default(),
    };
    let address = Ipv4Addr::new(240, 1, 2, 3);
    let resource = lease.to_resource(address);
    assert_eq!(resource.key.name, "torii-address-240.1.2.3");
    let leases = VipLeases::from_resources([&resource]);
    assert_eq!(leases.iter().collect::<Vec<_>>(), [(address, &lease)]);
    let other = Resource::new::<Config>("", "kuma-cluster-id", &Spec::default());
    assert_eq!(VipLeases::from_resources([&other]), VipLeases::default());
}

#[test]
fn returning_hostname_keeps_its_vip() {
    let mut leases = VipLeases::default();
    assert_eq!(
        reconcile(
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
        reconcile(&mut leases, VipAllocator::Global, &["b.mesh"], at(1)),
        1
    );
    assert_eq!(
        reconcile(&mut leases, VipAllocator::Global, &["b.mesh"], at(1)),
        0
    );
    assert_eq!(
        leases.addresses("a.mesh").next(),
        first,
        "the unused hostname keeps its VIP"
    );
    assert_eq!(
        reconcile(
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
fn unused_hostname_lingers_for_one_hour() {
    let mut leases = VipLeases::default();
    let lingering = |leases: &VipLeases| -> Vec<String> {
        let names = leases.lingering_names();
        names.map(ToString::to_string).collect()
    };
    let empty: Vec<String> = Vec::new();
    reconcile(&mut leases, VipAllocator::Global, &["a.mesh"], at(0));
    assert_eq!(lingering(&leases), empty, "the hostname is still in use");
    let plan = leases.plan(VipAllocator::Global, &names(&[]), at(1));
    assert_eq!(plan.requeue_at, Some(at(2)));
    reconcile(&mut leases, VipAllocator::Global, &[], at(1));
    assert_eq!(lingering(&leases), ["a.mesh"]);
    // A zone's fallback VIP becomes unused as soon as the hostname has a global VIP.
    reconcile(&mut leases, VipAllocator::ZONE_FALLBACK, &["b.mesh"], at(1));
    reconcile(&mut leases, VipAllocator::ZONE_FALLBACK, &[], at(1));
    reconcile(&mut leases, VipAllocator::Global, &["b.mesh"], at(1));
    assert_eq!(lingering(&leases), ["a.mesh"]);
    assert_eq!(
        reconcile(&mut leases, VipAllocator::Global, &["b.mesh"], at(2)),
        1
    );
    assert_eq!(lingering(&leases), empty);
    assert_eq!(
        reconcile(
            &mut leases,
            VipAllocator::Global,
            &["a.mesh", "b.mesh"],
            at(3)
        ),
        1
    );
    reconcile(&mut leases, VipAllocator::Global, &["b.mesh"], at(3));
    assert_eq!(
        lingering(&leases),
        ["a.mesh"],
        "the hostname lingers again after being reused"
    );
}

#[test]
fn unused_vip_is_released_after_thirty_days() {
    let mut leases = VipLeases::default();
    reconcile(&mut leases, VipAllocator::Global, &["a.mesh"], at(0));
    reconcile(&mut leases, VipAllocator::Global, &[], at(1));
    assert_eq!(reconcile(&mut leases, VipAllocator::Global, &[], at(2)), 1);
    let month = 1 + 30 * 24;
    let plan = leases.plan(VipAllocator::Global, &names(&[]), at(month - 1));
    assert_eq!((plan.changes.len(), plan.requeue_at), (0, Some(at(month))));
    assert_eq!(
        reconcile(&mut leases, VipAllocator::Global, &[], at(month)),
        1
    );
    assert_eq!(leases, VipLeases::default());
}

#[test]
fn vip_collision_uses_next_candidate() {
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
    reconcile(&mut leases, VipAllocator::Global, &["a.mesh"], at(1));
    assert_eq!(leases.addresses("a.mesh").collect::<Vec<_>>(), [second]);
}

#[test]
fn zone_vip_stays_routable_after_global_allocation() {
    let mut leases = VipLeases::default();
    reconcile(&mut leases, VipAllocator::ZONE_FALLBACK, &["a.mesh"], at(0));
    reconcile(&mut leases, VipAllocator::Global, &["a.mesh"], at(1));
    // The zone no longer needs its own VIP.
    reconcile(&mut leases, VipAllocator::ZONE_FALLBACK, &[], at(1));
    let networks: Vec<_> = leases
        .addresses("a.mesh")
        .map(|vip| vip.octets()[0])
        .collect();
    assert_eq!(networks, [240, 244]);
}

#[test]
fn inherited_vip_comes_first_and_is_never_used_for_another_hostname() {
    let mut leases = VipLeases::default();
    reconcile(
        &mut leases,
        VipAllocator::Global,
        &["a.mesh", "b.mesh"],
        at(0),
    );
    let addresses = |leases: &VipLeases, name| leases.addresses(name).collect::<Vec<_>>();
    let of_a = addresses(&leases, "a.mesh")[0];
    let of_b = addresses(&leases, "b.mesh")[0];
    let fallback: Vec<_> = VipAllocator::ZONE_FALLBACK.candidates("b.mesh").collect();
    let inherited = [("a.mesh".into(), of_b), ("c.mesh".into(), fallback[0])];
    let resource = InheritedVips(inherited.into()).to_resource();
    assert!(leases.apply(&resource.key, Some(&resource)));
    assert!(VipLeases::needs_backup(
        VipAllocator::ZONE_FALLBACK,
        &resource
    ));

    assert_eq!(addresses(&leases, "a.mesh"), [of_b, of_a]);
    assert!(!leases.is_served_by_global("b.mesh"));
    reconcile(&mut leases, VipAllocator::ZONE_FALLBACK, &["b.mesh"], at(0));
    assert_eq!(addresses(&leases, "b.mesh"), [fallback[1]]);
}
