//! Tests of extension configs (ECDS).

use super::*;

/// Builds a listener whose extension `x` routes to `backend` and whose route points to `blue`.
fn with_extension(revision: u64, content: &str, backend: &str) -> Arc<DesiredConfig> {
    let mut resources = vec![
        with_extensions(listener("l", "x", &["r"]), &["x"]),
        extension("x", content, &[backend]),
    ];
    resources.extend(base_resources(&["blue", backend]));
    config(revision, &resources)
}

fn base_resources(clusters: &[&str]) -> Vec<TypedResource> {
    let clusters = clusters
        .iter()
        .flat_map(|name| [cluster(name, ""), endpoints(name)]);
    clusters.chain([route("r", "", &["blue"])]).collect()
}

/// Returns an Envoy that has the extension, routing to `blue`.
fn started() -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_extension(2, "", "blue"));
    let listeners = envoy.expect_one("L+l");
    envoy.ack(&listeners);
    assert!(
        envoy.progress().pending,
        "the extension config has not been sent yet"
    );
    envoy.subscribe(X, &["x"]);
    let extensions = envoy.expect_one("X+x");
    envoy.ack(&extensions);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
    envoy
}

#[test]
fn listener_waits_for_clusters_of_new_extension() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.desired(&with_extension(2, "", "green"));
    let clusters = envoy.expect_one("C+green");
    envoy.ack(&clusters);
    assert_eq!(envoy.summaries(), ["L+l"]);
}

#[test]
fn extension_update_is_make_before_break_without_listener_update() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "", "green"));
    let clusters = envoy.expect_one("C+green");
    envoy.ack(&clusters);
    let extensions = envoy.expect_one("X+x");
    envoy.ack(&extensions);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(3));
    envoy.desired(&with_extension(4, "", "red"));
    let clusters = envoy.expect_one("C+red");
    envoy.ack(&clusters);
    let extensions = envoy.expect_one("X+x");
    envoy.expect_none();
    envoy.ack(&extensions);
    let removal = envoy.expect_one("C-green");
    envoy.ack(&removal);
    assert_eq!(envoy.progress().acknowledged, Revision(4));
}

#[test]
fn unused_extension_is_not_removed_but_its_cluster_is() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "", "green"));
    let clusters = envoy.expect_one("C+green");
    envoy.ack(&clusters);
    let extensions = envoy.expect_one("X+x");
    envoy.ack(&extensions);
    envoy.desired(&gateway(4, "", "blue", &["blue"]));
    let listeners = envoy.expect_one("L+l");
    envoy.ack(&listeners);
    // Connections of the previous listener still use the extension config.
    let removal = envoy.expect_one("C-green");
    envoy.ack(&removal);
    assert_eq!(envoy.progress().acknowledged, Revision(4));
    envoy.desired(&with_extension(5, "", "blue"));
    assert_eq!(
        envoy.summaries(),
        ["X+x", "L+l"],
        "Envoy's version is unknown, so it must be resent"
    );
}

#[test]
fn missing_extension_is_reported_as_removed() {
    let mut envoy = ScriptedEnvoy::started(&gateway(1, "", "blue", &["blue"]));
    envoy.subscribe(X, &["ghost"]);
    assert_eq!(envoy.summaries(), ["X-ghost"]);
}

#[test]
fn rejected_extension_is_reported_and_keeps_its_cluster() {
    let mut envoy = started();
    envoy.desired(&with_extension(3, "bad", "blue"));
    let extensions = envoy.expect_one("X+x");
    envoy.nack(&extensions);
    envoy.expect_none();
    let [rejection] = &envoy.progress().rejections[..] else {
        panic!("expected one rejection")
    };
    assert_eq!((rejection.type_url, rejection.resource.as_str()), (X, "x"));
}
