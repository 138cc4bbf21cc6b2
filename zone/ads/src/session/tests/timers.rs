//! Tests of ACK timeouts and of retries after a NACK.

use super::*;

/// Returns an Envoy that rejected the route of revision 2, and the rejected configuration.
fn with_rejected_route() -> (ScriptedEnvoy, Arc<DesiredConfig>) {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let desired = gateway(2, "taken", "blue", &["blue"]);
    envoy.desired(&desired);
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.expect_none();
    (envoy, desired)
}

impl ScriptedEnvoy {
    /// Fires the most recent matching timer and returns its duration.
    #[track_caller]
    fn fire_timer(&mut self, predicate: impl Fn(&Timer) -> bool) -> Duration {
        let index = self
            .other_timers
            .iter()
            .rposition(predicate)
            .expect("a matching timer is set");
        let timer = self.other_timers.remove(index);
        self.event(SessionEvent::Expired(timer));
        timer.duration(Duration::ZERO)
    }
}

fn is_retry_timer(timer: &Timer) -> bool {
    matches!(timer, Timer::Retry { .. })
}

fn is_ack_timer(timer: &Timer) -> bool {
    matches!(timer, Timer::Ack(_))
}

#[test]
fn rejected_resource_is_retried_with_backoff_until_accepted() {
    let (mut envoy, _) = with_rejected_route();
    let mut delays = Vec::new();
    for _ in 0..8 {
        delays.push(envoy.fire_timer(is_retry_timer).as_secs());
        let routes = envoy.expect_one("R+r");
        assert!(envoy.progress().pending);
        assert_eq!(
            envoy.progress().rejections.len(),
            1,
            "still rejected until the ACK"
        );
        envoy.nack(&routes);
        assert_eq!(envoy.progress().rejections.len(), 1);
        assert!(!envoy.progress().pending);
    }
    assert_eq!(delays, [5, 10, 20, 40, 80, 160, 300, 300]);
    envoy.fire_timer(is_retry_timer);
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    assert!(
        envoy.progress().rejections.is_empty(),
        "the rejection must be cleared"
    );
    assert_eq!(envoy.progress().acknowledged, Revision(2));
    envoy.fire_timer(is_retry_timer);
    envoy.expect_none();
}

#[test]
fn config_change_triggers_one_retry_per_backoff_period() {
    let (mut envoy, _) = with_rejected_route();
    let changed = |revision, endpoint: &str| {
        let resources = [
            listener("l", "", &["r"]),
            route("r", "taken", &["blue"]),
            cluster("blue", ""),
            endpoints("blue"),
            secret(endpoint),
        ];
        config(revision, &resources)
    };
    envoy.desired(&changed(3, "one"));
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.desired(&changed(4, "two"));
    envoy.expect_none();
    assert_eq!(
        envoy.fire_timer(is_retry_timer).as_secs(),
        5,
        "the backoff must be reset"
    );
    let routes = envoy.expect_one("R+r");
    envoy.nack(&routes);
    envoy.desired(&changed(5, "three"));
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(5));
}

#[test]
fn route_does_not_wait_for_retried_cluster() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    let with_bad = |revision, header: &str| {
        let resources = [
            listener("l", "", &["r"]),
            route("r", header, &["blue", "bad"]),
            cluster("blue", ""),
            endpoints("blue"),
            slow_cluster("bad", ""),
        ];
        config(revision, &resources)
    };
    envoy.desired(&with_bad(2, ""));
    let clusters = envoy.expect_one("C+bad");
    envoy.nack(&clusters);
    let routes = envoy.expect_one("R+r");
    envoy.ack(&routes);
    envoy.desired(&with_bad(3, "header"));
    envoy.expect_all(["C+bad", "R+r"]);
}

#[test]
fn superseded_retry_timer_is_ignored() {
    let (mut envoy, _) = with_rejected_route();
    let old = *envoy
        .other_timers
        .iter()
        .find(|timer| is_retry_timer(timer))
        .expect("retry timer is set");
    envoy.desired(&gateway(3, "taken", "blue", &["blue", "green"]));
    let sent = envoy.sent();
    assert!(sent.iter().any(|response| response.type_url == R));
    for response in &sent {
        envoy.respond(
            response,
            (response.type_url == R).then_some("address still in use"),
        );
    }
    envoy.sent();
    envoy.event(SessionEvent::Expired(old));
    envoy.expect_none();
}

#[test]
fn proxy_is_unresponsive_from_ack_timeout_until_ack() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    while envoy.other_timers.iter().any(is_ack_timer) {
        envoy.fire_timer(is_ack_timer);
    }
    assert!(!envoy.progress().unresponsive);
    envoy.desired(&gateway(2, "new", "blue", &["blue"]));
    let routes = envoy.expect_one("R+r");
    assert_eq!(envoy.fire_timer(is_ack_timer).as_secs(), 5);
    assert!(envoy.progress().unresponsive && envoy.progress().pending);
    envoy.ack(&routes);
    assert!(!envoy.progress().unresponsive && !envoy.progress().pending);
}

#[test]
fn slow_cluster_does_not_mark_proxy_unresponsive() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    while envoy.other_timers.iter().any(is_ack_timer) {
        envoy.fire_timer(is_ack_timer);
    }
    let resources = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        cluster("blue", ""),
        endpoints("blue"),
        slow_cluster("slow", ""),
    ];
    envoy.desired(&config(2, &resources));
    envoy.expect_one("C+slow");
    assert!(!envoy.other_timers.iter().any(is_ack_timer));
    assert!(!envoy.progress().unresponsive);
}

/// Advances the stall timer, and returns the reason of a stall.
fn stall_after(envoy: &mut ScriptedEnvoy, seconds: u64) -> Option<String> {
    for _ in 0..seconds / Timer::Stall.duration(Duration::ZERO).as_secs() {
        if std::mem::take(&mut envoy.has_stall_timer) {
            envoy.event(SessionEvent::Expired(Timer::Stall));
        }
    }
    envoy.progress().stall_reason.clone()
}

#[test]
fn proxy_without_listeners_is_late_until_it_requests_them() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(
        1,
        &[listener("l", "", &[]), slow_cluster("slow", "")],
    ));
    envoy.subscribe(TypeUrl::Cluster, &[]);
    let clusters = envoy.expect_one("C");
    assert_eq!(stall_after(&mut envoy, 6), None);
    envoy.ack(&clusters);
    let reason = stall_after(&mut envoy, 2).unwrap();
    assert!(reason.contains("no active listener"), "{reason}");
    envoy.subscribe(TypeUrl::Listener, &[]);
    assert_eq!(envoy.progress().stall_reason, None);
    let reason = stall_after(&mut envoy, 8).unwrap();
    assert!(reason.contains("DNS lookup of slow"), "{reason}");
}

#[test]
fn proxy_under_constant_changes_is_late_only_without_progress() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    for revision in 2..10 {
        let previous = envoy.sent();
        envoy.desired(&gateway(revision, &revision.to_string(), "blue", &["blue"]));
        for response in &previous {
            envoy.ack(response);
        }
        assert!(envoy.progress().pending);
        assert_eq!(stall_after(&mut envoy, 20), None);
    }
    assert!(stall_after(&mut envoy, 10).is_some());
}

#[test]
fn only_slow_dns_lookup_stops_delaying_revision() {
    for (added, uses_dns) in [(slow_cluster("new", ""), true), (cluster("new", ""), false)] {
        let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
        envoy.desired(&config(1, &[]));
        for type_url in [TypeUrl::Cluster, TypeUrl::Listener] {
            envoy.subscribe(type_url, &[]);
            for response in envoy.sent() {
                envoy.ack(&response);
            }
        }
        envoy.desired(&config(2, &[added]));
        let clusters = envoy.expect_one("C+new");
        stall_after(&mut envoy, 4);
        assert!(envoy.progress().pending);
        assert_eq!(stall_after(&mut envoy, 40).is_none(), uses_dns);
        assert_eq!(envoy.progress().acknowledged == Revision(2), uses_dns);
        assert_eq!(envoy.progress().slow_dns_cluster.is_some(), uses_dns);
        envoy.ack(&clusters);
        assert_eq!(envoy.progress().slow_dns_cluster, None);
    }
}
