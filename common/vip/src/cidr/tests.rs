use super::*;
use crate::lease::{VipLease, VipLeases};

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + seconds).unwrap()
}

fn cidrs(text: &str) -> VipCidrs {
    VipCidrs::parse(text.split(',')).unwrap()
}

fn networks(active: &ActiveVipCidrs) -> String {
    let networks = active.networks().map(|network| network.to_string());
    networks.collect::<Vec<_>>().join(" ")
}

#[test]
fn invalid_cidr_is_rejected_with_reason() {
    for valid in [
        "10.0.0.0/8",
        "198.18.0.0/15",
        "10.9.8.0/24",
        "240.0.0.0/8",
        "250.0.0.0/8",
        "10.9.0.0/16,fd00:240::/64",
    ] {
        assert_eq!(cidrs(valid).to_string(), valid);
    }
    for (invalid, reason) in [
        ("", "not in CIDR notation"),
        ("10.0.0.0", "not in CIDR notation"),
        ("fd00::/97", "too small"),
        ("fd00::1/64", "fd00::/64"),
        ("fe80::/64", "link-local"),
        ("ff02::/64", "multicast"),
        ("::/64", "IPv4-mapped"),
        ("10.9.0.0/16,10.8.0.0/16", "only one CIDR"),
        ("10.9.8.7/16", "10.9.0.0/16"),
        ("10.9.8.0/25", "too small"),
        ("0.0.0.0/0", "too large"),
        ("240.0.0.0/4", "too large"),
        ("127.1.0.0/16", "loopback"),
        ("169.254.7.0/24", "link-local"),
        ("239.0.0.0/8", "multicast"),
        ("240.1.0.0/16", "global control plane's VIP range"),
        ("244.0.0.0/8", "fallback VIP range"),
    ] {
        let error = VipCidrs::parse(invalid.split(',')).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(cidrs("10.9.8.0/24").capacity(), 127);
    assert_eq!(cidrs("10.0.0.0/8").capacity(), 127 * 65_536);
}

#[test]
fn previous_cidr_stays_active_for_one_hour_plus_ttl() {
    let shared = ActiveVipCidrs::default();
    assert_eq!(networks(&shared), "240.0.0.0/8 244.0.0.0/8");
    let custom = shared.switch_to(cidrs("10.9.0.0/16"), true, at(0));
    assert_eq!(networks(&custom), "10.9.0.0/16 240.0.0.0/8 244.0.0.0/8");
    assert_eq!(custom.next_expiry(), Some(at(3_630)));
    // Restarting with the same configuration changes nothing.
    assert_eq!(custom.switch_to(custom.configured(), true, at(60)), custom);
    let other = custom.switch_to(cidrs("10.8.0.0/16"), true, at(600));
    assert_eq!(
        networks(&other.without_expired(at(3_629))),
        "10.8.0.0/16 10.9.0.0/16 240.0.0.0/8 244.0.0.0/8"
    );
    assert_eq!(
        networks(&other.without_expired(at(3_630))),
        "10.8.0.0/16 10.9.0.0/16"
    );
    assert_eq!(networks(&other.without_expired(at(4_230))), "10.8.0.0/16");
    let back = other.switch_to(VipCidrs::default(), true, at(4_230));
    assert_eq!(networks(&back), "240.0.0.0/8 244.0.0.0/8 10.8.0.0/16");
    assert_eq!(back.without_expired(at(10_000)), shared);
    // A new zone has no VIPs that clients could have cached.
    assert_eq!(
        networks(&shared.switch_to(cidrs("10.9.0.0/16"), false, at(0))),
        "10.9.0.0/16"
    );
}

#[test]
fn cidrs_round_trip_through_resource() {
    let active =
        ActiveVipCidrs::default().switch_to(cidrs("10.9.0.0/16,fd00:240::/64"), true, at(0));
    assert_eq!(
        ActiveVipCidrs::from_resource(Some(&active.to_resource())),
        active
    );
    assert_eq!(
        ActiveVipCidrs::from_resource(None),
        ActiveVipCidrs::default()
    );
    let empty = ActiveVipCidrs(Vec::new()).to_resource();
    assert_eq!(
        ActiveVipCidrs::from_resource(Some(&empty)),
        ActiveVipCidrs::default()
    );
}

/// Switches from the global CIDR to zone CIDRs and back to an earlier one. No VIP is reassigned in
/// between.
#[test]
fn hostname_gets_vip_in_configured_cidr() {
    let mut leases = VipLeases::default();
    let names = ["a.mesh".into(), "b.mesh".into()].into();
    let reconcile = |leases: &mut VipLeases, allocator, now| {
        for (address, lease) in leases.plan(allocator, &names, now).changes {
            leases.put(address, lease);
        }
    };
    let vips = |leases: &VipLeases| -> Vec<String> {
        let addresses = leases.addresses("a.mesh");
        addresses.map(|vip| vip.to_string()).collect()
    };
    reconcile(&mut leases, VipAllocator::Global, at(0));
    let shared = vips(&leases);
    assert_eq!(shared.len(), 1);

    let mut active = ActiveVipCidrs::default();
    let mut configure = |leases: &mut VipLeases, custom: &str, now| {
        active = active.switch_to(cidrs(custom), true, now);
        assert!(leases.apply(&ActiveVipCidrs::key(), Some(&active.to_resource())));
        active.allocator()
    };
    let allocator = configure(&mut leases, "10.9.0.0/16", at(0));
    assert_eq!(
        vips(&leases),
        shared,
        "the global VIP is used until a zone VIP is allocated"
    );
    reconcile(&mut leases, allocator, at(0));
    let first = vips(&leases);
    assert!(first[0].starts_with("10.9.") && first[1..] == shared);

    let allocator = configure(&mut leases, "10.8.0.0/16", at(10_000));
    reconcile(&mut leases, allocator, at(10_000));
    assert!(vips(&leases)[0].starts_with("10.8."));
    assert_eq!(vips(&leases)[1..], first[..1]);
    let unused = |lease: &VipLease| lease.unused_since.is_some();
    let reserved = leases.iter().filter(|(_, lease)| unused(lease)).count();
    assert_eq!(reserved, 2, "VIPs in the previous CIDR stay reserved");

    let allocator = configure(&mut leases, "10.9.0.0/16", at(20_000));
    reconcile(&mut leases, allocator, at(20_000));
    assert_eq!(
        vips(&leases)[0],
        first[0],
        "the hostname gets its previous VIP back"
    );

    // With a larger enclosing CIDR, the VIP is kept and is listed only once.
    let allocator = configure(&mut leases, "10.8.0.0/15", at(30_000));
    reconcile(&mut leases, allocator, at(30_000));
    let mut unique = vips(&leases);
    assert!(unique.contains(&first[0]));
    unique.sort();
    unique.dedup();
    assert_eq!(unique.len(), vips(&leases).len());
}

#[test]
fn full_cidr_never_allocates_vip_twice() {
    let allocator = VipAllocator::Zone("10.9.8.0/24".parse().unwrap());
    let names = (0..400).map(|number| format!("{number}.mesh").into());
    let changes = VipLeases::default().plan(allocator, &names.collect(), at(0));
    let allocated = changes.changes.len();
    assert!((200..=254).contains(&allocated), "{allocated}");
}

#[test]
fn ipv6_vip_embeds_ipv4_vip() {
    let active = ActiveVipCidrs::default();
    let v4 = Ipv4Addr::new(240, 215, 12, 185);
    assert_eq!(active.to_v6(v4).next(), None);
    let first = active.switch_to(cidrs("fd00:240::/64"), true, at(0));
    assert_eq!(networks(&first), "240.0.0.0/8 fd00:240::/64 244.0.0.0/8");
    assert_eq!(
        (first.configured(), first.allocator()),
        (cidrs("fd00:240::/64"), VipAllocator::ZONE_FALLBACK)
    );
    let v6: Ipv6Addr = "fd00:240::f0d7:cb9".parse().unwrap();
    assert_eq!(first.to_v6(v4).collect::<Vec<_>>(), [v6]);
    assert_eq!(first.to_v4(v6), Some(v4));
    assert_eq!(first.to_v4("fd00:241::f0d7:cb9".parse().unwrap()), None);
    let second = first.switch_to(cidrs("fd00:241::/96"), true, at(0));
    let both: Vec<_> = second.to_v6(v4).map(|vip| vip.to_string()).collect();
    assert_eq!(both, ["fd00:241::f0d7:cb9", "fd00:240::f0d7:cb9"]);
    assert_eq!(second.advertised_v6(v4), second.to_v6(v4).next());
    let without = second.switch_to(VipCidrs::default(), true, at(600));
    assert_eq!(
        without.to_v6(v4).count(),
        2,
        "both previous IPv6 VIPs stay routable"
    );
    assert_eq!(without.advertised_v6(v4), None);
    assert_eq!(
        second
            .switch_to(VipCidrs::default(), true, at(10_000))
            .without_expired(at(20_000)),
        active
    );
}
