//! Tests of new listeners and the DNS table that points to them.

use torii_render::DNS_TABLE_ROUTE_CONFIG;

use super::*;

/// Builds a gateway configuration with this version of the DNS table and `extra` resources.
fn with_dns_table(revision: u64, dns_table: &str, extra: &[TypedResource]) -> Arc<DesiredConfig> {
    let base = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        cluster("blue", ""),
        endpoints("blue"),
        listener("names", "", &[DNS_TABLE_ROUTE_CONFIG]),
        route(DNS_TABLE_ROUTE_CONFIG, dns_table, &[]),
    ];
    config(revision, &[&base, extra].concat())
}

/// Returns an Envoy that has the base configuration and the DNS table.
fn started() -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_dns_table(2, "", &[]));
    let listeners = envoy.expect_one("L+names");
    envoy.subscribe(R, &[DNS_TABLE_ROUTE_CONFIG]);
    let dns_table = envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}"));
    envoy.ack(&listeners);
    envoy.ack(&dns_table);
    envoy
}

/// Builds listener `m` with route `s` to `cluster`, which must be named `green`.
fn outbound(cluster: TypedResource) -> [TypedResource; 4] {
    [
        listener("m", "", &["s"]),
        route("s", "", &["green"]),
        cluster,
        endpoints("green"),
    ]
}

#[test]
fn dns_table_and_new_route_are_sent_right_after_endpoints() {
    let mut envoy = started();
    envoy.desired(&with_dns_table(3, "new", &outbound(cluster("green", ""))));
    envoy.expect_all(["C+green", "L+m"]);
    envoy.subscribe(E, &["green"]);
    envoy.expect_one("E+green");
    envoy.subscribe(R, &["s"]);
    envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}+s"));
}

#[test]
fn route_waits_for_ack_when_cluster_may_lack_secret() {
    let mut envoy = started();
    let (type_url, green) = cluster("green", "");
    let green = (type_url, green.with_secrets(arcs(&["key"])));
    envoy.desired(&with_dns_table(3, "new", &outbound(green)));
    let [clusters, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.subscribe(E, &["green"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    envoy.expect_one("E+green");
    envoy.ack(&clusters);
    envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}+s"));
}

#[test]
fn dns_table_waits_for_listener_extension() {
    let mut envoy = started();
    let extra = [
        with_extensions(listener("m", "", &[]), &["x"]),
        extension("x", "", &["green"]),
        slow_cluster("green", ""),
    ];
    envoy.desired(&with_dns_table(3, "new", &extra));
    let [clusters, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.subscribe(X, &["x"]);
    envoy.ack(&listeners);
    envoy.expect_none();
    envoy.ack(&clusters);
    envoy.expect_all(["X+x", &format!("R+{DNS_TABLE_ROUTE_CONFIG}")]);
}

#[test]
fn dns_table_does_not_wait_for_rejected_listener() {
    let mut envoy = started();
    envoy.desired(&with_dns_table(3, "new", &outbound(cluster("green", ""))));
    let [_, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.nack(&listeners);
    envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}"));
}

#[test]
fn dns_table_wait_is_bounded_while_listeners_are_added() {
    let mut envoy = started();
    let first = outbound(slow_cluster("green", ""));
    envoy.desired(&with_dns_table(3, "one", &first));
    let [_, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    let second = [
        listener("n", "", &["t"]),
        route("t", "", &["red"]),
        slow_cluster("red", ""),
    ];
    envoy.desired(&with_dns_table(4, "two", &[&first[..], &second].concat()));
    envoy.expect_all(["C+red", "L+n"]);
    envoy.event(SessionEvent::Expired(Timer::Warming(
        envoy.warming_timers[0],
    )));
    envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}+s"));
}

#[test]
fn earlier_timer_does_not_release_dns_table() {
    let mut envoy = started();
    let first = outbound(slow_cluster("green", ""));
    envoy.desired(&with_dns_table(3, "", &first));
    let [clusters, listeners] = envoy.expect_all(["C+green", "L+m"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    envoy.ack(&clusters);
    envoy.expect_one("R+s");
    let second = [listener("n", "", &["t"]), route("t", "", &[])];
    envoy.desired(&with_dns_table(4, "new", &[&first[..], &second].concat()));
    envoy.expect_one("L+n");
    envoy.event(SessionEvent::Expired(Timer::Warming(
        envoy.warming_timers[0],
    )));
    envoy.expect_none();
}

#[test]
fn hostname_removal_is_sent_immediately() {
    let mut envoy = started();
    envoy.desired(&with_dns_table(3, "fewer", &[]));
    envoy.expect_one(&format!("R+{DNS_TABLE_ROUTE_CONFIG}"));
}
