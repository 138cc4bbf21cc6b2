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

fn host() -> HostInfo {
    HostInfo {
        addresses: ["127.0.0.1", "10.1.3.4", "fd00::4"]
            .map(|address| address.parse().unwrap())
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

/// Returns Dataplanes with advertised and inbound addresses, and an egress.
fn other_proxies() -> [Resource; 3] {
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
fn rejects_cidr_that_overlaps_addresses_in_use() {
    let view = View::from_iter((0..300).map(instance).chain(other_proxies()));
    let conflict = |range: &str, kubernetes: Option<&str>| {
        let kubernetes = kubernetes.map(|address| address.parse().unwrap());
        let cidrs = VipCidrs::parse(range.split(',')).unwrap();
        let current = VipCidrs::default();
        find_conflict(cidrs, current, &host(), kubernetes, &view).unwrap_or_default()
    };
    assert_eq!(conflict("10.9.0.0/16", None), "");
    assert_eq!(conflict("10.9.0.0/16", Some("192.168.0.1")), "");
    for (range, kubernetes, reason) in [
        ("10.1.0.0/16", None, "local address 10.1.3.4"),
        ("10.1.3.0/24", None, "local address 10.1.3.4"),
        (
            "10.100.0.0/16",
            Some("10.96.0.1"),
            "Services may use 10.96.0.0/12",
        ),
        ("10.1.128.0/17", Some("192.168.0.1"), "pods use 10.1.0.0/16"),
        (
            "172.16.0.0/16",
            None,
            "Dataplane default/a-0 has the address 172.16.0.0",
        ),
        ("172.17.0.0/16", None, "has the address 172.17.0.1"),
        ("172.18.0.0/16", None, "has the address 172.18.0.1"),
        ("172.19.0.0/16", None, "has the address 172.19.0.1"),
        ("fd00::/64", None, "local address fd00::4"),
        ("10.9.0.0/16,fd00::/32", None, "local address fd00::4"),
        (
            "fd00:0:0:80::/64",
            Some("192.168.0.1"),
            "pods use fd00::/56",
        ),
        (
            "10.9.8.0/24",
            None,
            "300 hostnames need a VIP, but it holds only 127",
        ),
    ] {
        assert!(
            conflict(range, kubernetes).contains(reason),
            "{range}: {}",
            conflict(range, kubernetes)
        );
    }
    // Adding or removing an IPv6 CIDR does not revalidate the IPv4 one.
    for v4 in ["10.1.0.0/16", "10.9.8.0/24"] {
        let v4_only = VipCidrs::parse([v4]).unwrap();
        let both = VipCidrs::parse([v4, "fd00:240::/64"]).unwrap();
        for (current, cidrs) in [(v4_only, both), (both, v4_only)] {
            assert_eq!(find_conflict(cidrs, current, &host(), None, &view), None);
        }
    }
}

/// Sets a custom CIDR and later removes it.
#[tokio::test]
async fn vips_migrate_to_configured_cidr() {
    let zone = TestZone::new().await;
    let config = |range: Option<&str>| {
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some("data".into()),
            vip_cidr: range.map(str::to_owned).into_iter().collect(),
            ..ZoneFlags::default()
        };
        flags.resolve().unwrap()
    };
    // The global has allocated a VIP for the hostname.
    let demand = |_: &_, _: &_| VipDemand::Needed;
    zone.commit(vec![create(instance(1))], Some("a/1/3")).await;
    let start = clock::now();
    let (changes, _) = vip_changes::HostnameTracker::default().allocate(
        &zone.store.view(),
        VipAllocator::Global,
        start,
        demand,
    );
    zone.commit(changes, None).await;
    let vips = || -> Vec<String> {
        let leases = vip_changes::leases(&zone.store.view());
        let addresses = leases.addresses("a-1.mesh");
        addresses.map(|address| address.to_string()).collect()
    };
    let shared = vips();

    // The setting is applied before the reconcilers start.
    let reconcile = async |now| {
        let reconciler = ZoneVipReconciler::default();
        let plan = reconciler.reconcile(&zone.store.view(), now);
        if !plan.is_empty() {
            zone.commit(plan.proposal.changes, None).await;
        }
        assert!(reconciler.reconcile(&zone.store.view(), now).is_empty());
        plan.requeue_at
    };
    assert_eq!(reconcile(start).await, None);
    apply(
        &config(Some("198.18.0.0/15")),
        &zone.store,
        &host(),
        false,
        start,
    )
    .await
    .unwrap();
    let view = zone.store.view();
    let record = view.audit().records().next_back().unwrap();
    assert!(record.by.contains("--vip-cidr"), "{record:?}");
    let end = reconcile(start).await.unwrap();
    assert_eq!(
        end.duration_since(start).unsigned_abs(),
        Duration::from_secs(3_630)
    );
    let both = vips();
    assert!(
        both[0].starts_with("198.1") && both[1..] == shared,
        "{both:?}"
    );
    reconcile(end).await;
    assert_eq!(vips(), both[..1]);
    // A restart with the same flag changes nothing. A restart without it restores the VIP shared by
    // all zones.
    let revision = zone.store.view().revision();
    apply(
        &config(Some("198.18.0.0/15")),
        &zone.store,
        &host(),
        false,
        end,
    )
    .await
    .unwrap();
    assert_eq!(zone.store.view().revision(), revision);
    apply(&config(None), &zone.store, &host(), false, end)
        .await
        .unwrap();
    reconcile(end).await;
    assert_eq!(vips(), [&shared[..], &both[..1]].concat());

    let error = apply(
        &config(Some("172.16.0.0/24")),
        &zone.store,
        &host(),
        false,
        end,
    )
    .await
    .unwrap_err()
    .to_string();
    assert!(error.contains("Dataplane default/a-1"), "{error}");
    zone.shutdown().await;
}
