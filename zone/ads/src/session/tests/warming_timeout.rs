//! Tests that waiting for a cluster is bounded and does not delay unrelated resources.

use super::*;

fn two_routes(
    revision: u64,
    first: &str,
    second: &str,
    clusters: &[TypedResource],
) -> Arc<DesiredConfig> {
    let fixed = [
        listener("l", "", &["r", "s"]),
        route("r", "", &[first]),
        route("s", "", &[second]),
    ];
    config(revision, &[fixed.to_vec(), clusters.to_vec()].concat())
}

/// Returns an Envoy with two routes to `blue`.
fn started() -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&two_routes(
        1,
        "blue",
        "blue",
        &[cluster("blue", ""), endpoints("blue")],
    ));
    for (type_url, names) in [(C, &[][..]), (E, &["blue"]), (L, &[]), (R, &["r", "s"])] {
        envoy.subscribe(type_url, names);
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy
}

#[test]
fn warming_wait_times_out_and_status_names_cluster() {
    let mut envoy = started();
    envoy.desired(&two_routes(
        2,
        "slow",
        "blue",
        &[
            cluster("blue", ""),
            endpoints("blue"),
            slow_cluster("slow", ""),
        ],
    ));
    let clusters = envoy.expect_one("C+slow");
    let [timer] = envoy.warming_timers[..] else {
        panic!("expected one timer")
    };
    envoy.event(SessionEvent::Expired(Timer::Warming(timer)));
    let routes = envoy.expect_one("R+r");
    assert_eq!(envoy.progress().warming_cluster.as_deref(), Some("slow"));
    assert_eq!(envoy.progress().sent, Revision(2));
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.ack(&clusters);
    assert_eq!(envoy.progress().warming_cluster, None);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn slow_cluster_does_not_delay_others_in_same_response() {
    let mut envoy = started();
    let clusters = [
        cluster("blue", ""),
        endpoints("blue"),
        slow_cluster("slow", ""),
        cluster("green", ""),
        endpoints("green"),
    ];
    envoy.desired(&two_routes(2, "slow", "green", &clusters));
    envoy.expect_one("C+green+slow");
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.expect_one("E+green");
    envoy.ack(&endpoints);
    assert_eq!(
        envoy.summaries(),
        ["R+s"],
        "Envoy has not ACKed the clusters yet"
    );
    assert_eq!(envoy.progress().warming_cluster.as_deref(), Some("slow"));
}

#[test]
fn unrelated_route_does_not_wait_for_slow_cluster() {
    let mut envoy = started();
    let clusters = [
        cluster("blue", ""),
        endpoints("blue"),
        slow_cluster("slow", ""),
    ];
    envoy.desired(&two_routes(2, "slow", "blue", &clusters));
    envoy.expect_one("C+slow");
    let fixed = [
        listener("l", "", &["r", "s"]),
        route("r", "", &["slow"]),
        route("s", "header", &["blue"]),
    ];
    envoy.desired(&config(3, &[fixed.to_vec(), clusters.to_vec()].concat()));
    assert_eq!(envoy.summaries(), ["R+s"]);
}

#[test]
fn clusters_are_sent_while_earlier_ones_are_unacked() {
    let mut envoy = started();
    envoy.desired(&two_routes(
        2,
        "slow",
        "blue",
        &[
            cluster("blue", ""),
            endpoints("blue"),
            slow_cluster("slow", ""),
        ],
    ));
    envoy.expect_one("C+slow");
    let clusters = [
        cluster("blue", ""),
        endpoints("blue"),
        slow_cluster("slow", ""),
        cluster("green", ""),
        endpoints("green"),
    ];
    envoy.desired(&two_routes(3, "slow", "green", &clusters));
    envoy.expect_one("C+green");
}

#[test]
fn timer_of_removed_cluster_has_no_effect() {
    let mut envoy = started();
    envoy.desired(&two_routes(
        2,
        "slow",
        "blue",
        &[
            cluster("blue", ""),
            endpoints("blue"),
            slow_cluster("slow", ""),
        ],
    ));
    let clusters = envoy.expect_one("C+slow");
    envoy.desired(&two_routes(
        3,
        "blue",
        "blue",
        &[cluster("blue", ""), endpoints("blue")],
    ));
    let removal = envoy.expect_one("C-slow");
    let timer = envoy.warming_timers[0];
    envoy.event(SessionEvent::Expired(Timer::Warming(timer)));
    envoy.expect_none();
    assert_eq!(envoy.progress().warming_cluster, None);
    envoy.ack(&clusters);
    envoy.ack(&removal);
    assert_eq!(envoy.progress().acknowledged, Revision(3));
}

#[test]
fn each_wait_has_separate_timer() {
    let mut envoy = started();
    let blue = [cluster("blue", ""), endpoints("blue")];
    envoy.desired(&two_routes(
        2,
        "one",
        "blue",
        &[blue.to_vec(), vec![slow_cluster("one", "")]].concat(),
    ));
    envoy.expect_one("C+one");
    envoy.desired(&two_routes(
        3,
        "one",
        "two",
        &[
            blue.to_vec(),
            vec![slow_cluster("one", ""), slow_cluster("two", "")],
        ]
        .concat(),
    ));
    envoy.expect_one("C+two");
    let [first, second] = envoy.warming_timers[..] else {
        panic!("expected two timers")
    };
    envoy.event(SessionEvent::Expired(Timer::Warming(first)));
    envoy.expect_one("R+r");
    envoy.event(SessionEvent::Expired(Timer::Warming(second)));
    envoy.expect_one("R+s");
}
