use super::*;
use crate::lease::{VipLease, VipLeases};

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + seconds).unwrap()
}

fn ranges(text: &str) -> VipCidrs {
    VipCidrs::read(text.split(',')).unwrap()
}

fn networks(ranges: &ActiveVipCidrs) -> String {
    let networks = ranges.networks().map(|network| network.to_string());
    networks.collect::<Vec<_>>().join(" ")
}

#[test]
fn what_cannot_be_for_names_is_refused_with_the_reason() {
    for good in [
        "10.0.0.0/8",
        "198.18.0.0/15",
        "10.9.8.0/24",
        "240.0.0.0/8",
        "250.0.0.0/8",
        "10.9.0.0/16,fd00:240::/64",
    ] {
        assert_eq!(ranges(good).to_string(), good);
    }
    for (bad, reason) in [
        ("", "no network"),
        ("10.0.0.0", "no network"),
        ("fd00::/97", "too small"),
        ("fd00::1/64", "fd00::/64"),
        ("fe80::/64", "neighbours"),
        ("ff02::/64", "multicast"),
        ("::/64", "another form"),
        ("10.9.0.0/16,10.8.0.0/16", "before it"),
        ("10.9.8.7/16", "10.9.0.0/16"),
        ("10.9.8.0/25", "too small"),
        ("0.0.0.0/0", "too large"),
        ("240.0.0.0/4", "too large"),
        ("127.1.0.0/16", "the machine itself"),
        ("169.254.7.0/24", "neighbours"),
        ("239.0.0.0/8", "multicast"),
        ("240.1.0.0/16", "the global"),
        ("244.0.0.0/8", "without a global"),
    ] {
        let refused = VipCidrs::read(bad.split(',')).unwrap_err().to_string();
        assert!(refused.contains(reason), "{refused}");
    }
    assert_eq!(ranges("10.9.8.0/24").room(), 127);
    assert_eq!(ranges("10.0.0.0/8").room(), 127 * 65_536);
}

#[test]
fn where_addresses_were_they_lead_to_names_for_an_hour_and_a_ttl() {
    let shared = ActiveVipCidrs::default();
    assert_eq!(networks(&shared), "240.0.0.0/8 244.0.0.0/8");
    let own = shared.succeeded_by(ranges("10.9.0.0/16"), true, at(0));
    assert_eq!(networks(&own), "10.9.0.0/16 240.0.0.0/8 244.0.0.0/8");
    assert_eq!(own.again(), Some(at(3_630)));
    // Another start with the same choice changes nothing.
    assert_eq!(own.succeeded_by(own.chosen(), true, at(60)), own);
    let other = own.succeeded_by(ranges("10.8.0.0/16"), true, at(600));
    assert_eq!(
        networks(&other.lasting(at(3_629))),
        "10.8.0.0/16 10.9.0.0/16 240.0.0.0/8 244.0.0.0/8"
    );
    assert_eq!(
        networks(&other.lasting(at(3_630))),
        "10.8.0.0/16 10.9.0.0/16"
    );
    assert_eq!(networks(&other.lasting(at(4_230))), "10.8.0.0/16");
    let back = other.succeeded_by(VipCidrs::default(), true, at(4_230));
    assert_eq!(networks(&back), "240.0.0.0/8 244.0.0.0/8 10.8.0.0/16");
    assert_eq!(back.lasting(at(10_000)), shared);
    // A new zone has nothing that anybody could remember.
    assert_eq!(
        networks(&shared.succeeded_by(ranges("10.9.0.0/16"), false, at(0))),
        "10.9.0.0/16"
    );
}

#[test]
fn ranges_survive_as_a_resource() {
    let served =
        ActiveVipCidrs::default().succeeded_by(ranges("10.9.0.0/16,fd00:240::/64"), true, at(0));
    assert_eq!(ActiveVipCidrs::of(Some(&served.resource())), served);
    assert_eq!(ActiveVipCidrs::of(None), ActiveVipCidrs::default());
    let empty = ActiveVipCidrs(Vec::new()).resource();
    assert_eq!(ActiveVipCidrs::of(Some(&empty)), ActiveVipCidrs::default());
}

/// A zone's own addresses in the place of the global's, and back; nobody gets another's meanwhile.
#[test]
fn a_name_has_its_address_where_the_operator_wants_it() {
    let mut leases = VipLeases::default();
    let names = ["a.mesh".into(), "b.mesh".into()].into();
    let settle = |leases: &mut VipLeases, of, now| {
        for (address, lease) in leases.settle(of, &names, now).changes {
            leases.put(address, lease);
        }
    };
    let told = |leases: &VipLeases| -> Vec<String> {
        let addresses = leases.addresses("a.mesh");
        addresses.map(|one| one.to_string()).collect()
    };
    settle(&mut leases, VipAllocator::Global, at(0));
    let shared = told(&leases);
    assert_eq!(shared.len(), 1);

    let mut served = ActiveVipCidrs::default();
    let mut choose = |leases: &mut VipLeases, own: &str, now| {
        served = served.succeeded_by(ranges(own), true, now);
        assert!(leases.apply(&ActiveVipCidrs::key(), Some(&served.resource())));
        served.allotter()
    };
    let of = choose(&mut leases, "10.9.0.0/16", at(0));
    assert_eq!(told(&leases), shared, "until it has another");
    settle(&mut leases, of, at(0));
    let first = told(&leases);
    assert!(first[0].starts_with("10.9.") && first[1..] == shared);

    let of = choose(&mut leases, "10.8.0.0/16", at(10_000));
    settle(&mut leases, of, at(10_000));
    assert!(told(&leases)[0].starts_with("10.8."));
    assert_eq!(told(&leases)[1..], first[..1]);
    let unused = |lease: &VipLease| lease.unused_since.is_some();
    let kept = leases.iter().filter(|(_, lease)| unused(lease)).count();
    assert_eq!(kept, 2, "those of the former network are kept from others");

    let of = choose(&mut leases, "10.9.0.0/16", at(20_000));
    settle(&mut leases, of, at(20_000));
    assert_eq!(told(&leases)[0], first[0], "it has its former one again");

    // A larger network around it: the address stays, and is there once.
    let of = choose(&mut leases, "10.8.0.0/15", at(30_000));
    settle(&mut leases, of, at(30_000));
    let mut once = told(&leases);
    assert!(once.contains(&first[0]));
    once.sort();
    once.dedup();
    assert_eq!(once.len(), told(&leases).len());
}

#[test]
fn a_network_that_is_full_gives_no_address_twice() {
    let of = VipAllocator::Zone("10.9.8.0/24".parse().unwrap());
    let names = (0..400).map(|number| format!("{number}.mesh").into());
    let changes = VipLeases::default().settle(of, &names.collect(), at(0));
    let given = changes.changes.len();
    assert!((200..=254).contains(&given), "{given}");
}

#[test]
fn an_ipv6_address_is_one_names_as_the_ipv4_address_in_it() {
    let served = ActiveVipCidrs::default();
    let v4 = Ipv4Addr::new(240, 215, 12, 185);
    assert_eq!(served.v6_of(v4).next(), None);
    let first = served.succeeded_by(ranges("fd00:240::/64"), true, at(0));
    assert_eq!(networks(&first), "240.0.0.0/8 fd00:240::/64 244.0.0.0/8");
    assert_eq!(
        (first.chosen(), first.allotter()),
        (ranges("fd00:240::/64"), VipAllocator::ALONE)
    );
    let v6: Ipv6Addr = "fd00:240::f0d7:cb9".parse().unwrap();
    assert_eq!(first.v6_of(v4).collect::<Vec<_>>(), [v6]);
    assert_eq!(first.v4_of(v6), Some(v4));
    assert_eq!(first.v4_of("fd00:241::f0d7:cb9".parse().unwrap()), None);
    let second = first.succeeded_by(ranges("fd00:241::/96"), true, at(0));
    let both: Vec<_> = second.v6_of(v4).map(|one| one.to_string()).collect();
    assert_eq!(both, ["fd00:241::f0d7:cb9", "fd00:240::f0d7:cb9"]);
    assert_eq!(second.told_v6_of(v4), second.v6_of(v4).next());
    let without = second.succeeded_by(VipCidrs::default(), true, at(600));
    assert_eq!(without.v6_of(v4).count(), 2, "both lead there for a while");
    assert_eq!(without.told_v6_of(v4), None);
    assert_eq!(
        second
            .succeeded_by(VipCidrs::default(), true, at(10_000))
            .lasting(at(20_000)),
        served
    );
}
