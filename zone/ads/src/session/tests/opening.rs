//! New listeners, and the names that lead to them.

use torii_render::NAMES_TABLE;

use super::*;

/// A gateway's parts, with the table of names in this version, and with more.
fn with_names(revision: u64, names: &str, more: &[One]) -> Arc<DesiredConfig> {
    let old = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        cluster("blue", ""),
        endpoints("blue"),
        listener("names", "", &[NAMES_TABLE]),
        route(NAMES_TABLE, names, &[]),
    ];
    state(revision, &[&old, more].concat())
}

/// An Envoy that has all of that, and nothing more.
fn started() -> Script {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_names(2, "", &[]));
    let listeners = envoy.only("L+names");
    envoy.subscribe(R, &[NAMES_TABLE]);
    let names = envoy.only(&format!("R+{NAMES_TABLE}"));
    envoy.ack(&listeners);
    envoy.ack(&names);
    envoy
}

/// A listener `m` whose route `s` leads to this cluster, which is `green`.
fn outbound(cluster: One) -> [One; 4] {
    [
        listener("m", "", &["s"]),
        route("s", "", &["green"]),
        cluster,
        endpoints("green"),
    ]
}

#[test]
fn a_name_comes_with_the_route_of_its_listener_and_that_right_behind_the_endpoints() {
    let mut envoy = started();
    envoy.desired(&with_names(3, "new", &outbound(cluster("green", ""))));
    envoy.all(["C+green", "L+m"]);
    envoy.subscribe(E, &["green"]);
    envoy.only("E+green");
    envoy.subscribe(R, &["s"]);
    envoy.only(&format!("R+{NAMES_TABLE}+s"));
}

#[test]
fn a_route_waits_for_envoys_word_while_its_cluster_may_lack_a_secret() {
    let mut envoy = started();
    let (of, green) = cluster("green", "");
    let green = (of, green.with_secrets(arcs(&["key"])));
    envoy.desired(&with_names(3, "new", &outbound(green)));
    let [clusters, listeners] = envoy.all(["C+green", "L+m"]);
    envoy.subscribe(E, &["green"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    envoy.only("E+green");
    envoy.ack(&clusters);
    envoy.only(&format!("R+{NAMES_TABLE}+s"));
}

#[test]
fn a_name_waits_for_the_extension_that_sends_its_bytes() {
    let mut envoy = started();
    let more = [
        extended(listener("m", "", &[]), &["x"]),
        extension("x", "", &["green"]),
        slow("green", ""),
    ];
    envoy.desired(&with_names(3, "new", &more));
    let [clusters, listeners] = envoy.all(["C+green", "L+m"]);
    envoy.subscribe(X, &["x"]);
    envoy.ack(&listeners);
    envoy.nothing();
    envoy.ack(&clusters);
    envoy.all(["X+x", &format!("R+{NAMES_TABLE}")]);
}

#[test]
fn names_do_not_wait_for_a_listener_that_is_rejected() {
    let mut envoy = started();
    envoy.desired(&with_names(3, "new", &outbound(cluster("green", ""))));
    let [_, listeners] = envoy.all(["C+green", "L+m"]);
    envoy.nack(&listeners);
    envoy.only(&format!("R+{NAMES_TABLE}"));
}

#[test]
fn names_wait_no_longer_than_a_hold_though_listeners_keep_coming() {
    let mut envoy = started();
    let first = outbound(slow("green", ""));
    envoy.desired(&with_names(3, "one", &first));
    let [_, listeners] = envoy.all(["C+green", "L+m"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    let second = [
        listener("n", "", &["t"]),
        route("t", "", &["red"]),
        slow("red", ""),
    ];
    envoy.desired(&with_names(4, "two", &[&first[..], &second].concat()));
    envoy.all(["C+red", "L+n"]);
    envoy.event(SessionEvent::Expired(Timer::Hold(envoy.timers[0])));
    envoy.only(&format!("R+{NAMES_TABLE}+s"));
}

#[test]
fn the_hold_of_an_earlier_change_does_not_let_names_go() {
    let mut envoy = started();
    let first = outbound(slow("green", ""));
    envoy.desired(&with_names(3, "", &first));
    let [clusters, listeners] = envoy.all(["C+green", "L+m"]);
    envoy.subscribe(R, &["s"]);
    envoy.ack(&listeners);
    envoy.ack(&clusters);
    envoy.only("R+s");
    let second = [listener("n", "", &["t"]), route("t", "", &[])];
    envoy.desired(&with_names(4, "new", &[&first[..], &second].concat()));
    envoy.only("L+n");
    envoy.event(SessionEvent::Expired(Timer::Hold(envoy.timers[0])));
    envoy.nothing();
}

#[test]
fn a_name_that_goes_waits_for_nothing() {
    let mut envoy = started();
    envoy.desired(&with_names(3, "fewer", &[]));
    envoy.only(&format!("R+{NAMES_TABLE}"));
}
