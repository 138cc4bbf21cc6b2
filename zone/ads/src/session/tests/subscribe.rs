//! Tests that every subscription gets a response with only the necessary resources.

use super::*;

#[test]
fn runtime_is_sent_immediately_and_independently() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(
        1,
        &[runtime(), cluster("blue", ""), listener("l", "", &[])],
    ));
    envoy.subscribe(T, &["gateway.listeners"]);
    assert_eq!(envoy.summaries(), ["T+gateway.listeners"]);
}

#[test]
fn early_request_gets_response_when_config_arrives() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.subscribe(T, &["gateway.listeners"]);
    envoy.expect_none();
    envoy.desired(&config(1, &[runtime()]));
    assert_eq!(envoy.summaries(), ["T+gateway.listeners"]);
}

#[test]
fn endpoints_and_secrets_are_sent_while_clusters_are_unacked() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(
        1,
        &[cluster("blue", ""), endpoints("blue"), secret("key")],
    ));
    envoy.subscribe(C, &[]);
    assert_eq!(envoy.summaries(), ["C+blue"]);
    envoy.subscribe(E, &["blue"]);
    assert_eq!(envoy.summaries(), ["E+blue"]);
    envoy.subscribe(E, &["blue"]);
    assert_eq!(
        envoy.summaries(),
        ["E+blue"],
        "resent although the first response was not ACKed"
    );
    envoy.subscribe(S, &["key"]);
    assert_eq!(envoy.summaries(), ["S+key"]);
}

#[test]
fn subscription_to_missing_resource_gets_response() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &[]));
    envoy.subscribe(E, &["ghost"]);
    assert_eq!(envoy.summaries(), ["E-ghost"]);
    envoy.subscribe(C, &[]);
    assert_eq!(envoy.summaries(), ["C"]);
    envoy.subscribe(L, &[]);
    assert_eq!(envoy.summaries(), ["L"]);
}

#[test]
fn up_to_date_reconnect_gets_only_endpoints_and_empty_responses() {
    let desired = gateway(7, "", "blue", &["blue"]);
    let resource = |type_url, name| {
        desired
            .snapshot
            .get(type_url, name)
            .expect("resource exists")
            .as_ref()
    };
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&desired);
    envoy.reconnect(C, &[], &[resource(C, "blue")]);
    envoy.reconnect(E, &["blue"], &[resource(E, "blue")]);
    envoy.reconnect(L, &[], &[resource(L, "l")]);
    envoy.reconnect(R, &["r"], &[resource(R, "r")]);
    let responses = envoy.expect_all(["C", "E+blue", "L", "R"]);
    assert!(envoy.progress().pending);
    for response in &responses {
        envoy.ack(response);
    }
    assert_eq!(envoy.progress().acknowledged, Revision(7));
}

#[test]
fn reconnect_sends_changes_before_removals() {
    let before = gateway(1, "", "blue", &["blue"]);
    let resource = |type_url, name| {
        before
            .snapshot
            .get(type_url, name)
            .expect("resource exists")
            .as_ref()
    };
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&gateway(2, "", "green", &["green"]));
    envoy.reconnect(C, &[], &[resource(C, "blue")]);
    let clusters = envoy.expect_one("C+green");
    envoy.reconnect(E, &["blue"], &[resource(E, "blue")]);
    let same_endpoints = envoy.expect_one("E-blue");
    envoy.reconnect(L, &[], &[resource(L, "l")]);
    let same = envoy.expect_one("L");
    envoy.reconnect(R, &["r"], &[resource(R, "r")]);
    envoy.expect_none();
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.expect_one("E+green");
    for response in [&same_endpoints, &same, &endpoints, &clusters] {
        envoy.ack(response);
    }
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    assert_eq!(
        envoy.summaries(),
        ["C-blue"],
        "the old route's content is unknown, so its cluster must stay until the route is replaced"
    );
}

#[test]
fn empty_request_does_not_resubscribe() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.event(SessionEvent::Request(SessionRequest::new(C)));
    envoy.expect_none();
}

#[test]
fn stale_nonce_is_ignored() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "new", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    let mut stale = routes.clone();
    stale.nonce = 1;
    envoy.nack(&stale);
    assert!(envoy.progress().rejections.is_empty());
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn nonce_counter_is_shared_by_all_types() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&gateway(1, "", "blue", &["blue"]));
    envoy.subscribe(C, &[]);
    envoy.subscribe(E, &["blue"]);
    assert_eq!(
        envoy
            .sent()
            .iter()
            .map(|response| response.nonce)
            .collect::<Vec<_>>(),
        [1, 2]
    );
}

#[test]
fn unsubscribed_resource_is_not_sent() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.unsubscribe(R, &["r"]);
    envoy.desired(&gateway(2, "new", "blue", &["blue"]));
    envoy.expect_none();
    assert!(
        envoy.progress().pending,
        "the listener uses the route, so Envoy will resubscribe"
    );
    envoy.subscribe(R, &["r"]);
    assert_eq!(envoy.summaries(), ["R+r"]);
}

/// One workload's token is enough to open a stream, and the zone also serves all other workloads.
#[test]
fn subscription_limit_counts_distinct_names() {
    let exceeds_limit = |names: &mut dyn Iterator<Item = String>| {
        let mut session = Session::new(XdsVariant::Delta);
        let mut results = names.map(|name| {
            let mut request = SessionRequest::new(E);
            request.subscribe = vec![name];
            session.handle(SessionEvent::Request(request));
            session.exceeds_subscription_limit()
        });
        results.any(|exceeded| exceeded)
    };
    let long = |number: usize| format!("{number}{}", "x".repeat(1 << 20));
    assert!(exceeds_limit(&mut (0..100).map(long)));
    assert!(!exceeds_limit(&mut (0..100).map(|_| long(0))));
    assert!(!exceeds_limit(&mut (0..50).map(long)));
}
