//! Tests the label rules of Kuma 2.13 (kds §4.8) against recorded responses.

use super::{Labels, check, check_immutable, compute};
use crate::format::universal;
use crate::kind::{AdmissionContext, Kind as _, Mode};
use crate::kinds::{Dataplane, MeshGateway};
use crate::meta::ResourceKey;
use crate::registry;

fn labels<const N: usize>(pairs: [(&str, &str); N]) -> Labels {
    pairs
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

fn computed(yaml: &str, mode: &Mode) -> Labels {
    let resource = &universal::parse(yaml, "test.yaml").unwrap()[0].resource;
    let context = AdmissionContext {
        mode,
        mesh: &resource.key.mesh,
        name: &resource.key.name,
        create: true,
    };
    let validated = resource.kind.validate(&resource.spec, &context).unwrap();
    compute(
        resource.kind,
        &resource.key,
        &resource.labels,
        validated.labels,
        mode,
    )
}

fn invalid_fields<const N: usize>(pairs: [(&str, &str); N], mode: &Mode) -> Vec<String> {
    let key = ResourceKey::of::<MeshGateway>("default", "x");
    check(&MeshGateway::DESCRIPTOR, &key, &labels(pairs), mode)
        .into_iter()
        .map(|violation| violation.field)
        .collect()
}

fn east() -> Mode {
    Mode::Zone("east".to_owned())
}

#[test]
fn global_adds_only_mesh_label() {
    let yaml = "{type: MeshGateway, name: x, labels: {team: a}}";
    assert_eq!(
        computed(yaml, &Mode::Global),
        labels([("kuma.io/mesh", "default"), ("team", "a")])
    );
    assert_eq!(computed("{type: Mesh, name: x}", &Mode::Global), labels([]));
    assert_eq!(computed("{type: Zone, name: x}", &east()), labels([]));
}

#[test]
fn zone_adds_same_labels_as_kuma() {
    let gateway = labels([
        ("kuma.io/env", "universal"),
        ("kuma.io/mesh", "default"),
        ("kuma.io/origin", "zone"),
        ("kuma.io/zone", "east"),
    ]);
    assert_eq!(computed("{type: MeshGateway, name: zx}", &east()), gateway);
    for (networking, proxy_type) in [("gateway: {}", "gateway"), ("inbound: []", "sidecar")] {
        let mut expected = gateway.clone();
        expected.insert("kuma.io/proxy-type", proxy_type);
        let yaml = format!("{{type: Dataplane, name: d, networking: {{{networking}}}}}");
        assert_eq!(computed(&yaml, &east()), expected);
    }
}

#[test]
fn user_labels_must_match_control_plane_and_mesh() {
    let key = ResourceKey::of::<MeshGateway>("default", "x");
    let violations = check(
        &MeshGateway::DESCRIPTOR,
        &key,
        &labels([("kuma.io/origin", "zone")]),
        &Mode::Global,
    );
    assert_eq!(
        violations.to_string(),
        "labels[\"kuma.io/origin\"]: the origin label must be set to 'global'"
    );
    assert!(invalid_fields([("kuma.io/origin", "global")], &Mode::Global).is_empty());
    assert_eq!(
        invalid_fields([("kuma.io/origin", "global")], &east()),
        ["labels[\"kuma.io/origin\"]"]
    );
    assert_eq!(
        invalid_fields([("kuma.io/zone", "west")], &east()),
        ["labels[\"kuma.io/zone\"]"]
    );
    assert!(
        invalid_fields(
            [("kuma.io/zone", "east"), ("kuma.io/origin", "zone")],
            &east()
        )
        .is_empty()
    );
    assert_eq!(
        invalid_fields([("kuma.io/mesh", "other")], &east()),
        ["labels[\"kuma.io/mesh\"]"]
    );
}

#[test]
fn label_syntax_follows_kubernetes() {
    let long = "a".repeat(63);
    assert!(
        invalid_fields(
            [("a.b/c_d.E-1", "x"), ("a", ""), (&long, &long)],
            &Mode::Global
        )
        .is_empty()
    );
    let too_long = "a".repeat(64);
    for invalid in ["", "-a", "a-", "a b", "/a", "A.b/c", "a/b/c", &too_long] {
        assert_eq!(
            invalid_fields([(invalid, "x")], &Mode::Global).len(),
            1,
            "{invalid}"
        );
    }
    for invalid in ["-a", "a b", "ä", &too_long] {
        assert_eq!(
            invalid_fields([("a", invalid)], &Mode::Global),
            ["labels[\"a\"]"],
            "{invalid}"
        );
    }
    assert!(invalid_fields([("kuma.io/display-name", &too_long)], &Mode::Global).is_empty());
}

#[test]
fn workload_must_be_dns_label() {
    let key = ResourceKey::of::<Dataplane>("default", "d");
    let check = |workload| {
        check(
            &Dataplane::DESCRIPTOR,
            &key,
            &labels([("kuma.io/workload", workload)]),
            &east(),
        )
    };
    assert!(check("web-1").is_empty());
    assert!(!check("1web").is_empty());
    assert!(registry::by_name("Dataplane").is_some());
}

#[test]
fn origin_zone_and_display_name_are_immutable() {
    let before = labels([
        ("kuma.io/origin", "zone"),
        ("kuma.io/zone", "east"),
        ("team", "a"),
    ]);
    assert!(check_immutable(&before, &before).is_empty());
    assert!(check_immutable(&labels([]), &before).is_empty());
    let after = labels([("kuma.io/origin", "zone"), ("kuma.io/zone", "west")]);
    assert_eq!(
        check_immutable(&before, &after)
            .iter()
            .map(|v| v.field.as_str())
            .collect::<Vec<_>>(),
        ["labels[\"kuma.io/zone\"]"]
    );
    assert_eq!(check_immutable(&before, &labels([])).iter().count(), 2);
}

#[test]
fn json_kind_written_in_zone_requires_origin_label() {
    let kind = &registry::by_name("MeshTimeout").unwrap().descriptor;
    let key = ResourceKey::new("MeshTimeout", "default", "x");
    let zone = labels([("kuma.io/origin", "zone")]);
    assert!(check(kind, &key, &zone, &east()).is_empty());
    assert!(check(kind, &key, &labels([]), &Mode::Global).is_empty());
    assert_eq!(
        check(kind, &key, &labels([]), &east()).to_string(),
        "labels[\"kuma.io/origin\"]: the origin label must be set to 'zone'"
    );
}

#[test]
fn kind_that_only_zones_own_needs_no_origin_label() {
    for name in ["MeshService", "MeshZoneAddress", "Workload"] {
        let kind = registry::by_name(name).unwrap();
        let key = ResourceKey::new(name, "default", "x");
        assert!(check(&kind.descriptor, &key, &labels([]), &east()).is_empty());
        let computed = compute(kind, &key, &labels([]), Vec::new(), &east());
        assert_eq!(computed.get("kuma.io/origin"), Some("zone"), "{name}");
    }
}
