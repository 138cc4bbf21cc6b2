//! Tests of an Envoy that starts with clusters whose backends may be slow.

use super::*;

const VARIANTS: [XdsVariant; 2] = [XdsVariant::Delta, XdsVariant::Sotw];

fn with_slow_cluster() -> Arc<DesiredConfig> {
    let resources = [
        listener("l", "", &["r"]),
        route("r", "", &["blue", "slow"]),
        cluster("blue", ""),
        endpoints("blue"),
        slow_cluster("slow", ""),
    ];
    config(1, &resources)
}

/// Returns an Envoy that has just requested listeners, and the response with the slow cluster.
fn requesting_listeners(variant: XdsVariant) -> (ScriptedEnvoy, SessionResponse) {
    let mut envoy = ScriptedEnvoy::new(variant);
    envoy.desired(&with_slow_cluster());
    envoy.subscribe(C, &[]);
    let clusters = envoy.expect_one("C+blue");
    envoy.subscribe(E, &["blue"]);
    envoy.ack(&clusters);
    let endpoints = envoy.expect_one("E+blue");
    envoy.ack(&endpoints);
    envoy.expect_none();
    envoy.subscribe(L, &[]);
    let slow = envoy.expect_one("C+slow");
    (envoy, slow)
}

#[test]
fn first_listeners_wait_for_slow_cluster_to_warm() {
    for variant in VARIANTS {
        let (mut envoy, slow) = requesting_listeners(variant);
        envoy.ack(&slow);
        envoy.expect_one("L+l");
    }
}

#[test]
fn first_listeners_and_routes_share_one_warming_timeout() {
    for variant in VARIANTS {
        let (mut envoy, _) = requesting_listeners(variant);
        let timer = envoy.warming_timers.pop().unwrap();
        envoy.event(SessionEvent::Expired(Timer::Warming(timer)));
        envoy.expect_one("L+l");
        envoy.subscribe(R, &["r"]);
        envoy.expect_one("R+r");
        assert!(envoy.progress().pending);
        assert_eq!(envoy.progress().warming_cluster.as_deref(), Some("slow"));
    }
}

#[test]
fn first_cluster_response_is_empty_if_all_clusters_are_slow() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&config(1, &[slow_cluster("slow", "")]));
    envoy.subscribe(C, &[]);
    let clusters = envoy.expect_one("C");
    envoy.ack(&clusters);
    envoy.expect_none();
}

/// With state of the world, a response without the cluster would remove it.
#[test]
fn reconnecting_envoy_gets_all_clusters_at_once() {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Sotw);
    envoy.desired(&with_slow_cluster());
    let mut request = SessionRequest::new(C);
    request.has_accepted_before = true;
    envoy.event(SessionEvent::Request(request));
    envoy.expect_one("C+blue+slow");
}
