//! Churn, failover and restarts with many routes.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::{scope, sleep};
use std::time::Duration;

use rustix::process::Signal;

use super::fixture::{PROXY, request, route, route_field, service};
use crate::fixture::{Fixture, KUBE};

const SERVED: &str = "torii.io/Served";
const VERSIONS: &str =
    "get gatewayclasses,gateways,httproutes -o jsonpath={.items[*].metadata.resourceVersion}";

/// Runs `action` while calling `repeat` every 50 ms, and returns all results of `repeat`.
fn during<T: Send>(action: impl FnOnce(), mut repeat: impl FnMut() -> T + Send) -> Vec<T> {
    let (running, stopped) = channel::<()>();
    scope(|scope| {
        let results = scope.spawn(move || {
            let mut results = vec![repeat()];
            while stopped.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout)
            {
                results.push(repeat());
            }
            results
        });
        // Also dropped if `action` panics.
        let running = running;
        action();
        drop(running);
        results.join().unwrap()
    })
}

fn create_routes(fixture: &Fixture, numbers: std::ops::Range<usize>) {
    let ids = numbers.map(|number| format!("default/r{number}"));
    let manifests: String = ids
        .map(|id| service(&id, 1) + &route(&id, "edge"))
        .collect();
    fixture
        .kubectl("create --validate=false -f -", &manifests)
        .unwrap();
}

fn wait_until_served(fixture: &Fixture, routes: usize) {
    let attached = "get gateway edge -o jsonpath={.status.listeners[0].attachedRoutes}";
    fixture.wait_for_output(attached, &routes.to_string());
    let fields = "{.items[*].status.parents[*].conditions[?(@.type=='torii.io/Served')].status}";
    let get = || fixture.kubectl(&format!("get httproutes -o jsonpath={fields}"), "");
    let count = || get().map(|statuses| statuses.matches("True").count());
    // Each step has its own timeout, because thousands of statuses take minutes.
    let mut served = 0;
    while served < routes {
        served = fixture.wait_for(count, |count| *count > served);
    }
}

/// Returns once the controller has listed everything and written the status of a new route.
fn wait_until_caught_up(fixture: &Fixture) {
    // The listener does not allow this namespace, so the Gateway's status stays the same.
    fixture.apply(&route("torii-system/marker", "edge"));
    let accepted = route_field("marker -n torii-system", "Accepted", "status");
    fixture.wait_for_output(&accepted, "False");
    fixture.run("delete httproute marker -n torii-system");
}

/// Creates routes while endpoints change and the leader is killed.
fn create_under_churn(subnet: u8, routes: usize) -> Fixture {
    let mut fixture = Fixture::with_gateway_api(subnet);
    fixture.start_gateway_proxy();
    let mut host = 1;
    for (half, numbers) in [0..routes / 2, routes / 2..routes].into_iter().enumerate() {
        if half == 0 {
            create_routes(&fixture, 0..1);
        } else {
            fixture.kill("kube-10");
            fixture.start_torii_kube(KUBE, "");
        }
        let change_endpoints = || {
            let changes = (0..10).map(|_| {
                host = host % 200 + 1;
                service("default/r0", host)
            });
            fixture.apply(&changes.collect::<String>());
        };
        during(
            || create_routes(&fixture, numbers.start.max(1)..numbers.end),
            change_endpoints,
        );
    }
    wait_until_served(&fixture, routes);
    let endpoint = format!("\"192.0.2.{host}\"");
    let stored = || fixture.zone("get backendservice r0.default -o json", "");
    fixture.wait_for(stored, |service| service.contains(&endpoint));
    fixture
}

/// Restarts `torii-kube` and the zone, also while the API server does not respond. No request may
/// fail, and no resource in the zone may change.
fn restart_under_traffic(fixture: &mut Fixture, routes: usize) {
    let resources = |fixture: &Fixture| {
        ["gateways", "httproutes", "backendservices"]
            .map(|kind| fixture.zone(&format!("get {kind} -o json"), "").unwrap())
    };
    wait_until_caught_up(fixture);
    fixture.wait_for(
        || Ok(resources(fixture)[1].contains("marker")),
        |found| !found,
    );
    let before = resources(fixture);
    let proxy = fixture.ip(PROXY);
    let mut numbers = (0..routes).rev().cycle();
    let restart = || {
        fixture.stop("kube-10");
        fixture.kill("zone");
        fixture.start_torii_kube(KUBE, "");
        fixture.signal("apiserver", Signal::STOP);
        fixture.start_zone();
        assert!(resources(fixture) == before, "the zone lost resources");
        fixture.signal("apiserver", Signal::CONT);
        wait_until_caught_up(fixture);
        wait_until_served(fixture, routes);
    };
    let send = || request(&proxy, &format!("r{}", numbers.next().unwrap()), "/plain");
    let mut responses = during(restart, send);
    responses.retain(|response| *response != Ok(302));
    assert_eq!(responses, []);
    fixture.wait_for(|| Ok(resources(fixture) == before), |is_same| *is_same);
}

/// Checks that a new leader finds nothing to write.
fn assert_quiet_after_restart(fixture: &mut Fixture) {
    // The Gateway's status is written last. Its listener is programmed once the proxy has it.
    let programmed = "get gateway edge -o jsonpath={.status.listeners[0].conditions[?(@.type=='Programmed')].status}";
    fixture.wait_for_output(programmed, "True");
    fixture.stop("kube-10");
    let versions = fixture.run(VERSIONS);
    fixture.start_controllers();
    wait_until_caught_up(fixture);
    assert_eq!(fixture.run(VERSIONS), versions);
    // An apply without effect changes no version.
    let applies = fixture.metric(KUBE, "api_requests_total", r#"verb="patch""#);
    assert_eq!(applies, Ok(0.0));
    assert_eq!(fixture.run(&route_field("r0", SERVED, "status")), "True");
}

#[test]
#[ignore = "run by `make test-gateway-api-scale`"]
fn routes_survive_churn_and_restarts() {
    let mut fixture = create_under_churn(43, 20);
    assert_quiet_after_restart(&mut fixture);
    restart_under_traffic(&mut fixture, 20);
}

#[test]
#[ignore = "run by `make test-gateway-api-scale`"]
fn nothing_is_written_at_rest_at_scale() {
    let mut fixture = create_under_churn(44, 1000);
    assert_quiet_after_restart(&mut fixture);
    let versions = fixture.run(VERSIONS);
    restart_under_traffic(&mut fixture, 1000);
    let writes = || fixture.metric(KUBE, "api_requests_total", "patch").unwrap();
    let before = writes();
    sleep(Duration::from_secs(300));
    assert_eq!((writes(), fixture.run(VERSIONS)), (before, versions));
}

#[test]
#[ignore = "run by `make test-gateway-api-scale`"]
fn restarts_lose_no_request_at_scale() {
    let mut fixture = Fixture::with_gateway_api(45);
    fixture.start_gateway_proxy();
    create_routes(&fixture, 0..5000);
    wait_until_served(&fixture, 5000);
    restart_under_traffic(&mut fixture, 5000);
}
