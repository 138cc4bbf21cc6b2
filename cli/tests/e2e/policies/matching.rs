//! Choice of the policy that governs. Each one injects a status of its own, so that answers say which it was.

use torii_local::{gateway, wait_until};

use super::stage::{SERVICE, Stage, route};
use crate::DEADLINE;

/// A FaultInjection that answers `status`; sources and destinations are flow mappings of tags.
fn fault(name: &str, source: &str, destination: &str, status: u16) -> String {
    format!(
        "type: FaultInjection\nmesh: default\nname: {name}\nsources:\n- match: {{{source}}}\ndestinations:\n- match: {{{destination}, \
         kuma.io/protocol: http}}\nconf:\n  abort: {{percentage: 100, httpStatus: {status}}}\n"
    )
}

fn from_edge(name: &str, service: &str, status: u16) -> String {
    let destination = format!("kuma.io/service: '{service}'");
    fault(name, "kuma.io/service: edge-gateway", &destination, status)
}

/// Path, port, and the status that every zone answers.
async fn answered(stage: &Stage, why: &str, rows: &[(&str, u16, u16)]) {
    for (path, port, status) in rows {
        for zone in 0..stage.site.zones().len() {
            let answer = stage.status(zone, *port, path).await.unwrap();
            assert_eq!(answer, *status, "{why}: {path} at {port} in zone {zone}");
        }
    }
}

/// Gives the gateway a second listener, and both of them routes to services.
pub(super) async fn prepare(stage: &Stage) {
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
    stage
        .apply(&format!(
            "{}{second}---\n{}",
            gateway(),
            routes.join("---\n")
        ))
        .await;
}

/// A Timeout is about the connections to the service, of which the gateway has some for each listener.
pub(super) async fn a_service_behind_two_listeners_is_governed_for_each(stage: &Stage) {
    let timeout = format!(
        "type: Timeout\nmesh: default\nname: second\nsources:\n- match: {{kuma.io/service: edge-gateway, port: http-8081}}\ndestinations:\n\
         - match: {{kuma.io/service: {SERVICE}}}\nconf:\n  http: {{requestTimeout: 30s, maxStreamDuration: 200ms}}\n"
    );
    stage.apply(&timeout).await;
    let second = async {
        let answer = stage.ask_at(0, 8081, "/hold/second").await.unwrap();
        assert_eq!(answer.body, "upstream max stream duration reached");
        wait_until("the first listener's request is held", DEADLINE, || async {
            match stage.app.hits("GET /hold/first") {
                1 => Ok(()),
                hits => Err(hits.to_string()),
            }
        })
        .await
        .unwrap();
        stage.app.release();
    };
    let (first, ()) = tokio::join!(stage.ask("/hold/first"), second);
    assert_eq!(first.status.as_u16(), 200);
    stage.delete("timeout", "second").await;
}

pub(super) async fn the_policy_that_fits_best_governs(stage: &Stage) {
    let edge = "kuma.io/service: edge-gateway, port: http-808";
    let a = "kuma.io/service: a";
    stage
        .apply(
            &[
                fault("listener-0", &format!("{edge}0"), a, 401),
                fault("listener-1", &format!("{edge}1"), a, 402),
            ]
            .join("---\n"),
        )
        .await;
    answered(
        stage,
        "tags of the listener",
        &[("/a", 8080, 401), ("/a", 8081, 402)],
    )
    .await;

    let v1 = "kuma.io/service: a, version: v1";
    stage
        .apply(&fault("v1", &format!("{edge}0"), v1, 403))
        .await;
    let rows = [("/v1", 8080, 403), ("/a", 8080, 401), ("/v1", 8081, 402)];
    answered(stage, "tags of the backend", &rows).await;
    let of_east = "kuma.io/service: edge-gateway, kuma.io/zone: east";
    let destination = "kuma.io/service: d";
    stage.apply(&fault("east", of_east, destination, 410)).await;
    assert_eq!(stage.status(0, 8080, "/d").await.unwrap(), 410);
    assert_eq!(
        stage.status(1, 8080, "/d").await.unwrap(),
        503,
        "not in west"
    );
    for name in ["v1", "listener-0", "listener-1", "east"] {
        stage.delete("faultinjection", name).await;
    }

    stage.apply(&from_edge("to-a", "a", 404)).await;
    stage.apply(&from_edge("a-to-b", "b", 405)).await;
    let rows = [("/a", 8080, 404), ("/b", 8080, 405), ("/both", 8080, 404)];
    answered(stage, "of several backends' the oldest", &rows).await;

    stage.apply(&from_edge("to-all", "*", 406)).await;
    let rows = [
        ("/a", 8080, 404),
        ("/both", 8080, 404),
        ("/one-named", 8080, 406),
        ("/d", 8080, 406),
    ];
    answered(stage, "of several backends' one for all", &rows).await;

    // The first by name is the older one of them.
    stage.apply(&from_edge("d-1", "d", 407)).await;
    stage.apply(&from_edge("d-2", "d", 408)).await;
    answered(stage, "of two alike the newest", &[("/d", 8080, 408)]).await;
    stage.apply(&from_edge("d-1", "d", 409)).await;
    answered(
        stage,
        "written again is not created again",
        &[("/d", 8080, 408)],
    )
    .await;
    stage.delete("faultinjection", "d-1").await;
    stage.apply(&from_edge("d-1", "d", 409)).await;
    answered(stage, "created again", &[("/d", 8080, 409)]).await;
}
