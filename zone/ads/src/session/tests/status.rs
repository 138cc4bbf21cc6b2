//! Tests of proxy progress reporting.

use super::*;

#[test]
fn unchanged_config_is_acknowledged_immediately() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(9, "", "blue", &["blue"]));
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(9));
    assert_eq!(envoy.progress().sent, Revision(9));
}

#[test]
fn nothing_is_acknowledged_before_subscription() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    assert_eq!(envoy.progress().acknowledged, Revision::ZERO);
    assert!(envoy.progress().pending);
}

#[test]
fn revision_is_not_acknowledged_until_listener_has_route() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    for (type_url, names) in [(C, &[][..]), (E, &["blue"]), (L, &[])] {
        envoy.subscribe(type_url, names);
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    assert_eq!(envoy.progress().acknowledged, Revision::ZERO);
    envoy.subscribe(R, &["r"]);
    let routes = envoy.expect_one("R+r");
    assert_eq!(envoy.progress().sent, Revision(3));
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(3));
}

#[test]
fn revision_is_not_acknowledged_until_listener_has_certificate() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let (type_url, resource) = listener("l", "tls", &["r"]);
    let used = [
        secret("new"),
        cluster("blue", ""),
        endpoints("blue"),
        (type_url, resource.with_secrets(arcs(&["new"]))),
        route("r", "", &["blue"]),
    ];
    envoy.desired(&config(2, &used));
    let listeners = envoy.expect_one("L+l");
    // Envoy ACKs the listener first, but serves the old one until the new one has its dependencies.
    envoy.ack(&listeners);
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    assert!(envoy.progress().pending);
    envoy.subscribe(S, &["new"]);
    let secrets = envoy.expect_one("S+new");
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.ack(&secrets);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
    assert!(!envoy.progress().pending);
}

#[test]
fn revisions_are_acknowledged_during_continuous_updates() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let mut revision = 1;
    for _ in 0..5 {
        envoy.desired(&gateway(
            revision + 1,
            &format!("h{revision}"),
            "blue",
            &["blue"],
        ));
        let routes = envoy.expect_one("R+r");
        envoy.desired(&gateway(
            revision + 2,
            &format!("g{revision}"),
            "blue",
            &["blue"],
        ));
        envoy.ack(&routes);
        assert_eq!(envoy.progress().acknowledged, Revision(revision + 1));
        let routes = envoy.expect_one("R+r");
        envoy.ack(&routes);
        revision += 2;
    }
}

#[test]
fn progress_is_reported_only_on_change() {
    let mut session = Session::new(XdsVariant::Delta);
    let first = session.handle(SessionEvent::Desired(gateway(1, "", "blue", &["blue"])));
    assert!(matches!(
        first[..],
        [
            SessionAction::SetTimer(Timer::Stall),
            SessionAction::Report(_)
        ]
    ));
    assert!(
        session
            .handle(SessionEvent::Expired(Timer::Warming(77)))
            .is_empty()
    );
}
