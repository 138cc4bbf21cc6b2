//! Tests of make-before-break ordering.

use super::*;
use crate::session::removal::MAX_UNUSED_CLUSTERS;

#[test]
fn header_change_sends_only_route_config() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "x-header", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    assert!(
        envoy.warming_timers.is_empty(),
        "no warming timer is needed"
    );
    envoy.ack(&routes);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn backend_change_is_make_before_break() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "", "green", &["green"]));
    let clusters = envoy.expect_one("C+green");
    assert_eq!(envoy.warming_timers.len(), 1);
    assert_eq!(envoy.progress().warming_cluster.as_deref(), Some("green"));
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.expect_one("E+green");
    envoy.ack(&endpoints);
    let routes = envoy.expect_one("R+r");
    assert_eq!(envoy.progress().warming_cluster, None);
    envoy.ack(&clusters);
    envoy.expect_none();
    envoy.ack(&routes);
    let removal = envoy.expect_one("C-blue");
    envoy.unsubscribe(E, &["blue"]);
    envoy.ack(&removal);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
    assert!(!envoy.progress().pending);
}

/// Returns an Envoy at revision 2 that routes to `blue`, and also has the `others`.
fn started_with(others: &[&str]) -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.keeps_unused_clusters = true;
    envoy.desired(&gateway(2, "", "blue", &[others, &["blue"]].concat()));
    let clusters = envoy.expect_one(&format!("C+{}", others.join("+")));
    envoy.ack(&clusters);
    envoy
}

#[test]
fn unused_cluster_stays_for_retries() {
    let mut envoy = started_with(&["green"]);
    let switch = |envoy: &mut ScriptedEnvoy, revision, backend| {
        envoy.desired(&gateway(revision, "", backend, &[backend]));
        let routes = envoy.expect_one("R+r");
        envoy.ack(&routes);
        envoy.expect_none();
        assert_eq!(envoy.progress().acknowledged, Revision(revision));
        assert!(!envoy.progress().pending);
    };
    switch(&mut envoy, 3, "green");
    let earlier_timers = std::mem::take(&mut envoy.other_timers);

    // A cluster that was used in between gets the whole wait again.
    switch(&mut envoy, 4, "blue");
    switch(&mut envoy, 5, "green");
    envoy.events(earlier_timers.into_iter().map(SessionEvent::Expired));
    envoy.expect_none();
    envoy.expire_unused_clusters();
    envoy.expect_one("C-blue");
}

#[test]
fn only_a_limited_number_of_unused_clusters_stays() {
    let names: Vec<_> = (0..=MAX_UNUSED_CLUSTERS)
        .map(|number| format!("old-{number:03}"))
        .collect();
    let mut envoy = started_with(&names.iter().map(String::as_str).collect::<Vec<_>>());
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.expect_one(&format!("C-{}", names[MAX_UNUSED_CLUSTERS]));
}

#[test]
fn cluster_that_never_warmed_is_removed_at_once() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.keeps_unused_clusters = true;
    envoy.desired(&gateway(2, "", "green", &["green"]));
    envoy.expect_one("C+green");
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.expect_one("C-green");
}

#[test]
fn cds_ack_marks_cluster_warm() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let green = [
        listener("l", "", &["r"]),
        route("r", "", &["green"]),
        slow_cluster("green", ""),
    ];
    envoy.desired(&config(2, &green));
    let clusters = envoy.expect_one("C+green");
    envoy.expect_none();
    envoy.ack(&clusters);
    assert_eq!(envoy.summaries(), ["R+r"]);
}

#[test]
fn changed_cluster_precedes_route_and_resends_endpoints() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&config(
        2,
        &[
            listener("l", "", &["r"]),
            route("r", "x", &["blue"]),
            cluster("blue", "changed"),
            endpoints("blue"),
        ],
    ));
    let [clusters, endpoints] = envoy.expect_all(["C+blue", "E+blue"]);
    envoy.ack(&clusters);
    let routes = envoy.expect_one("R+r");
    envoy.ack(&endpoints);
    envoy.ack(&routes);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn new_listener_is_sent_with_clusters_and_route_follows() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let old = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        cluster("blue", ""),
        endpoints("blue"),
    ];
    let new = [
        listener("m", "", &["s"]),
        route("s", "", &["green"]),
        cluster("green", ""),
        endpoints("green"),
    ];
    envoy.desired(&config(2, &[old, new].concat()));
    let [clusters, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.ack(&listeners);
    envoy.subscribe(R, &["s"]);
    envoy.expect_none();
    envoy.subscribe(E, &["green"]);
    let [endpoints, routes] = envoy.expect_all(["E+green", "R+s"]);
    envoy.ack(&endpoints);
    envoy.ack(&routes);
    assert_eq!(
        envoy.progress().acknowledged,
        Revision(1),
        "the clusters were not acknowledged"
    );
    envoy.ack(&clusters);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn removal_order_is_listener_route_cluster() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&config(2, &[]));
    let listeners = envoy.expect_one("L-l");
    envoy.ack(&listeners);
    let routes = envoy.expect_one("R-r");
    envoy.expect_none();
    envoy.ack(&routes);
    let clusters = envoy.expect_one("C-blue");
    envoy.ack(&clusters);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn replacement_listener_is_sent_with_removal_of_old_one() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let rest = [
        cluster("green", ""),
        endpoints("green"),
        cluster("blue", ""),
        endpoints("blue"),
    ];
    let new = [listener("renamed", "", &["s"]), route("s", "", &["green"])];
    envoy.desired(&config(2, &[rest.to_vec(), new.to_vec()].concat()));
    envoy.expect_one("C+green");
    envoy.expect_none();
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.expect_one("E+green");
    envoy.ack(&endpoints);
    envoy.expect_one("L+renamed-l");
}

#[test]
fn secrets_precede_their_users() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.subscribe(S, &["key"]);
    let response = envoy.expect_one("S-key");
    envoy.ack(&response);
    let used = [
        secret("key"),
        cluster("blue", "tls"),
        endpoints("blue"),
        listener("l", "tls", &["r"]),
        route("r", "", &["blue"]),
    ];
    envoy.desired(&config(2, &used));
    assert_eq!(envoy.summaries(), ["S+key", "C+blue", "E+blue", "L+l"]);
}

#[test]
fn older_revision_is_ignored_and_updates_are_coalesced() {
    let mut envoy = ScriptedEnvoy::started(&gateway(5, "", "blue", &["blue"]));
    envoy.desired(&gateway(4, "old", "blue", &["blue"]));
    envoy.expect_none();
    envoy.desired(&gateway(6, "six", "blue", &["blue"]));
    let six = envoy.expect_one("R+r");
    envoy.desired(&gateway(7, "seven", "blue", &["blue"]));
    envoy.desired(&gateway(8, "eight", "blue", &["blue"]));
    envoy.expect_none();
    envoy.ack(&six);
    assert_eq!(envoy.progress().acknowledged, Revision(6));
    let eight = envoy.expect_one("R+r");
    assert_eq!(
        eight.upserts[0].version,
        gateway(8, "eight", "blue", &["blue"])
            .snapshot
            .get(R, "r")
            .expect("route exists")
            .version
    );
    envoy.ack(&eight);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(8));
}

#[test]
fn route_to_missing_cluster_is_sent_immediately() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "", "ghost", &["blue"]));
    assert_eq!(envoy.summaries(), ["R+r"]);
}

#[test]
fn runtime_precedes_certificates_while_its_last_version_is_in_flight() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &[runtime()]));
    envoy.subscribe(T, &["gateway.listeners"]);
    envoy.subscribe(TypeUrl::Certificate, &[]);
    envoy.sent();
    let changed = typed("gateway.listeners", &Runtime::default());
    let certificate = (TypeUrl::Certificate, secret("443/a.test").1);
    envoy.desired(&config(2, &[changed, certificate]));
    let types: Vec<_> = envoy.sent().iter().map(|sent| sent.type_url).collect();
    assert_eq!(types, [T, TypeUrl::Certificate]);
}
