use std::time::Duration;

use torii_api::resources::system_change::create;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_proto::kuma::mesh::v1alpha1::zone_egress;
use torii_reconcile::Reconciler as _;
use torii_runtime::clock;
use torii_transparent_proxy::Route;
use torii_vip::{VipAllocator, VipDemand};

use super::*;
use crate::config::ZoneFlags;
use crate::reconcilers::vips::ZoneVipReconciler;
use crate::testing::TestZone;

fn machine() -> HostInfo {
    HostInfo {
        addresses: ["127.0.0.1", "10.1.3.4", "fd00::4"]
            .map(|one| one.parse().unwrap())
            .to_vec(),
        routes: vec![Route {
            network: "10.1.3.0/24".parse().unwrap(),
            device: "eth0".to_owned(),
        }],
        ..HostInfo::default()
    }
}

fn instance(number: usize) -> Resource {
    let name = format!("a-{number}");
    let inbound = Inbound {
        port: 80,
        tags: [("kuma.io/service".to_owned(), name.clone())].into(),
        ..Inbound::default()
    };
    let networking = Networking {
        address: format!("172.16.0.{}", number % 250),
        inbound: vec![inbound],
        ..Networking::default()
    };
    let spec = Spec {
        networking: Some(networking),
        ..Spec::default()
    };
    Resource::new::<Dataplane>("default", &name, &spec)
}

/// Proxies that others reach at other addresses than their own, and an egress.
fn elsewhere() -> [Resource; 3] {
    let dataplane = |name, networking| {
        let spec = Spec {
            networking: Some(networking),
            ..Spec::default()
        };
        Resource::new::<Dataplane>("default", name, &spec)
    };
    let advertised = Networking {
        address: "127.0.0.1".to_owned(),
        advertised_address: "172.17.0.1".to_owned(),
        ..Networking::default()
    };
    let inbound = Inbound {
        address: "172.18.0.1".to_owned(),
        port: 80,
        ..Inbound::default()
    };
    let inbound = Networking {
        address: "127.0.0.1".to_owned(),
        inbound: vec![inbound],
        ..Networking::default()
    };
    let networking = zone_egress::Networking {
        address: "172.19.0.1".to_owned(),
        ..zone_egress::Networking::default()
    };
    let egress = Egress {
        networking: Some(networking),
        ..Egress::default()
    };
    [
        dataplane("advertised", advertised),
        dataplane("inbound", inbound),
        Resource::new::<ZoneEgress>("", "egress", &egress),
    ]
}

#[test]
fn where_somebody_has_addresses_names_get_none() {
    let many = View::from_iter((0..300).map(instance).chain(elsewhere()));
    let said = |range: &str, kubernetes: Option<&str>| {
        let kubernetes = kubernetes.map(|address| address.parse().unwrap());
        let ranges = VipCidrs::read(range.split(',')).unwrap();
        let known = VipCidrs::default();
        obstacle(ranges, known, &machine(), kubernetes, &many).unwrap_or_default()
    };
    assert_eq!(said("10.9.0.0/16", None), "");
    assert_eq!(said("10.9.0.0/16", Some("192.168.0.1")), "");
    for (range, kubernetes, reason) in [
        ("10.1.0.0/16", None, "own address 10.1.3.4"),
        ("10.1.3.0/24", None, "own address 10.1.3.4"),
        (
            "10.100.0.0/16",
            Some("10.96.0.1"),
            "services may have addresses in 10.96.0.0/12",
        ),
        (
            "10.1.128.0/17",
            Some("192.168.0.1"),
            "pods have addresses in 10.1.0.0/16",
        ),
        (
            "172.16.0.0/16",
            None,
            "Dataplane default/a-0 has the address 172.16.0.0",
        ),
        ("172.17.0.0/16", None, "has the address 172.17.0.1"),
        ("172.18.0.0/16", None, "has the address 172.18.0.1"),
        ("172.19.0.0/16", None, "has the address 172.19.0.1"),
        ("fd00::/64", None, "own address fd00::4"),
        ("10.9.0.0/16,fd00::/32", None, "own address fd00::4"),
        (
            "fd00:0:0:80::/64",
            Some("192.168.0.1"),
            "pods have addresses in fd00::/56",
        ),
        (
            "10.9.8.0/24",
            None,
            "there are 300 names, and it is good for 127",
        ),
    ] {
        assert!(
            said(range, kubernetes).contains(reason),
            "{range}: {}",
            said(range, kubernetes)
        );
    }
    // Whoever wants IPv6 addresses, too, or no more, is not asked about what has been good once.
    for v4 in ["10.1.0.0/16", "10.9.8.0/24"] {
        let alone = VipCidrs::read([v4]).unwrap();
        let both = VipCidrs::read([v4, "fd00:240::/64"]).unwrap();
        for (known, ranges) in [(alone, both), (both, alone)] {
            assert_eq!(obstacle(ranges, known, &machine(), None, &many), None);
        }
    }
}

/// A zone whose operator chooses a network, and later none.
#[tokio::test]
async fn names_move_to_the_network_that_the_operator_chooses() {
    let zone = TestZone::new().await;
    let config = |range: Option<&str>| {
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some("data".into()),
            vip_range: range.map(str::to_owned).into_iter().collect(),
            ..ZoneFlags::default()
        };
        flags.resolve().unwrap()
    };
    // The global has given the name an address.
    let used = |_: &_, _: &_| VipDemand::Yes;
    zone.commit(vec![create(instance(1))], Some("a/1/3")).await;
    let start = clock::now();
    let (changes, _) = vip_changes::HostnameTracker::default().settle(
        &zone.store.view(),
        VipAllocator::Global,
        start,
        used,
    );
    zone.commit(changes, None).await;
    let told = || -> Vec<String> {
        let leases = vip_changes::leases(&zone.store.view());
        let addresses = leases.addresses("a-1.mesh");
        addresses.map(|one| one.to_string()).collect()
    };
    let shared = told();

    // The choice is made before a zone's keepers begin.
    let settle = async |now| {
        let keeper = ZoneVipReconciler::default();
        let wish = keeper.wish(&zone.store.view(), now);
        if !wish.is_empty() {
            zone.commit(wish.proposal.changes, None).await;
        }
        assert!(keeper.wish(&zone.store.view(), now).is_empty());
        wish.again
    };
    assert_eq!(settle(start).await, None);
    choose(
        &config(Some("198.18.0.0/15")),
        &zone.store,
        &machine(),
        false,
        start,
    )
    .await
    .unwrap();
    let view = zone.store.view();
    let chosen = view.audit().records().next_back().unwrap();
    assert!(chosen.by.contains("--vip-range"), "{chosen:?}");
    let end = settle(start).await.unwrap();
    assert_eq!(
        end.duration_since(start).unsigned_abs(),
        Duration::from_secs(3_630)
    );
    let both = told();
    assert!(
        both[0].starts_with("198.1") && both[1..] == shared,
        "{both:?}"
    );
    settle(end).await;
    assert_eq!(told(), both[..1]);
    // A start as before changes nothing, and one without the flag gives the name its address of all zones back.
    let revision = zone.store.view().revision();
    choose(
        &config(Some("198.18.0.0/15")),
        &zone.store,
        &machine(),
        false,
        end,
    )
    .await
    .unwrap();
    assert_eq!(zone.store.view().revision(), revision);
    choose(&config(None), &zone.store, &machine(), false, end)
        .await
        .unwrap();
    settle(end).await;
    assert_eq!(told(), [&shared[..], &both[..1]].concat());

    let refused = choose(
        &config(Some("172.16.0.0/24")),
        &zone.store,
        &machine(),
        false,
        end,
    )
    .await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("Dataplane default/a-1"), "{refused}");
    zone.end().await;
}
