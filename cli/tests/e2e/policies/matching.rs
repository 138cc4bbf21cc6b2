//! Policy matching. Each policy injects a distinct status code, so the response shows which one
//! applied.

use torii_local::kuma::gateway;
use torii_local::wait_until;

use super::fixture::{PolicyFixture, SERVICE, route};
use crate::DEADLINE;

/// Returns a FaultInjection that aborts with `status`. `source` and `destination` are
/// comma-separated lists of `tag: value` pairs.
fn fault_injection(name: &str, source: &str, destination: &str, status: u16) -> String {
    format!(
        "type: FaultInjection\nmesh: default\nname: {name}\nsources:\n- match: {{{source}}}\ndestinations:\n- match: {{{destination}, \
         kuma.io/protocol: http}}\nconf:\n  abort: {{percentage: 100, httpStatus: {status}}}\n"
    )
}

fn fault_injection_from_edge(name: &str, service: &str, status: u16) -> String {
    let destination = format!("kuma.io/service: '{service}'");
    fault_injection(name, "kuma.io/service: edge-gateway", &destination, status)
}

/// Asserts for each `(path, port, status)` that the gateway in every zone returns the status.
async fn assert_statuses(fixture: &PolicyFixture, case: &str, rows: &[(&str, u16, u16)]) {
    for (path, port, status) in rows {
        for zone in 0..fixture.deployment.zones().len() {
            let actual = fixture.status_code(zone, *port, path).await.unwrap();
            assert_eq!(
                actual, *status,
                "{case}: {path} on port {port} in zone {zone}"
            );
        }
    }
}

/// Adds a second listener to the gateway, and routes to several services on both listeners.
pub(super) async fn prepare(fixture: &PolicyFixture) {
    let second = "    - port: 8081\n      protocol: HTTP\n      hostname: foo.example.com\n      tags:\n        port: http-8081\n";
    let routes = [
        route("hold", "/hold", &[&format!("kuma.io/service: {SERVICE}")]),
        route("a", "/a", &["kuma.io/service: a"]),
        route("v1", "/v1", &["kuma.io/service: a, version: v1"]),
        route("b", "/b", &["kuma.io/service: b"]),
        route(
            "a-b",
            "/both",
            &["kuma.io/service: b", "kuma.io/service: a"],
        ),
        route(
            "a-c",
            "/one-named",
            &["kuma.io/service: a", "kuma.io/service: c"],
        ),
        route("d", "/d", &["kuma.io/service: d"]),
    ];
    fixture
        .apply(&format!(
            "{}{second}---\n{}",
            gateway(),
            routes.join("---\n")
        ))
        .await;
}

/// A Timeout applies to upstream connections, which the gateway keeps separately for each listener.
pub(super) async fn policy_is_selected_per_listener(fixture: &PolicyFixture) {
    let timeout = format!(
        "type: Timeout\nmesh: default\nname: second\nsources:\n- match: {{kuma.io/service: edge-gateway, port: http-8081}}\ndestinations:\n\
         - match: {{kuma.io/service: {SERVICE}}}\nconf:\n  http: {{requestTimeout: 30s, maxStreamDuration: 200ms}}\n"
    );
    fixture.apply(&timeout).await;
    let second = async {
        let response = fixture.get_at(0, 8081, "/hold/second").await.unwrap();
        assert_eq!(response.body, "upstream max stream duration reached");
        wait_until(
            "the request through the first listener is pending",
            DEADLINE,
            || async {
                match fixture.app.hits("GET /hold/first") {
                    1 => Ok(()),
                    hits => Err(hits.to_string()),
                }
            },
        )
        .await
        .unwrap();
        fixture.app.release();
    };
    let (first, ()) = tokio::join!(fixture.get("/hold/first"), second);
    assert_eq!(first.status.as_u16(), 200);
    fixture.delete("timeout", "second").await;
}

pub(super) async fn most_specific_policy_applies(fixture: &PolicyFixture) {
    let edge = "kuma.io/service: edge-gateway, port: http-808";
    let a = "kuma.io/service: a";
    fixture
        .apply(
            &[
                fault_injection("listener-0", &format!("{edge}0"), a, 401),
                fault_injection("listener-1", &format!("{edge}1"), a, 402),
            ]
            .join("---\n"),
        )
        .await;
    assert_statuses(
        fixture,
        "listener tags select the policy",
        &[("/a", 8080, 401), ("/a", 8081, 402)],
    )
    .await;

    let v1 = "kuma.io/service: a, version: v1";
    fixture
        .apply(&fault_injection("v1", &format!("{edge}0"), v1, 403))
        .await;
    let rows = [("/v1", 8080, 403), ("/a", 8080, 401), ("/v1", 8081, 402)];
    assert_statuses(fixture, "backend tags select the policy", &rows).await;
    let east_source = "kuma.io/service: edge-gateway, kuma.io/zone: east";
    let destination = "kuma.io/service: d";
    fixture
        .apply(&fault_injection("east", east_source, destination, 410))
        .await;
    assert_eq!(fixture.status_code(0, 8080, "/d").await.unwrap(), 410);
    assert_eq!(
        fixture.status_code(1, 8080, "/d").await.unwrap(),
        503,
        "the policy must not apply in zone west"
    );
    for name in ["v1", "listener-0", "listener-1", "east"] {
        fixture.delete("faultinjection", name).await;
    }

    fixture
        .apply(&fault_injection_from_edge("to-a", "a", 404))
        .await;
    fixture
        .apply(&fault_injection_from_edge("a-to-b", "b", 405))
        .await;
    let rows = [("/a", 8080, 404), ("/b", 8080, 405), ("/both", 8080, 404)];
    assert_statuses(
        fixture,
        "with several backends, the oldest policy wins",
        &rows,
    )
    .await;

    fixture
        .apply(&fault_injection_from_edge("to-all", "*", 406))
        .await;
    let rows = [
        ("/a", 8080, 404),
        ("/both", 8080, 404),
        ("/one-named", 8080, 406),
        ("/d", 8080, 406),
    ];
    assert_statuses(
        fixture,
        "with several backends, a wildcard policy wins if one backend has no other",
        &rows,
    )
    .await;

    // The policy that sorts first by name is also the older one.
    fixture
        .apply(&fault_injection_from_edge("d-1", "d", 407))
        .await;
    fixture
        .apply(&fault_injection_from_edge("d-2", "d", 408))
        .await;
    assert_statuses(
        fixture,
        "of two equally specific policies, the newest wins",
        &[("/d", 8080, 408)],
    )
    .await;
    fixture
        .apply(&fault_injection_from_edge("d-1", "d", 409))
        .await;
    assert_statuses(
        fixture,
        "an update does not change the creation time",
        &[("/d", 8080, 408)],
    )
    .await;
    fixture.delete("faultinjection", "d-1").await;
    fixture
        .apply(&fault_injection_from_edge("d-1", "d", 409))
        .await;
    assert_statuses(
        fixture,
        "a recreated policy is the newest",
        &[("/d", 8080, 409)],
    )
    .await;
}
