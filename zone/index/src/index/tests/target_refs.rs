//! Tests that a targetRef policy affects exactly the proxies that it selects.

use std::sync::Arc;

use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey, Stamp};

use crate::index::{Index, PolicyUsage};
use crate::model::ProxyId;

fn resource(text: &str) -> (ResourceKey, Option<Arc<Resource>>) {
    let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
    let resource = Resource {
        key: parsed.key.clone(),
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    (parsed.key, Some(Arc::new(resource)))
}

fn sidecar(name: &str, app: &str) -> String {
    format!(
        "{{type: Dataplane, name: {name}, labels: {{app: {app}}}, networking: {{address: 10.0.0.1, \
         inbound: [{{port: 80, tags: {{kuma.io/service: {name}}}}}]}}}}"
    )
}

fn timeout(target: &str) -> String {
    format!(
        "{{type: MeshTimeout, name: t, spec: {{targetRef: {{{target}}}, \
         to: [{{targetRef: {{kind: Mesh}}, default: {{idleTimeout: 1s}}}}]}}}}"
    )
}

/// Returns an index with the sidecars `a` and `b` and the gateway `edge-1`.
fn index() -> Index {
    let mut index = Index::new("east");
    index.apply(
        [
            &sidecar("a", "a"),
            &sidecar("b", "b"),
            "{type: Dataplane, name: edge-1, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}",
            "{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 80, protocol: HTTP}]}}",
        ]
        .map(resource),
    );
    index
}

/// Applies a resource and returns the names of the affected proxies.
fn apply(index: &mut Index, text: &str) -> Vec<String> {
    let affected = index.apply([resource(text)]);
    let all = affected.sidecars.into_iter().chain(affected.proxies);
    all.map(|id| id.name).collect()
}

fn policy_count(index: &Index, name: &str) -> usize {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    };
    index.sidecar(&id).unwrap().matched.iter().count()
}

#[test]
fn policy_affects_the_proxies_of_its_old_and_new_version() {
    let mut index = index();
    for (target, expected) in [
        ("kind: Dataplane, labels: {app: a}", &["a"][..]),
        ("kind: Dataplane, labels: {app: a}", &[]),
        ("kind: Dataplane, name: b", &["a", "b"]),
        ("kind: MeshGateway, name: edge", &["b", "edge-1"]),
        ("kind: Mesh", &["a", "b", "edge-1"]),
    ] {
        assert_eq!(apply(&mut index, &timeout(target)), expected, "{target}");
    }
}

#[test]
fn changed_labels_change_the_policies_of_a_sidecar() {
    let mut index = index();
    apply(&mut index, &timeout("kind: Dataplane, labels: {app: a}"));
    assert_eq!(policy_count(&index, "b"), 0);
    assert_eq!(apply(&mut index, &sidecar("b", "a")), ["b"]);
    assert_eq!(policy_count(&index, "b"), 1);
}

#[test]
fn policy_for_a_route_follows_the_route() {
    let mut index = index();
    let route = |name: &str| {
        format!(
            "{{type: MeshHTTPRoute, name: r, spec: {{targetRef: {{kind: Dataplane, name: {name}}}}}}}"
        )
    };
    assert!(apply(&mut index, &timeout("kind: MeshHTTPRoute, name: r")).is_empty());
    apply(&mut index, &route("a"));
    assert_eq!(["a", "b"].map(|name| policy_count(&index, name)), [2, 0]);
    apply(&mut index, &route("b"));
    assert_eq!(["a", "b"].map(|name| policy_count(&index, name)), [0, 2]);
}

#[test]
fn undecodable_policy_is_reported_with_its_field() {
    let mut index = index();
    apply(&mut index, &timeout("kind: Future"));
    let problems: Vec<_> = index.problems().map(|problem| problem.reason).collect();
    assert!(problems[0].contains("spec.targetRef.kind"), "{problems:?}");
}

#[test]
fn unmatched_references_are_reported_with_nearest_name() {
    let item = |part: &str, target: &str| {
        format!(
            "{{type: MeshTimeout, name: t, spec: {{{part}: [{{targetRef: {{{target}}}, default: {{idleTimeout: 1s}}}}]}}}}"
        )
    };
    let older = |source: &str, destination: &str| {
        format!(
            "{{type: Timeout, name: t, sources: [{{match: {{kuma.io/service: '{source}'}}}}], destinations: [{{match: {{kuma.io/service: '{destination}'}}}}]}}"
        )
    };
    #[rustfmt::skip]
    let cases = [
        (timeout("kind: Dataplane, labels: {app: shop}"), ""),
        (timeout("kind: Dataplane, labels: {app: shpo}"), "mean app: shop?"),
        (timeout("kind: Dataplane, name: order"), "name: orders}?"),
        (timeout("kind: Dataplane, name: orders, sectionName: '81'"), "sectionName 81 not found"),
        (timeout("kind: MeshService, name: edge"), ""),
        (timeout("kind: MeshGateway, name: egde"), "name: edge}?"),
        (timeout("kind: MeshGateway, name: edge, tags: {port: x}"), "{port: x}"),
        (timeout("kind: MeshHTTPRoute, name: al"), "name: all}?"),
        (item("to", "kind: MeshService, name: orders"), ""),
        (item("to", "kind: MeshService, name: order"), "name: orders}?"),
        (item("to", "kind: MeshHTTPRoute, name: all"), "Name it in spec.targetRef"),
        (item("from", "kind: MeshService, name: egde"), "service: edge?"),
        (older("*", "*"), ""),
        (older("edge", "order"), "service: orders?"),
    ];
    let route =
        "{type: MeshHTTPRoute, name: all, spec: {targetRef: {kind: MeshGateway, name: edge}}}";
    for (policy, expected) in cases {
        let mut index = index();
        index.apply([
            resource(&sidecar("orders", "shop")),
            resource(route),
            resource(&policy),
        ]);
        let found = index.unmatched_references(&[]);
        assert_eq!(
            found.len(),
            usize::from(!expected.is_empty()),
            "{policy}: {found:?}"
        );
        assert!(
            found.iter().all(|one| one.reason.contains(expected)),
            "{found:?}"
        );
    }
}

#[test]
fn sidecar_counts_once_destination_of_policy_exists() {
    let client = "{type: Dataplane, name: client, networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: client}}], outbound: [{port: 81, tags: {kuma.io/service: orders}}]}}";
    for policy in [
        "{type: MeshTimeout, name: t, spec: {to: [{targetRef: {kind: MeshService, name: orders}, default: {idleTimeout: 1s}}]}}",
        "{type: Timeout, name: t, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: orders}}]}",
    ] {
        let mut index = index();
        let mut usage = PolicyUsage::default();
        index.apply([client, policy].map(resource));
        assert!(usage.update_unmatched(&index));
        for name in ["a", "client"] {
            usage.set_sidecar(&index, &super::id(name));
        }
        assert_eq!(usage.take_counts(), Some(Vec::new()));
        index.apply([resource(&sidecar("orders", "shop"))]);
        assert!(usage.update_unmatched(&index));
        assert_eq!(usage.take_counts(), Some(vec![(resource(policy).0, 0, 1)]));
    }
}
