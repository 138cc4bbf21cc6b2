//! `/ready` and `/metrics` while the webhook or a watch fails.

use std::net::{TcpListener, TcpStream};

use crate::fixture::{Fixture, KUBE, MANIFESTS};

/// Waits until `/ready` fails with exactly `count` blockers, one of which contains `reason`.
#[track_caller]
fn wait_for_blocker(fixture: &Fixture, count: usize, reason: &str) {
    fixture.wait_for(
        || fixture.diagnostics(KUBE, "/ready"),
        |body| {
            body.contains(r#""ready":false"#)
                && body.contains(reason)
                && body.matches(r#""name""#).count() == count
        },
    );
}

#[test]
#[ignore = "needs Kubernetes"]
fn webhook_start_is_retried_and_holds_back_readiness() {
    let mut fixture = Fixture::new(7);
    fixture.start_zone();
    let address = (fixture.ip(KUBE), 5443);
    let squatter = TcpListener::bind(&address).unwrap();
    let secret = "secret torii-kube-webhook -n torii-system";
    fixture.run(&format!("create {}", secret.replacen(' ', " generic ", 1)));
    fixture.start_torii_kube(KUBE, "");
    wait_for_blocker(&fixture, 2, "ca.crt not found in Secret");
    fixture.run(&format!("delete {secret} --wait=false"));
    wait_for_blocker(&fixture, 2, "failed to listen on");
    // The controllers do not wait for the webhook.
    fixture.wait_for(
        || fixture.metric(KUBE, "leader", ""),
        |leader| *leader > 0.0,
    );

    // The API server cannot call the webhook until it trusts the certificate.
    fixture.apply(&MANIFESTS.replace("validatingwebhookconfigurations", "leases"));
    drop(squatter);
    wait_for_blocker(&fixture, 1, "is forbidden");
    fixture.apply(MANIFESTS);
    fixture.wait_until_ready(KUBE);
    TcpStream::connect(&address).unwrap();
    let ca = fixture.run(&format!(r"get {secret} -o jsonpath={{.data.ca\.crt}}"));
    for kind in ["validating", "mutating"] {
        let bundle = format!(
            "get {kind}webhookconfiguration torii-kube -o jsonpath={{.webhooks[0].clientConfig.caBundle}}"
        );
        fixture.wait_for_output(&bundle, &ca);
    }
}

#[test]
#[ignore = "needs Kubernetes"]
fn failing_watch_is_reported_and_holds_back_readiness() {
    let mut fixture = Fixture::new(8);
    fixture.apply(&MANIFESTS.replace("[namespaces, pods]", "[namespaces]"));
    fixture.run("delete crd retries.kuma.io");
    fixture.start_torii_kube(KUBE, "");
    fixture.start_zone();

    // The missing CRD is reported too, but there are no objects to wait for.
    wait_for_blocker(&fixture, 1, "pods is forbidden");
    for resource in ["pods", "retries"] {
        fixture.wait_for(
            || fixture.metric(KUBE, "watch_errors_total", resource),
            |count| *count >= 5.0,
        );
    }
    let warnings = || Ok(fixture.log("kube-10").matches("pods is forbidden").count());
    fixture.wait_for(warnings, |count| *count >= 5);
    assert!(fixture.metric(KUBE, "api_requests_total", "403").unwrap() >= 5.0);
    wait_for_blocker(&fixture, 1, "watch of pods");

    // A replica that is not the leader has no such cache.
    fixture.start_torii_kube(KUBE + 1, "");
    fixture.wait_until_ready(KUBE + 1);
    assert_eq!(fixture.metric(KUBE + 1, "leader", ""), Ok(0.0));

    fixture.apply(MANIFESTS);
    fixture.wait_until_ready(KUBE);
    for name in [
        "api_request_duration_seconds_count",
        "watch_events_total",
        "reconciles_total",
        "reconcile_duration_seconds_count",
        "queue_adds_total",
        "queue_wait_seconds_count",
    ] {
        fixture.wait_for(|| fixture.metric(KUBE, name, ""), |count| *count > 0.0);
    }

    fixture.stop("kube-10");
    fixture.wait_for(
        || fixture.metric(KUBE + 1, "leader", ""),
        |leader| *leader > 0.0,
    );
    fixture.wait_until_ready(KUBE + 1);
}
