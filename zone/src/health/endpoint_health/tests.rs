use jiff::Timestamp;

use torii_mesh::Index;
use torii_proto::envoy::config::core::v3::address::Address as Place;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, SocketAddress};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_render::{BackendTrace, EndpointTrace, OutboundExplanation, OutboundOutcome};
use torii_resource::Resource;
use torii_resource::format::universal;

use super::{EndpointHealthTracker, fill_in_client, unreached};
use crate::testing::id;

/// Two of `shop`, the second beside a proxy, and one of `cart`.
const SITE: &str = "
type: Dataplane
mesh: default
name: shop-1
networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: shop}}]}
---
type: Dataplane
mesh: default
name: shop-2
networking: {address: 10.0.0.2, inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: shop}}]}
---
type: Dataplane
mesh: default
name: cart-1
networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: cart}}]}
";

fn site() -> Index {
    index(SITE)
}

fn index(site: &str) -> Index {
    let mut index = Index::new("east");
    for document in universal::parse(site, "site").unwrap() {
        let parsed = document.resource;
        let resource = Resource {
            labels: parsed.labels,
            spec: parsed.spec,
            ..Resource::new::<torii_resource::kinds::Dataplane>(
                "default",
                &parsed.key.name,
                &torii_proto::kuma::mesh::v1alpha1::Dataplane::default(),
            )
        };
        index.apply([(parsed.key, Some(resource.into()))]);
    }
    index
}

/// A report of one cluster: of each address how many requests were sent to it, and how many failed.
fn cluster(name: &str, endpoints: &[(&str, u32, u64, u64)]) -> ClusterStats {
    let endpoints = endpoints.iter().map(|(address, port, sent, failed)| {
        let place = SocketAddress {
            address: (*address).to_owned(),
            port_specifier: Some(PortSpecifier::PortValue(*port)),
            ..SocketAddress::default()
        };
        UpstreamEndpointStats {
            address: Some(Address {
                address: Some(Place::SocketAddress(place)),
            }),
            total_issued_requests: *sent,
            total_error_requests: *failed,
            ..UpstreamEndpointStats::default()
        }
    });
    ClusterStats {
        cluster_name: name.to_owned(),
        upstream_locality_stats: vec![UpstreamLocalityStats {
            upstream_endpoint_stats: endpoints.collect(),
            ..UpstreamLocalityStats::default()
        }],
        ..ClusterStats::default()
    }
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn problems(backends: &EndpointHealthTracker, index: &Index) -> Vec<Problem> {
    let (unreached, gone) = unreached(backends.dead(), index);
    for one in &gone {
        backends.forget(one);
    }
    unreached.iter().map(|one| one.problem()).collect()
}

const SHOP: &str = "shop-0123456789abcdef";

#[test]
fn a_dead_endpoint_is_one_problem_of_its_service_until_it_takes_a_connection() {
    let (backends, index) = (EndpointHealthTracker::default(), site());
    let (one, two) = (backends.open(&id("gw-1")), backends.open(&id("gw-2")));
    let half = [cluster(
        SHOP,
        &[("10.0.0.1", 80, 0, 5), ("10.0.0.2", 80, 5, 0)],
    )];
    assert!(one.report(&half, at(1)));
    assert!(!one.report(&half, at(2)), "nothing is new");
    assert!(two.report(&half, at(3)));
    let told = problems(&backends, &index);
    assert_eq!(told.len(), 1, "{told:?}");
    let problem = &told[0];
    assert_eq!(
        (
            &*problem.kind,
            &*problem.name,
            &*problem.proxy,
            problem.others,
            problem.severity()
        ),
        ("Dataplane", "shop-1", "default/gw-1", 1, Severity::Degraded)
    );
    assert_eq!(
        problem.reason,
        "10.0.0.1:80 of service shop takes no connections since 1970-01-01 00:00:01Z (1 of 2 endpoints): \
         start it again, or delete its Dataplane if it is gone for good"
    );

    let healed = [cluster(SHOP, &[("10.0.0.1", 80, 1, 0)])];
    assert!(one.report(&healed, at(4)));
    assert!(two.report(&healed, at(4)));
    assert_eq!(problems(&backends, &index), []);
}

#[test]
fn an_endpoint_is_one_in_all_clusters() {
    let (backends, index) = (EndpointHealthTracker::default(), site());
    let gateway = backends.open(&id("gw-1"));
    let other = "shop-fedcba9876543210";
    gateway.report(
        &[
            cluster(SHOP, &[("10.0.0.1", 80, 0, 5)]),
            cluster(other, &[]),
        ],
        at(1),
    );
    assert_eq!(problems(&backends, &index).len(), 1);
    let healed = [
        cluster(SHOP, &[]),
        cluster(other, &[("10.0.0.1", 80, 1, 0)]),
    ];
    assert!(gateway.report(&healed, at(2)));
    assert_eq!(problems(&backends, &index), []);
}

#[test]
fn a_service_without_any_living_endpoint_is_an_outage() {
    let (backends, index) = (EndpointHealthTracker::default(), site());
    let gateway = backends.open(&id("gw-1"));
    let all = [
        cluster(SHOP, &[("10.0.0.1", 80, 0, 5), ("10.0.0.2", 80, 5, 0)]),
        cluster("cart", &[("10.0.0.3", 80, 0, 5)]),
    ];
    gateway.report(&all, at(1));
    let severities = || {
        let told = problems(&backends, &index);
        told.iter().map(Problem::severity).collect::<Vec<_>>()
    };
    assert_eq!(severities(), [Severity::Outage, Severity::Degraded]);
    // The other one of `shop` has a proxy, which takes connections for an application that does not.
    let beside = backends.open(&id("shop-2"));
    beside.report(
        &[cluster("localhost:8080", &[("10.0.0.2", 8080, 0, 5)])],
        at(2),
    );
    assert_eq!(severities(), [Severity::Outage, Severity::Outage]);
}

#[test]
fn an_application_that_is_out_of_use_is_nobodys_outage() {
    let index = index(&SITE.replacen("{port: 80,", "{port: 80, state: NotReady,", 1));
    let backends = EndpointHealthTracker::default();
    let beside = backends.open(&id("shop-1"));
    beside.report(&[cluster("localhost:80", &[("10.0.0.1", 80, 0, 5)])], at(1));
    assert_eq!(problems(&backends, &index), []);
}

#[test]
fn what_is_gone_is_forgotten() {
    let (backends, mut index) = (EndpointHealthTracker::default(), site());
    let gateway = backends.open(&id("gw-1"));
    let dead = [cluster("cart", &[("10.0.0.3", 80, 0, 5)])];
    gateway.report(&dead, at(1));
    assert_eq!(problems(&backends, &index).len(), 1);

    // Its Dataplane.
    let key = torii_resource::ResourceKey::new("Dataplane", "default", "cart-1");
    index.apply([(key, None)]);
    assert_eq!(problems(&backends, &index), []);
    assert!(backends.of_service(&id("gw-1"), "cart").is_empty());

    // Its cluster.
    gateway.report(&dead, at(2));
    assert!(gateway.report(&[cluster("other", &[])], at(3)));
    assert!(backends.dead().is_empty());

    // Who told of it; an older stream of the same proxy does not count.
    let newer = backends.open(&id("gw-1"));
    assert!(!gateway.report(&dead, at(4)) && !gateway.close());
    assert!(newer.report(&dead, at(4)));
    drop(newer);
    assert!(backends.dead().is_empty() && !backends.hears(&id("gw-1")));
}

#[test]
fn a_destination_is_explained_with_its_own_endpoints_alone() {
    let backends = EndpointHealthTracker::default();
    let observer = backends.open(&id("web"));
    let asked = [("10.0.0.1", 80, 1, 0), ("10.0.0.2", 80, 1, 0)];
    observer.report(&[cluster(SHOP, &asked)], at(0));
    let listed = |address: &str| {
        let backend = BackendTrace {
            cluster: SHOP.to_owned(),
            addresses: vec![EndpointTrace {
                address: address.to_owned(),
                ..EndpointTrace::default()
            }],
            ..BackendTrace::default()
        };
        let mut explanation = OutboundExplanation {
            outcome: OutboundOutcome::Sent {
                backends: vec![backend],
            },
            ..OutboundExplanation::default()
        };
        fill_in_client(&mut explanation, &backends, &id("web"));
        let OutboundOutcome::Sent { mut backends } = explanation.outcome else {
            panic!("not sent")
        };
        let addresses = backends.remove(0).addresses.into_iter();
        addresses.map(|one| one.address).collect::<Vec<_>>()
    };
    assert_eq!(listed("10.0.0.2:80"), ["10.0.0.2:80"]);
    // Only Envoy knows the addresses of a name.
    assert_eq!(listed("shop.example.com:80").len(), 3);
}
