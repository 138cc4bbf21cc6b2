use jiff::Timestamp;

use torii_api_types::explain::{BackendTrace, EndpointTrace, OutboundExplanation, OutboundOutcome};
use torii_index::Index;
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, SocketAddress};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey};
use torii_status_proto::status::v1::{Problem, Severity};
use torii_status_proto::traffic::v1::{EndpointLoad, LoadReport};

use super::{EndpointHealthTracker, add_outbound_health, degraded_services};
use crate::testing::id;

/// Two instances of `shop`, the second with a sidecar, and one of `cart`.
const DATAPLANES: &str = "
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

fn default_index() -> Index {
    index(DATAPLANES)
}

fn index(yaml: &str) -> Index {
    let mut index = Index::new("east");
    for document in universal::parse(yaml, "site").unwrap() {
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

/// Builds a cluster report from `(address, port, sent, failed)` tuples.
fn cluster(name: &str, endpoints: &[(&str, u32, u64, u64)]) -> ClusterStats {
    let endpoints = endpoints.iter().map(|(address, port, sent, failed)| {
        let socket = SocketAddress {
            address: (*address).to_owned(),
            port_specifier: Some(PortSpecifier::PortValue(*port)),
            ..SocketAddress::default()
        };
        UpstreamEndpointStats {
            address: Some(Address {
                address: Some(AddressKind::SocketAddress(socket)),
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

fn problems(tracker: &EndpointHealthTracker, index: &Index) -> Vec<Problem> {
    let (degraded, stale) = degraded_services(tracker.unhealthy(), index);
    for entry in &stale {
        tracker.remove(entry);
    }
    degraded.iter().map(|entry| entry.problem()).collect()
}

const SHOP: &str = "shop-0123456789abcdef";

#[test]
fn unhealthy_endpoint_is_one_problem_until_it_recovers() {
    let tracker = EndpointHealthTracker::default();
    let index = default_index();
    let first = tracker.open(&id("gw-1"));
    let second = tracker.open(&id("gw-2"));
    let half = [cluster(
        SHOP,
        &[("10.0.0.1", 80, 0, 5), ("10.0.0.2", 80, 5, 0)],
    )];
    assert!(first.report(&LoadReport::from_envoy(&half), at(1)));
    assert!(
        !first.report(&LoadReport::from_envoy(&half), at(2)),
        "nothing changed"
    );
    assert!(second.report(&LoadReport::from_envoy(&half), at(3)));
    let reported = problems(&tracker, &index);
    assert_eq!(reported.len(), 1, "{reported:?}");
    let problem = &reported[0];
    let resource = problem.resource.as_ref().unwrap();
    assert_eq!(
        (
            &*resource.kind,
            &*resource.name,
            &*problem.proxy,
            problem.other_proxies,
            problem.severity()
        ),
        ("Dataplane", "shop-1", "default/gw-1", 1, Severity::Warning)
    );
    assert_eq!(
        problem.reason,
        "10.0.0.1:80 of service shop is unreachable since 1970-01-01 00:00:01Z (1 of 2 endpoints): check that the application is running and listens on that address, set serviceAddress if it listens on another one, or delete its Dataplane if it was removed permanently"
    );

    let recovered = [cluster(SHOP, &[("10.0.0.1", 80, 1, 0)])];
    assert!(first.report(&LoadReport::from_envoy(&recovered), at(4)));
    assert!(second.report(&LoadReport::from_envoy(&recovered), at(4)));
    assert_eq!(problems(&tracker, &index), []);
}

#[test]
fn failed_connections_are_no_outage_once_a_backend_policy_has_changed() {
    for kind in ["BackendTLSPolicy", "BackendTrafficPolicy"] {
        let tracker = EndpointHealthTracker::default();
        let index = default_index();
        let stream = tracker.open(&id("gw-1"));
        let dead = [cluster(
            SHOP,
            &[("10.0.0.1", 80, 0, 5), ("10.0.0.2", 80, 0, 5)],
        )];
        stream.report(&LoadReport::from_envoy(&dead), at(1));
        let severity = || problems(&tracker, &index)[0].severity();
        assert_eq!(severity(), Severity::Error);
        tracker.record_changes([ResourceKey::new(kind, "", "shop.ns")].iter(), at(2));
        assert_eq!(severity(), Severity::Warning, "{kind}");
    }
}

/// Adds that the first endpoint of [`SHOP`] fails its health check.
fn with_failed_check(mut report: LoadReport) -> LoadReport {
    let load = EndpointLoad {
        failed_health_check: true,
        ..EndpointLoad::default()
    };
    report.add(SHOP, "10.0.0.1:80".parse().unwrap(), load);
    report
}

#[test]
fn failing_check_outlasts_change_that_follows_failed_connections() {
    let tracker = EndpointHealthTracker::default();
    let stream = tracker.open(&id("gw-1"));
    let dead = [cluster(SHOP, &[("10.0.0.1", 80, 0, 5)])];
    stream.report(&with_failed_check(LoadReport::from_envoy(&dead)), at(1));
    let policy = ResourceKey::new("BackendTLSPolicy", "", "shop.ns");
    tracker.record_changes([policy].iter(), at(2));
    let found = &tracker.unhealthy()[0];
    assert!(
        !found.reason.is_outdated && found.clusters.is_empty(),
        "{found:?}"
    );
}

#[test]
fn failing_check_concerns_only_its_cluster() {
    let tracker = EndpointHealthTracker::default();
    let stream = tracker.open(&id("gw-1"));
    let other = "shop-fedcba9876543210";
    let endpoint = torii_ir::Endpoint {
        host: "10.0.0.1".to_owned(),
        port: 80,
        weight: 1,
        tags: torii_core::CompactMap::default(),
        source: torii_ir::ResourceRef::of::<torii_resource::kinds::Dataplane>("default", "shop-1")
            .field("networking"),
    };
    for (sent, failed, expected) in [(5, 0, [true, false]), (0, 5, [true, true])] {
        let load = [cluster(other, &[("10.0.0.1", 80, sent, failed)])];
        stream.report(&with_failed_check(LoadReport::from_envoy(&load)), at(1));
        let (degraded, _) = degraded_services(tracker.unhealthy(), &default_index());
        let fails = |name| degraded[0].fails(&id("gw-1"), Some(name), &endpoint);
        assert_eq!([SHOP, other].map(fails), expected);
    }
}

#[test]
fn endpoint_health_is_shared_across_clusters() {
    let tracker = EndpointHealthTracker::default();
    let index = default_index();
    let gateway = tracker.open(&id("gw-1"));
    let other = "shop-fedcba9876543210";
    gateway.report(
        &LoadReport::from_envoy(&[
            cluster(SHOP, &[("10.0.0.1", 80, 0, 5)]),
            cluster(other, &[]),
        ]),
        at(1),
    );
    assert_eq!(problems(&tracker, &index).len(), 1);
    let recovered = [
        cluster(SHOP, &[]),
        cluster(other, &[("10.0.0.1", 80, 1, 0)]),
    ];
    assert!(gateway.report(&LoadReport::from_envoy(&recovered), at(2)));
    assert_eq!(problems(&tracker, &index), []);
}

#[test]
fn service_without_healthy_endpoints_is_outage() {
    let tracker = EndpointHealthTracker::default();
    let index = default_index();
    let gateway = tracker.open(&id("gw-1"));
    let all = [
        cluster(SHOP, &[("10.0.0.1", 80, 0, 5), ("10.0.0.2", 80, 5, 0)]),
        cluster("cart", &[("10.0.0.3", 80, 0, 5)]),
    ];
    gateway.report(&LoadReport::from_envoy(&all), at(1));
    let severities = || {
        let reported = problems(&tracker, &index);
        reported.iter().map(Problem::severity).collect::<Vec<_>>()
    };
    assert_eq!(severities(), [Severity::Error, Severity::Warning]);
    // The sidecar of the other `shop` instance accepts connections, but its application does not.
    let sidecar = tracker.open(&id("shop-2"));
    sidecar.report(
        &LoadReport::from_envoy(&[cluster("localhost:8080", &[("10.0.0.2", 8080, 0, 5)])]),
        at(2),
    );
    assert_eq!(severities(), [Severity::Error, Severity::Error]);
}

#[test]
fn not_ready_inbound_is_not_reported() {
    let index = index(&DATAPLANES.replacen("{port: 80,", "{port: 80, state: NotReady,", 1));
    let tracker = EndpointHealthTracker::default();
    let sidecar = tracker.open(&id("shop-1"));
    sidecar.report(
        &LoadReport::from_envoy(&[cluster("localhost:80", &[("10.0.0.1", 80, 0, 5)])]),
        at(1),
    );
    assert_eq!(problems(&tracker, &index), []);
}

#[test]
fn stale_endpoints_are_dropped() {
    let tracker = EndpointHealthTracker::default();
    let mut index = default_index();
    let gateway = tracker.open(&id("gw-1"));
    let failing = [cluster("cart", &[("10.0.0.3", 80, 0, 5)])];
    gateway.report(&LoadReport::from_envoy(&failing), at(1));
    assert_eq!(problems(&tracker, &index).len(), 1);

    // The Dataplane is deleted.
    let key = ResourceKey::new("Dataplane", "default", "cart-1");
    index.apply([(key, None)]);
    assert_eq!(problems(&tracker, &index), []);
    assert!(tracker.for_service(&id("gw-1"), "cart").is_empty());

    // The cluster is removed.
    gateway.report(&LoadReport::from_envoy(&failing), at(2));
    assert!(gateway.report(&LoadReport::from_envoy(&[cluster("other", &[])]), at(3)));
    assert!(tracker.unhealthy().is_empty());

    // The reporting stream closes. An older stream of the same proxy is ignored.
    let newer = tracker.open(&id("gw-1"));
    assert!(!gateway.report(&LoadReport::from_envoy(&failing), at(4)) && !gateway.close());
    assert!(newer.report(&LoadReport::from_envoy(&failing), at(4)));
    drop(newer);
    assert!(tracker.unhealthy().is_empty() && !tracker.is_reporting(&id("gw-1")));
}

#[test]
fn explain_lists_only_endpoints_of_destination() {
    let tracker = EndpointHealthTracker::default();
    let observer = tracker.open(&id("web"));
    let requests = [("10.0.0.1", 80, 1, 0), ("10.0.0.2", 80, 1, 0)];
    observer.report(&LoadReport::from_envoy(&[cluster(SHOP, &requests)]), at(0));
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
        add_outbound_health(&mut explanation, &tracker, &id("web"));
        let OutboundOutcome::Sent { mut backends } = explanation.outcome else {
            panic!("expected a Sent outcome")
        };
        backends
            .remove(0)
            .addresses
            .into_iter()
            .map(|endpoint| endpoint.address)
            .collect::<Vec<_>>()
    };
    assert_eq!(listed("10.0.0.2:80"), ["10.0.0.2:80"]);
    // Only Envoy knows what a hostname resolves to.
    assert_eq!(listed("shop.example.com:80").len(), 3);
}

#[test]
fn failure_clears_when_hostname_moves_to_working_address() {
    let external = crate::testing::resource(
        "type: ExternalService\nmesh: default\nname: pay\ntags: {kuma.io/service: pay}\nnetworking: {address: 'pay.example.com:80'}",
    );
    let tracker = EndpointHealthTracker::default();
    let mut index = default_index();
    index.apply([(external.key.clone(), Some(external.into()))]);
    let gateway = tracker.open(&id("gw-1"));
    gateway.report(
        &LoadReport::from_envoy(&[cluster("pay", &[("10.1.0.1", 80, 0, 5)])]),
        at(1),
    );
    assert_eq!(problems(&tracker, &index).len(), 1);
    assert!(gateway.report(
        &LoadReport::from_envoy(&[cluster("pay", &[("10.1.0.2", 80, 5, 0)])]),
        at(2)
    ));
    assert_eq!(problems(&tracker, &index), []);
}
