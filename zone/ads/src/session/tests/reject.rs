//! A refused resource costs itself only.

use prost::Message as _;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::core::v3::HealthCheck;

use super::*;

fn with_bad_cluster(revision: u64, content: &str) -> Arc<DesiredConfig> {
    let parts = [
        listener("l", "", &["r"]),
        route("r", "", &["blue", "bad", "green"]),
        cluster("blue", ""),
        endpoints("blue"),
        cluster("bad", content),
        endpoints("bad"),
        cluster("green", ""),
        endpoints("green"),
    ];
    state(revision, &parts)
}

#[test]
fn a_rejected_batch_is_sent_one_by_one_and_only_the_guilty_stays_behind() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_bad_cluster(2, "x"));
    let both = envoy.only("C+bad+green");
    envoy.nack(&both);
    let [bad, green] = envoy.all(["C+bad", "C+green"]);
    envoy.nack(&bad);
    envoy.nothing();
    envoy.ack(&green);
    let routes = envoy.only("R+r");
    envoy.ack(&routes);
    envoy.nothing();
    let standing = envoy.standing();
    assert_eq!(
        (standing.sent, standing.acknowledged, standing.pending),
        (Revision(2), Revision(1), false)
    );
    assert_eq!(standing.rejections.len(), 1);
    assert_eq!(
        (
            standing.rejections[0].of,
            standing.rejections[0].resource.as_str()
        ),
        (C, "bad")
    );
    assert_eq!(standing.rejections[0].message, "no, said Envoy");
    assert_eq!(standing.rejections[0].revision, Revision(2));
}

#[test]
fn a_rejected_version_is_not_sent_again_until_its_content_changes() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "bad", "blue", &["blue"]));
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.nothing();
    envoy.desired(&gateway(3, "bad", "blue", &["blue"]));
    envoy.nothing();
    assert_eq!(envoy.standing().rejections[0].revision, Revision(2));
    envoy.desired(&gateway(4, "good", "blue", &["blue"]));
    let routes = envoy.only("R+r");
    assert!(envoy.standing().rejections.is_empty());
    envoy.ack(&routes);
    assert_eq!(envoy.standing().acknowledged, Revision(4));
}

#[test]
fn going_back_to_what_envoy_kept_sends_nothing_and_is_acknowledged_at_once() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "bad", "blue", &["blue"]));
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(3));
}

#[test]
fn a_rejected_route_keeps_its_old_cluster() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "", "green", &["green"]));
    let clusters = envoy.only("C+green");
    envoy.ack(&clusters);
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.nothing();
    assert!(
        !envoy.standing().pending,
        "nothing will move until it is mended"
    );
    assert_eq!(envoy.standing().sent, Revision(2));
    envoy.desired(&gateway(3, "fixed", "green", &["green"]));
    let routes = envoy.only("R+r");
    envoy.ack(&routes);
    assert_eq!(envoy.words(), ["C-blue"]);
}

#[test]
fn the_last_good_version_of_a_rejected_cluster_is_as_warm_as_before() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    let changed = [
        listener("l", "", &["r"]),
        route("r", "x", &["blue"]),
        cluster("blue", "bad"),
        endpoints("blue"),
    ];
    envoy.desired(&state(2, &changed));
    let [clusters, _] = envoy.all(["C+blue", "E+blue"]);
    envoy.nack(&clusters);
    envoy.only("R+r");
    envoy.desired(&gateway(3, "y", "blue", &["blue"]));
    assert!(envoy.standing().rejections.is_empty());
}

#[test]
fn a_rejected_listener_response_loses_no_removal() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    let rest = [
        cluster("blue", ""),
        endpoints("blue"),
        route("r", "", &["blue"]),
    ];
    envoy.desired(&state(
        2,
        &[
            rest.to_vec(),
            vec![listener("bad", "", &["r"]), listener("good", "", &["r"])],
        ]
        .concat(),
    ));
    let listeners = envoy.only("L+bad+good-l");
    envoy.nack(&listeners);
    let [removal, bad, good] = envoy.all(["L-l", "L+bad", "L+good"]);
    envoy.ack(&removal);
    envoy.nack(&bad);
    envoy.ack(&good);
    envoy.nothing();
    assert_eq!(envoy.standing().rejections.len(), 1);
    assert!(!envoy.standing().pending);
}

#[test]
fn a_rejected_secret_or_endpoint_is_quarantined_too() {
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&state(
        1,
        &[cluster("blue", ""), endpoints("blue"), secret("key")],
    ));
    envoy.subscribe(C, &[]);
    let clusters = envoy.only("C+blue");
    envoy.subscribe(E, &["blue"]);
    let first = envoy.only("E+blue");
    envoy.nack(&first);
    envoy.ack(&clusters);
    envoy.nothing();
    envoy.subscribe(E, &["blue"]);
    assert_eq!(
        envoy.words(),
        ["E"],
        "asked again it is answered, but not with the same"
    );
}

#[test]
fn an_empty_response_that_is_rejected_is_not_repeated() {
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&state(1, &[]));
    envoy.subscribe(L, &[]);
    let empty = envoy.only("L");
    envoy.nack(&empty);
    envoy.nothing();
}

#[test]
fn what_envoy_says_is_shown_without_the_resource_and_never_about_a_secret() {
    // Clusters: with the place before it, as Envoy has it for those and for listeners; or without.
    let place = "Error adding/updating cluster(s) blue: ";
    let printed = "goo.gle/debugproto \nname: \"blue\"\nconnect_timeout {\n}\n: ";
    let reason = "Proto constraint validation failed";
    for place in [place, ""] {
        let mut envoy = Script::new(XdsVariant::Delta);
        envoy.desired(&state(1, &[cluster("blue", "")]));
        envoy.subscribe(C, &[]);
        let clusters = envoy.only("C+blue");
        envoy.answer(&clusters, Some(&format!("{place}{printed}{reason}")));
        let told = &envoy.standing().rejections[0].message;
        assert_eq!(*told, format!("{place}{reason}"));
    }
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&state(1, &[secret("key")]));
    envoy.subscribe(S, &["key"]);
    let secrets = envoy.only("S+key");
    envoy.answer(&secrets, Some("cannot use PRIVATE KEY"));
    let told = &envoy.standing().rejections[0].message;
    assert!(!told.contains("PRIVATE"), "{told}");
}

/// Envoy says 4 KiB at most, and prints first: the reason may be missing.
#[test]
fn a_resource_that_envoy_prints_is_not_shown_without_a_reason_either() {
    let place = "Error adding/updating cluster(s) blue: ";
    let printed = "goo.gle/debugproto \nname: \"blue\"\nprivate_key {\n  inline_string: \"KEY\"\n";
    for message in [
        format!("{place}{printed}...(truncated)"),
        format!("{place}{printed}}}\n: wrong, green: {printed}...(truncated)"),
    ] {
        let mut envoy = Script::new(XdsVariant::Delta);
        envoy.desired(&state(1, &[cluster("blue", "")]));
        envoy.subscribe(C, &[]);
        let clusters = envoy.only("C+blue");
        envoy.answer(&clusters, Some(&message));
        let told = &envoy.standing().rejections[0].message;
        assert!(told.starts_with(place) && !told.contains("KEY"), "{told}");
    }
}

/// A listener that writes its log to a file.
fn logging(revision: u64, file: &str) -> Arc<DesiredConfig> {
    let log = AccessLog {
        name: file.to_owned(),
        ..AccessLog::default()
    };
    let listener = Listener {
        name: "l".to_owned(),
        stat_prefix: "new".to_owned(),
        access_log: vec![log],
        ..Listener::default()
    };
    let route = route("r", "", &["blue"]);
    let all = [
        one("l", &listener),
        route,
        cluster("blue", ""),
        endpoints("blue"),
    ];
    state(revision, &all)
}

#[test]
fn a_listener_that_is_rejected_with_its_log_is_served_without() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&logging(2, "/nowhere"));
    let with_log = envoy.only("L+l");
    envoy.nack(&with_log);
    let without = envoy.only("L+l");
    assert_ne!(without.upserts[0].version, with_log.upserts[0].version);
    let message = Listener::decode(without.upserts[0].body.clone()).unwrap();
    assert_eq!((message.name.as_str(), message.access_log.len()), ("l", 0));
    envoy.ack(&without);
    envoy.nothing();
    let rejections = &envoy.standing().rejections;
    assert!(
        rejections[0].message.contains("without logs"),
        "{rejections:?}"
    );

    // The file may be there some time.
    let retry = envoy.wake.pop().unwrap();
    envoy.event(SessionEvent::Expired(retry));
    let again = envoy.only("L+l");
    assert_eq!(again.upserts, with_log.upserts);
    envoy.nack(&again);
    envoy.nothing();
    let retry = envoy.wake.pop().unwrap();
    envoy.event(SessionEvent::Expired(retry));
    let again = envoy.only("L+l");
    envoy.ack(&again);
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(2));
}

#[test]
fn a_cluster_that_is_rejected_with_the_log_of_its_checks_is_served_without() {
    let check = HealthCheck {
        event_logger: vec![TypedExtensionConfig::default()],
        ..HealthCheck::default()
    };
    let checked = Cluster {
        name: "blue".to_owned(),
        health_checks: vec![check],
        ..Cluster::default()
    };
    let all = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        one("blue", &checked),
    ];
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&state(1, &all));
    envoy.subscribe(C, &[]);
    let with_log = envoy.only("C+blue");
    envoy.subscribe(L, &[]);
    let listeners = envoy.only("L+l");
    envoy.ack(&listeners);
    envoy.subscribe(R, &["r"]);
    envoy.nothing();
    envoy.nack(&with_log);
    // What sends to it waits for it as for any other.
    let without = envoy.only("C+blue");
    let message = Cluster::decode(without.upserts[0].body.clone()).unwrap();
    assert_eq!(message.health_checks, [HealthCheck::default()]);
    let timers = envoy.timers.len();
    envoy.desired(&state(2, &all));
    envoy.nothing();
    assert_eq!(envoy.timers.len(), timers, "it is not waited for anew");
    envoy.ack(&without);
    envoy.only("R+r");
    let rejections = &envoy.standing().rejections;
    assert!(
        rejections[0].message.contains("without logs"),
        "{rejections:?}"
    );
}

#[test]
fn a_listener_that_is_rejected_without_its_log_too_stays_as_it_was() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&logging(2, "/nowhere"));
    let with_log = envoy.only("L+l");
    envoy.nack(&with_log);
    let without = envoy.only("L+l");
    envoy.nack(&without);
    envoy.nothing();
    assert_eq!(envoy.standing().rejections[0].message, "no, said Envoy");
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(3));
}

#[test]
fn an_envoy_that_comes_back_without_its_log_gives_its_old_clusters_up() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&logging(2, "/nowhere"));
    let with_log = envoy.only("L+l");
    envoy.nack(&with_log);
    let without = envoy.only("L+l");
    envoy.ack(&without);

    let desired = logging(2, "/nowhere");
    let held = |of, name: &str| desired.parts.get(of, name).unwrap().clone();
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&desired);
    let old = cluster("old", "").1;
    envoy.reconnect(C, &[], &[&held(C, "blue"), &old]);
    envoy.reconnect(L, &[], &[&without.upserts[0]]);
    envoy.reconnect(R, &["r"], &[&held(R, "r")]);
    let sent = envoy.sent();
    let offered = sent.iter().find(|response| response.of == L).unwrap();
    envoy.nack(offered);
    let sent = envoy.words();
    assert!(sent.contains(&"C-old".to_owned()), "{sent:?}");
}
