//! Tests of selection, order and merging.

use serde_json::{Value, json};

use super::*;
use crate::format::universal;
use crate::kinds::{MeshHTTPRoute, MeshProxyPatch, MeshTimeout};
use crate::meta::{Resource, Stamp};
use crate::tags::{SERVICE, Tags};

/// Builds a table from the `type`, `name`, `labels` and `spec` of each policy.
fn table(policies: &[String]) -> PolicyTable {
    let mut table = PolicyTable::default();
    for text in policies {
        let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
        let resource = Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let policy = parsed.kind.decode_target_ref_policy(&resource);
        assert_eq!(table.put(&resource.key, policy).len(), 1);
    }
    table
}

/// Returns a MeshTimeout with one `to` item for each pair of a target and a connection timeout.
fn timeout(name: &str, labels: &str, target: &str, items: &[(&str, &str)]) -> String {
    let items = items
        .iter()
        .map(|(target, timeout)| {
            format!("{{targetRef: {{{target}}}, default: {{connectionTimeout: {timeout}}}}}")
        })
        .collect::<Vec<_>>()
        .join(", ");
    format!(
        "{{type: MeshTimeout, name: {name}, labels: {{{labels}}}, spec: {{targetRef: {{{target}}}, to: [{items}]}}}}"
    )
}

fn identity(name: &str, labels: &[(&str, &str)]) -> ResourceIdentity {
    ResourceIdentity {
        name: name.to_owned(),
        labels: labels.iter().copied().collect(),
    }
}

/// Returns the policies of the inbound `http` of `web-1`, or of a listener of a gateway.
fn matching(table: &PolicyTable, role: ProxyRole<'_>) -> MatchedPolicies {
    let labels = [
        ("app", "web"),
        ("kuma.io/zone", "east"),
        ("k8s.kuma.io/namespace", "shop"),
    ];
    table.matching(&[Attachment {
        proxy: ProxyAttributes {
            identity: &identity("web-1", &labels),
            zone: "east",
            role,
        },
        tags: &Tags::from([(SERVICE.to_owned(), "web".to_owned())]),
        inbound: Some(("http", 80)),
    }])
}

fn connection_timeout(layers: &[Layer<'_>]) -> Value {
    merge_json(layers.iter().map(|layer| &layer.item.default))["connectionTimeout"].clone()
}

const MESH: &str = "kind: Mesh";

#[test]
fn top_level_target_selects_sidecars_and_gateways() {
    let consumer = "kuma.io/policy-role: consumer, k8s.kuma.io/namespace";
    let producer = "kuma.io/policy-role: producer, k8s.kuma.io/namespace";
    let west = "kuma.io/origin: zone, kuma.io/zone: west";
    for (labels, target, expected) in [
        ("", MESH, (true, true)),
        ("", "kind: Mesh, proxyTypes: [Gateway]", (false, true)),
        (
            "",
            "kind: MeshSubset, tags: {kuma.io/service: '*'}",
            (true, true),
        ),
        ("", "kind: MeshSubset, tags: {version: '*'}", (false, false)),
        ("", "kind: MeshService, name: web", (true, true)),
        ("", "kind: MeshGateway, name: edge", (false, true)),
        ("", "kind: MeshGateway, name: other", (false, false)),
        ("", "kind: Dataplane", (true, false)),
        (
            "",
            "kind: Dataplane, labels: {app: web}, sectionName: http",
            (true, false),
        ),
        (
            "",
            "kind: Dataplane, labels: {app: web}, sectionName: raw",
            (false, false),
        ),
        (
            "",
            "kind: Dataplane, name: web-1, namespace: shop",
            (true, false),
        ),
        ("", "kind: Dataplane, name: web-1", (false, false)),
        ("kuma.io/effect: shadow", MESH, (false, false)),
        (&format!("{consumer}: shop"), MESH, (true, true)),
        (&format!("{consumer}: other"), MESH, (false, false)),
        (west, MESH, (false, false)),
        // The label does not make a policy for the whole mesh a producer.
        (&format!("{producer}: shop"), MESH, (true, true)),
        (&format!("{producer}: other"), MESH, (false, false)),
        ("kuma.io/policy-role: producer", MESH, (false, false)),
        (
            &format!("kuma.io/origin: global, kuma.io/zone: west, {producer}: shop"),
            MESH,
            (false, false),
        ),
    ] {
        let table = table(&[timeout("t", labels, target, &[(MESH, "1s")])]);
        let selects = |role| !matching(&table, role).is_empty();
        let actual = (
            selects(ProxyRole::Sidecar),
            selects(ProxyRole::BuiltinGateway("edge")),
        );
        assert_eq!(actual, expected, "{labels}; {target}");
    }
}

#[test]
fn policies_are_ordered_by_target_origin_role_and_name() {
    let expected = [
        ("z", "kuma.io/origin: global", MESH),
        ("a", "kuma.io/origin: global", MESH),
        ("zone", "kuma.io/origin: zone", MESH),
        (
            "zz-role",
            "kuma.io/origin: zone, kuma.io/policy-role: workload-owner, k8s.kuma.io/namespace: shop",
            MESH,
        ),
        ("by-labels", "", "kind: Dataplane, labels: {app: web}"),
        (
            "by-name",
            "",
            "kind: Dataplane, name: web-1, namespace: shop",
        ),
        ("subset", "kuma.io/origin: global", "kind: MeshSubset"),
    ];
    let policies = expected.map(|(name, labels, target)| timeout(name, labels, target, &[]));
    let matched = matching(&table(&policies), ProxyRole::Sidecar);
    let names: Vec<_> = matched.iter().map(|policy| &*policy.key.name).collect();
    assert_eq!(names, expected.map(|(name, ..)| name));
}

#[test]
fn specific_item_wins_for_a_stored_service_but_not_for_a_tag() {
    let items = [
        ("kind: MeshService, name: db, sectionName: sql", "3s"),
        ("kind: MeshService, name: db", "2s"),
        (MESH, "1s"),
    ];
    let matched = matching(
        &table(&[timeout("t", "", MESH, &items)]),
        ProxyRole::Sidecar,
    );
    let to = |destination| connection_timeout(&matched.to_layers("MeshTimeout", destination, &[]));
    let [local, remote] = ["east", "west"].map(|zone| identity("db", &[("kuma.io/zone", zone)]));
    let port = |identity, port_name| Destination::Resource {
        kind: TargetKind::MeshService,
        identity,
        port: 5432,
        port_name,
        zone: "east",
    };
    assert_eq!(to(port(&local, "sql")), "3s");
    assert_eq!(to(port(&local, "admin")), "2s");
    assert_eq!(to(port(&remote, "sql")), "1s");
    assert_eq!(
        to(Destination::Tagged {
            service: "db",
            zone: "east"
        }),
        "1s"
    );
}

#[test]
fn policy_for_a_route_applies_only_to_its_rules() {
    let route = "kind: MeshHTTPRoute, name: orders";
    let table = table(&[
        "{type: MeshHTTPRoute, name: orders, spec: {}}".to_owned(),
        timeout("all", "", MESH, &[(MESH, "1s")]),
        timeout("route", "", route, &[(MESH, "2s")]),
    ]);
    let matched = matching(&table, ProxyRole::BuiltinGateway("edge"));
    let to = |routes| matched.to::<MeshTimeout>(Destination::Any, routes).unwrap();
    assert_eq!(connection_timeout(to(&[]).layers()), "1s");
    let origin = to(matched.of_kind::<MeshHTTPRoute>()).origin("connectionTimeout");
    assert_eq!(origin.policy.key.name, "route");
    assert_eq!(origin.field, "spec.to[0].default.connectionTimeout");
}

#[test]
fn objects_merge_lists_replace_and_append_lists_concatenate() {
    let first = json!({"a": {"x": 1, "y": 1}, "list": [1], "appendMatch": [1]});
    let second = json!({"a": {"y": 2}, "list": [], "appendMatch": [2]});
    assert_eq!(
        merge_json([&first, &second]),
        json!({"a": {"x": 1, "y": 2}, "list": [], "appendMatch": [1, 2]})
    );
}

#[test]
fn undecodable_policy_is_matched_without_entries() {
    let text = "{type: MeshProxyPatch, name: p, spec: {targetRef: {kind: Future}, default: {}}}";
    let matched = matching(&table(&[text.to_owned()]), ProxyRole::Sidecar);
    let invalid = matched.of_kind::<MeshProxyPatch>()[0].invalid.clone();
    assert!(
        invalid
            .unwrap()
            .to_string()
            .starts_with("spec.targetRef.kind: unknown variant")
    );
    assert!(matched.proxy::<MeshProxyPatch>().is_none());
}

/// Returns the policies of `web-1` in `shop`, given a producer of `namespace` in `zone`.
fn with_producer(namespace: &str, zone: &str, target: &str) -> MatchedPolicies {
    let labels = format!(
        "kuma.io/policy-role: producer, k8s.kuma.io/namespace: {namespace}, kuma.io/zone: {zone}"
    );
    let policy = timeout("t", &labels, MESH, &[(target, "1s")]);
    matching(&table(&[policy]), ProxyRole::Sidecar)
}

#[test]
fn producer_applies_elsewhere_only_to_services_of_its_namespace() {
    let applies = |(namespace, zone), name: &str, destination: Destination<'_>| {
        let matched = with_producer(namespace, zone, &format!("kind: MeshService, name: {name}"));
        !matched
            .to_layers("MeshTimeout", destination, &[])
            .is_empty()
    };
    let local = ("shop", "east");
    let foreign = ("bank", "east");
    let remote = ("shop", "west");
    for (producer, service, expected) in [
        (foreign, "db_bank_svc_80", true),
        (remote, "db_shop_svc_80", true),
        (foreign, "db_data_svc_80", false),
        (foreign, "db", false),
        (remote, "db", false),
        (local, "db", true),
        (local, "db_data_svc_80", true),
    ] {
        let zone = "east";
        let actual = applies(producer, service, Destination::Tagged { service, zone });
        assert_eq!(actual, expected, "{producer:?} {service}");
    }
    let bank = ("k8s.kuma.io/namespace", "bank");
    let west = ("kuma.io/zone", "west");
    for (producer, name, labels, expected) in [
        (foreign, "db", &[bank][..], true),
        (foreign, "db_bank_svc_80", &[bank], true),
        (("bank", "west"), "db", &[bank, west], true),
        (foreign, "db_bank_svc_80", &[bank, west], false),
        (("data", "east"), "db_bank_svc_80", &[bank], false),
        (foreign, "db", &[], false),
        (local, "db", &[], true),
    ] {
        let destination = Destination::Resource {
            kind: TargetKind::MeshService,
            identity: &identity("db", labels),
            port: 80,
            port_name: "80",
            zone: "east",
        };
        let actual = applies(producer, name, destination);
        assert_eq!(actual, expected, "{producer:?} {name} {labels:?}");
    }
}

#[test]
fn producer_applies_elsewhere_only_to_routes_of_its_namespace() {
    for (namespace, route_labels, expected) in [
        ("bank", "k8s.kuma.io/namespace: bank", true),
        ("bank", "k8s.kuma.io/namespace: data", false),
        ("bank", "", false),
        ("shop", "", true),
    ] {
        let route =
            format!("{{type: MeshHTTPRoute, name: r, labels: {{{route_labels}}}, spec: {{}}}}");
        let routes = table(&[route]);
        let routes = routes.effective().of_kind::<MeshHTTPRoute>();
        let matched = with_producer(namespace, "east", "kind: MeshHTTPRoute, name: r");
        let service = "db";
        let zone = "east";
        let layers =
            matched.to_layers("MeshTimeout", Destination::Tagged { service, zone }, routes);
        assert_eq!(!layers.is_empty(), expected, "{namespace} {route_labels}");
    }
}

#[test]
fn producer_route_attracts_no_policy_to_gateways() {
    let table = table(&[
        "{type: MeshHTTPRoute, name: r, labels: {kuma.io/policy-role: producer, k8s.kuma.io/namespace: bank}, \
         spec: {to: [{targetRef: {kind: MeshService, name: db}}]}}".to_owned(),
        timeout("t", "", "kind: MeshHTTPRoute, name: r", &[(MESH, "2s")]),
    ]);
    let count = |role| matching(&table, role).of_kind::<MeshTimeout>().len();
    assert_eq!(count(ProxyRole::Sidecar), 1);
    assert_eq!(count(ProxyRole::BuiltinGateway("edge")), 0);
}
