//! Tests that a rejected resource does not block other resources.

use prost::Message as _;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::core::v3::HealthCheck;

use super::*;

fn with_bad_cluster(revision: u64, content: &str) -> Arc<DesiredConfig> {
    let resources = [
        listener("l", "", &["r"]),
        route("r", "", &["blue", "bad", "green"]),
        cluster("blue", ""),
        endpoints("blue"),
        cluster("bad", content),
        endpoints("bad"),
        cluster("green", ""),
        endpoints("green"),
    ];
    config(revision, &resources)
}

#[test]
fn rejected_batch_is_resent_individually_to_isolate_invalid_resource() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_bad_cluster(2, "x"));
    let both = envoy.expect_one("C+bad+green");
    envoy.nack(&both);
    let [bad, green] = envoy.expect_all(["C+bad", "C+green"]);
    envoy.nack(&bad);
    envoy.expect_none();
    envoy.ack(&green);
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    envoy.expect_none();
    let progress = envoy.progress();
    assert_eq!(
        (progress.sent, progress.acknowledged, progress.pending),
        (Revision(2), Revision(1), false)
    );
    assert_eq!(progress.rejections.len(), 1);
    assert_eq!(
        (
            progress.rejections[0].type_url,
            progress.rejections[0].resource.as_str()
        ),
        (C, "bad")
    );
    assert_eq!(progress.rejections[0].message, "rejected by Envoy");
    assert_eq!(progress.rejections[0].revision, Revision(2));
}

#[test]
fn rejected_version_is_not_resent_until_changed() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "bad", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.expect_none();
    envoy.desired(&gateway(3, "bad", "blue", &["blue"]));
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections[0].revision, Revision(2));
    envoy.desired(&gateway(4, "good", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    assert!(envoy.progress().rejections.is_empty());
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(4));
}

#[test]
fn revert_to_acked_version_is_acknowledged_without_response() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "bad", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(3));
}

#[test]
fn rejected_route_keeps_old_cluster() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&gateway(2, "", "green", &["green"]));
    let clusters = envoy.expect_one("C+green");
    envoy.ack(&clusters);
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.expect_none();
    assert!(
        !envoy.progress().pending,
        "nothing can be sent until the route is fixed"
    );
    assert_eq!(envoy.progress().sent, Revision(2));
    envoy.desired(&gateway(3, "fixed", "green", &["green"]));
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    assert_eq!(envoy.summaries(), ["C-blue"]);
}

#[test]
fn previous_version_of_rejected_cluster_stays_warm() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let changed = [
        listener("l", "", &["r"]),
        route("r", "x", &["blue"]),
        cluster("blue", "bad"),
        endpoints("blue"),
    ];
    envoy.desired(&config(2, &changed));
    let [clusters, _] = envoy.expect_all(["C+blue", "E+blue"]);
    envoy.nack(&clusters);
    envoy.expect_one("R+r");
    envoy.desired(&gateway(3, "y", "blue", &["blue"]));
    assert!(envoy.progress().rejections.is_empty());
}

#[test]
fn removals_in_rejected_listener_response_are_resent() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let rest = [
        cluster("blue", ""),
        endpoints("blue"),
        route("r", "", &["blue"]),
    ];
    envoy.desired(&config(
        2,
        &[
            rest.to_vec(),
            vec![listener("bad", "", &["r"]), listener("good", "", &["r"])],
        ]
        .concat(),
    ));
    let listeners = envoy.expect_one("L+bad+good-l");
    envoy.nack(&listeners);
    let [removal, bad, good] = envoy.expect_all(["L-l", "L+bad", "L+good"]);
    envoy.ack(&removal);
    envoy.nack(&bad);
    envoy.ack(&good);
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections.len(), 1);
    assert!(!envoy.progress().pending);
}

#[test]
fn rejected_endpoints_are_quarantined() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(
        1,
        &[cluster("blue", ""), endpoints("blue"), secret("key")],
    ));
    envoy.subscribe(C, &[]);
    let clusters = envoy.expect_one("C+blue");
    envoy.subscribe(E, &["blue"]);
    let first = envoy.expect_one("E+blue");
    envoy.nack(&first);
    envoy.ack(&clusters);
    envoy.expect_none();
    envoy.subscribe(E, &["blue"]);
    assert_eq!(
        envoy.summaries(),
        ["E"],
        "a resubscription gets a response without the rejected version"
    );
}

#[test]
fn rejected_empty_response_is_not_resent() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &[]));
    envoy.subscribe(L, &[]);
    let empty = envoy.expect_one("L");
    envoy.nack(&empty);
    envoy.expect_none();
}

#[test]
fn error_detail_omits_resource_dumps_and_secrets() {
    // Envoy prefixes cluster and listener errors with the resource name. Test with and without the
    // prefix.
    let prefix = "Error adding/updating cluster(s) blue: ";
    let dump = "goo.gle/debugproto \nname: \"blue\"\nconnect_timeout {\n}\n: ";
    let reason = "Proto constraint validation failed";
    for prefix in [prefix, ""] {
        let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
        envoy.desired(&config(1, &[cluster("blue", "")]));
        envoy.subscribe(C, &[]);
        let clusters = envoy.expect_one("C+blue");
        envoy.respond(&clusters, Some(&format!("{prefix}{dump}{reason}")));
        let detail = &envoy.progress().rejections[0].message;
        assert_eq!(*detail, format!("{prefix}{reason}"));
    }
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &[secret("key")]));
    envoy.subscribe(S, &["key"]);
    let secrets = envoy.expect_one("S+key");
    envoy.respond(&secrets, Some("cannot use PRIVATE KEY"));
    let detail = &envoy.progress().rejections[0].message;
    assert!(!detail.contains("PRIVATE"), "{detail}");
}

/// Envoy truncates the error detail to 4 KiB and prints the resource first, so the reason may be
/// missing.
#[test]
fn truncated_error_detail_omits_resource_dump() {
    let prefix = "Error adding/updating cluster(s) blue: ";
    let dump = "goo.gle/debugproto \nname: \"blue\"\nprivate_key {\n  inline_string: \"KEY\"\n";
    for message in [
        format!("{prefix}{dump}...(truncated)"),
        format!("{prefix}{dump}}}\n: wrong, green: {dump}...(truncated)"),
    ] {
        let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
        envoy.desired(&config(1, &[cluster("blue", "")]));
        envoy.subscribe(C, &[]);
        let clusters = envoy.expect_one("C+blue");
        envoy.respond(&clusters, Some(&message));
        let detail = &envoy.progress().rejections[0].message;
        assert!(
            detail.starts_with(prefix) && !detail.contains("KEY"),
            "{detail}"
        );
    }
}

/// Builds a configuration whose listener writes an access log to `file`.
fn with_access_log(revision: u64, file: &str) -> Arc<DesiredConfig> {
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
        typed("l", &listener),
        route,
        cluster("blue", ""),
        endpoints("blue"),
    ];
    config(revision, &all)
}

#[test]
fn rejected_listener_falls_back_to_version_without_access_log() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_access_log(2, "/nowhere"));
    let with_log = envoy.expect_one("L+l");
    envoy.nack(&with_log);
    let without = envoy.expect_one("L+l");
    assert_ne!(without.upserts[0].version, with_log.upserts[0].version);
    let message = Listener::decode(without.upserts[0].body.clone()).unwrap();
    assert_eq!((message.name.as_str(), message.access_log.len()), ("l", 0));
    envoy.ack(&without);
    envoy.expect_none();
    let rejections = &envoy.progress().rejections;
    assert!(
        rejections[0].message.contains("without access logs"),
        "{rejections:?}"
    );
    assert!(rejections[0].is_served_without_logs);

    // The original version is retried, because the file may become available.
    let retry = envoy.other_timers.pop().unwrap();
    envoy.event(SessionEvent::Expired(retry));
    let retried = envoy.expect_one("L+l");
    assert_eq!(retried.upserts, with_log.upserts);
    envoy.nack(&retried);
    envoy.expect_none();
    let retry = envoy.other_timers.pop().unwrap();
    envoy.event(SessionEvent::Expired(retry));
    let retried = envoy.expect_one("L+l");
    envoy.ack(&retried);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn rejected_cluster_falls_back_to_version_without_health_check_log() {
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
        typed("blue", &checked),
    ];
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &all));
    // A starting Envoy would get the cluster only with its listeners.
    let mut request = SessionRequest::new(C);
    request.has_accepted_before = true;
    envoy.event(SessionEvent::Request(request));
    let with_log = envoy.expect_one("C+blue");
    envoy.subscribe(L, &[]);
    let listeners = envoy.expect_one("L+l");
    envoy.ack(&listeners);
    envoy.subscribe(R, &["r"]);
    envoy.expect_none();
    envoy.nack(&with_log);
    // Routes wait for the fallback to warm, like for any other cluster.
    let without = envoy.expect_one("C+blue");
    let message = Cluster::decode(without.upserts[0].body.clone()).unwrap();
    assert_eq!(message.health_checks, [HealthCheck::default()]);
    let timers = envoy.warming_timers.len();
    envoy.desired(&config(2, &all));
    envoy.expect_none();
    assert_eq!(
        envoy.warming_timers.len(),
        timers,
        "the wait must not restart"
    );
    envoy.ack(&without);
    envoy.expect_one("R+r");
    let rejections = &envoy.progress().rejections;
    assert!(
        rejections[0].message.contains("without access logs"),
        "{rejections:?}"
    );
}

#[test]
fn listener_keeps_previous_version_when_fallback_is_rejected() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_access_log(2, "/nowhere"));
    let with_log = envoy.expect_one("L+l");
    envoy.nack(&with_log);
    let without = envoy.expect_one("L+l");
    envoy.nack(&without);
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections[0].message, "rejected by Envoy");
    envoy.desired(&gateway(3, "", "blue", &["blue"]));
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(3));
}

#[test]
fn unused_clusters_are_removed_after_reconnect_with_fallback() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_access_log(2, "/nowhere"));
    let with_log = envoy.expect_one("L+l");
    envoy.nack(&with_log);
    let without = envoy.expect_one("L+l");
    envoy.ack(&without);

    let desired = with_access_log(2, "/nowhere");
    let resource = |type_url, name: &str| desired.snapshot.get(type_url, name).unwrap().clone();
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&desired);
    let old = cluster("old", "").1;
    envoy.reconnect(C, &[], &[&resource(C, "blue"), &old]);
    envoy.reconnect(L, &[], &[&without.upserts[0]]);
    envoy.reconnect(R, &["r"], &[&resource(R, "r")]);
    let sent = envoy.sent();
    let listeners = sent.iter().find(|response| response.type_url == L).unwrap();
    envoy.nack(listeners);
    let sent = envoy.summaries();
    assert!(sent.contains(&"C-old".to_owned()), "{sent:?}");
}
