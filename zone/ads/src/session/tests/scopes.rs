//! A table for each scope, and listeners that find them there.

use super::*;

/// A listener with a table for each host: name, content, cluster.
fn hosts(revision: u64, hosts: &[(&str, &str, &str)]) -> Arc<DesiredConfig> {
    let mut parts = vec![scoped("l", "")];
    parts.extend(tables(hosts));
    state(revision, &parts)
}

fn tables(hosts: &[(&str, &str, &str)]) -> Vec<One> {
    let parts = hosts.iter().flat_map(|(name, content, backend)| {
        [
            scope(name, name),
            route(name, content, &[backend]),
            cluster(backend, ""),
            endpoints(backend),
        ]
    });
    parts.collect()
}

/// An Envoy that has this state, with one cluster, `blue`.
fn started(desired: &Arc<DesiredConfig>, tables: &[&str]) -> Script {
    started_with(XdsVariant::Delta, desired, tables)
}

fn started_with(dialect: XdsVariant, desired: &Arc<DesiredConfig>, tables: &[&str]) -> Script {
    let mut envoy = Script::new(dialect);
    envoy.desired(desired);
    for (of, names) in [
        (C, &[][..]),
        (E, &["blue"]),
        (L, &[]),
        (H, &[]),
        (R, tables),
    ] {
        envoy.subscribe(of, names);
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, desired.revision);
    envoy
}

#[test]
fn envoy_gets_all_scopes_when_it_asks_for_none_by_name() {
    let desired = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = Script::new(XdsVariant::Delta);
    envoy.desired(&desired);
    envoy.subscribe(C, &[]);
    let clusters = envoy.only("C+blue");
    envoy.subscribe(E, &["blue"]);
    let endpoints = envoy.only("E+blue");
    envoy.ack(&endpoints);
    envoy.ack(&clusters);
    envoy.subscribe(L, &[]);
    let listeners = envoy.only("L+l");
    envoy.ack(&listeners);
    assert!(envoy.standing().pending, "its scopes are missing");
    envoy.subscribe(H, &[]);
    let scopes = envoy.only("H+one+two");
    envoy.ack(&scopes);
    assert!(envoy.standing().pending, "their tables are missing");
    envoy.subscribe(R, &["one", "two"]);
    let routes = envoy.only("R+one+two");
    envoy.ack(&routes);
    assert_eq!(envoy.standing().acknowledged, Revision(1));
}

#[test]
fn a_change_of_one_host_sends_its_table() {
    let before = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = started(&before, &["one", "two"]);
    envoy.desired(&hosts(2, &[("one", "", "blue"), ("two", "header", "blue")]));
    let routes = envoy.only("R+two");
    envoy.ack(&routes);
    assert_eq!(envoy.standing().acknowledged, Revision(2));
}

#[test]
fn a_new_scope_waits_for_the_clusters_of_its_table() {
    let mut envoy = started(&hosts(1, &[("one", "", "blue")]), &["one"]);
    envoy.desired(&hosts(2, &[("one", "", "blue"), ("two", "", "green")]));
    let clusters = envoy.only("C+green");
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.only("E+green");
    envoy.ack(&endpoints);
    envoy.ack(&clusters);
    let scopes = envoy.only("H+two");
    envoy.ack(&scopes);
    envoy.subscribe(R, &["two"]);
    let routes = envoy.only("R+two");
    envoy.ack(&routes);
    assert_eq!(envoy.standing().acknowledged, Revision(2));
}

#[test]
fn a_scope_stays_until_what_replaces_it_is_there_and_takes_its_table_and_cluster_along() {
    let before = hosts(1, &[("all", "", "blue"), ("one", "", "blue")]);
    let mut envoy = started(&before, &["all", "one"]);
    envoy.desired(&hosts(2, &[("all", "has one", "blue")]));
    let routes = envoy.only("R+all");
    envoy.ack(&routes);
    let scopes = envoy.only("H-one");
    assert!(envoy.standing().pending);
    envoy.ack(&scopes);
    let routes = envoy.only("R-one");
    envoy.ack(&routes);
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(2));
}

#[test]
fn busy_tables_do_not_keep_a_scope_for_ever() {
    let before = hosts(1, &[("all", "", "blue"), ("one", "", "blue")]);
    let mut envoy = started(&before, &["all", "one"]);
    envoy.desired(&hosts(2, &[("all", "2", "blue")]));
    let two = envoy.only("R+all");
    envoy.desired(&hosts(3, &[("all", "3", "blue")]));
    envoy.nothing();
    envoy.ack(&two);
    assert_eq!(envoy.words(), ["R+all", "H-one"]);
}

#[test]
fn another_listener_waits_for_the_tables_of_its_scopes() {
    let mut envoy = started(&hosts(1, &[("one", "", "blue")]), &["one"]);
    let mut parts = vec![scoped("l", ""), scoped("m", "")];
    parts.extend(tables(&[("one", "", "blue"), ("two", "", "blue")]));
    envoy.desired(&state(2, &parts));
    let scopes = envoy.only("H+two");
    envoy.subscribe(R, &["two"]);
    envoy.ack(&scopes);
    let routes = envoy.only("R+two");
    envoy.ack(&routes);
    let listeners = envoy.only("L+m");
    envoy.ack(&listeners);
    assert_eq!(envoy.standing().acknowledged, Revision(2));
}

#[test]
fn scopes_are_sent_again_to_the_first_listener_after_the_last() {
    let desired = hosts(1, &[("one", "", "blue")]);
    let mut envoy = started(&desired, &["one"]);
    envoy.desired(&state(2, &[cluster("blue", ""), endpoints("blue")]));
    for _ in 0..3 {
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    assert_eq!(envoy.standing().acknowledged, Revision(2));
    envoy.unsubscribe(R, &["one"]);
    envoy.desired(&hosts(3, &[("one", "", "blue")]));
    let [in_vain, listeners] = envoy.all(["H+one", "L+l"]);
    envoy.ack(&in_vain);
    envoy.ack(&listeners);
    let scopes = envoy.only("H+one");
    envoy.ack(&scopes);
    envoy.subscribe(R, &["one"]);
    assert_eq!(envoy.words(), ["R+one"]);
}

#[test]
fn the_state_of_the_world_has_all_scopes_each_time() {
    let before = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = started_with(XdsVariant::Sotw, &before, &["one", "two"]);
    let after = [
        ("one", "", "blue"),
        ("two", "", "blue"),
        ("three", "", "blue"),
    ];
    envoy.desired(&hosts(2, &after));
    let scopes = envoy.only("H+three");
    let set = scopes.set.expect("of this protocol");
    let names: Vec<_> = set.iter().map(|part| part.name.as_str()).collect();
    assert_eq!(names, ["one", "three", "two"]);
}
