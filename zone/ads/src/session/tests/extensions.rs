//! Configurations of filters that come by themselves.

use super::*;

/// A listener with the extension `x`, which sends to `backend`; its route sends to `blue`.
fn with_extension(revision: u64, content: &str, backend: &str) -> Arc<DesiredConfig> {
    let mut parts = vec![
        extended(listener("l", "x", &["r"]), &["x"]),
        extension("x", content, &[backend]),
    ];
    parts.extend(rest(&["blue", backend]));
    state(revision, &parts)
}

fn rest(clusters: &[&str]) -> Vec<One> {
    let clusters = clusters
        .iter()
        .flat_map(|name| [cluster(name, ""), endpoints(name)]);
    clusters.chain([route("r", "", &["blue"])]).collect()
}

/// An Envoy that has the extension, with `blue`.
fn started() -> Script {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_extension(2, "", "blue"));
    let listeners = envoy.only("L+l");
    envoy.ack(&listeners);
    assert!(envoy.standing().pending, "its extension is missing");
    envoy.subscribe(X, &["x"]);
    let extensions = envoy.only("X+x");
    envoy.ack(&extensions);
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(2));
    envoy
}

#[test]
fn a_listener_waits_for_the_clusters_of_the_extension_that_it_brings() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_extension(2, "", "green"));
    let clusters = envoy.only("C+green");
    envoy.ack(&clusters);
    assert_eq!(envoy.words(), ["L+l"]);
}

#[test]
fn a_changed_extension_makes_before_it_breaks_and_no_listener_moves() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "", "green"));
    let clusters = envoy.only("C+green");
    envoy.ack(&clusters);
    let extensions = envoy.only("X+x");
    envoy.ack(&extensions);
    envoy.nothing();
    assert_eq!(envoy.standing().acknowledged, Revision(3));
    envoy.desired(&with_extension(4, "", "red"));
    let clusters = envoy.only("C+red");
    envoy.ack(&clusters);
    let extensions = envoy.only("X+x");
    envoy.nothing();
    envoy.ack(&extensions);
    let gone = envoy.only("C-green");
    envoy.ack(&gone);
    assert_eq!(envoy.standing().acknowledged, Revision(4));
}

#[test]
fn an_extension_without_a_listener_is_left_to_envoy_and_its_cluster_goes() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "", "green"));
    let clusters = envoy.only("C+green");
    envoy.ack(&clusters);
    let extensions = envoy.only("X+x");
    envoy.ack(&extensions);
    envoy.desired(&gateway(4, "", "blue", &["blue"]));
    let listeners = envoy.only("L+l");
    envoy.ack(&listeners);
    // Connections of the listener before it still have it.
    let gone = envoy.only("C-green");
    envoy.ack(&gone);
    assert_eq!(envoy.standing().acknowledged, Revision(4));
    envoy.desired(&with_extension(5, "", "blue"));
    assert_eq!(
        envoy.words(),
        ["X+x", "L+l"],
        "it is not known what Envoy has"
    );
}

#[test]
fn an_extension_that_does_not_exist_is_answered() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    envoy.subscribe(X, &["ghost"]);
    assert_eq!(envoy.words(), ["X-ghost"]);
}

#[test]
fn a_rejected_extension_is_named_and_keeps_its_cluster() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "bad", "blue"));
    let extensions = envoy.only("X+x");
    envoy.nack(&extensions);
    envoy.nothing();
    let [rejection] = &envoy.standing().rejections[..] else {
        panic!("one")
    };
    assert_eq!((rejection.of, rejection.resource.as_str()), (X, "x"));
}
