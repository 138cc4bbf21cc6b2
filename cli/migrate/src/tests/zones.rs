//! Tests of references to a Kuma zone, and of the checks before `east-2` replaces `east`.

use torii_resource::Mode;

use super::{Imported, ZONES, import, import_with_current};
use crate::options::StoredResources;

const API: &str = "{kind: Dataplane, labels: {app: api}}";
const ALL: &str = "{kind: Mesh}";

/// Returns a resource as the global control plane lists it. `zone` is empty for its own.
fn resource(kind: &str, name: &str, zone: &str, fields: &str) -> String {
    let metadata = match zone {
        "" => format!("name: {name}"),
        _ => format!(
            "name: {name}-2b4c5d6f7v8w9x2z, labels: {{kuma.io/origin: zone, kuma.io/zone: {zone}, kuma.io/display-name: {name}}}"
        ),
    };
    format!("{{type: {kind}, mesh: default, {metadata}, {fields}}}")
}

fn permission(name: &str, zone: &str, target: &str, from: &[&str]) -> String {
    let spec = format!("spec: {{targetRef: {target}, from: [{}]}}", from.join(", "));
    resource("MeshTrafficPermission", name, zone, &spec)
}

fn web_in(zone: &str, action: &str) -> String {
    format!(
        "{{targetRef: {{kind: MeshSubset, tags: {{kuma.io/service: web, kuma.io/zone: {zone}}}}}, default: {{action: {action}}}}}"
    )
}

fn everyone(action: &str) -> String {
    format!("{{targetRef: {ALL}, default: {{action: {action}}}}}")
}

/// Imports `east` into `east-2`. `current` is at Torii's global control plane.
fn replace_east(input: &[&str], current: Option<&[&str]>) -> Imported {
    let mode = Mode::Zone("east-2".to_owned());
    let stored = StoredResources::new();
    import_with_current(mode, &[&[ZONES], input].concat(), &stored, current)
}

fn is_uncovered(documents: &[&str]) -> bool {
    replace_east(documents, None).has("Uncovered", "")
}

#[test]
fn denial_of_another_zone_is_listed_and_prevents_import() {
    let deny = permission("deny", "west", API, &[&web_in("east", "Deny")]);
    let global = import(&[ZONES, &deny]);
    let row = "Differs MeshTrafficPermission default/deny";
    global.assert_row(
        row,
        "names zone east in spec.from[0].targetRef.tags.kuma.io/zone",
    );
    global.assert_row(row, "Kuma ignores the policy (in zone west)");
    assert!(!global.has("Uncovered", ""));

    let zone = replace_east(&[&deny], None);
    zone.assert_row(row, "does not match east-2 (in zone west)");
    zone.assert_row(
        "Uncovered MeshTrafficPermission default/deny: spec.from[0]",
        "repeat the entry for east-2 right after it, in zone west",
    );
}

#[test]
fn every_form_of_reference_is_listed_by_name() {
    let east = "{kuma.io/service: web, kuma.io/zone: east}";
    let route = |backend: &str| {
        format!("spec: {{to: [{{rules: [{{default: {{backendRefs: [{backend}]}}}}]}}]}}")
    };
    let patch = |name: &str| {
        format!(
            "spec: {{default: {{appendModifications: [{{cluster: {{match: {{name: '{name}'}}}}}}]}}}}"
        )
    };
    let cases = [
        ("MeshTimeout", "spec: {targetRef: {kind: Dataplane, labels: {kuma.io/zone: east}}}".to_owned()),
        ("TrafficLog", format!("sources: [{{match: {east}}}]")),
        ("MeshHTTPRoute", route(&format!("{{kind: MeshServiceSubset, tags: {east}}}"))),
        ("MeshHTTPRoute", route("{kind: MeshService, name: web-2b4c5d6f7v8w9xzz}")),
        ("MeshLoadBalancingStrategy", "spec: {to: [{default: {localityAwareness: {crossZone: {failover: [{to: {zones: [north, east]}}]}}}}]}".to_owned()),
        ("Mesh", format!("constraints: {{dataplaneProxy: {{requirements: [{{tags: {east}}}]}}}}")),
        ("Dataplane", format!("networking: {{outbound: [{{tags: {east}}}]}}")),
        ("MeshTrust", "spec: {trustDomain: default.east.mesh.local}".to_owned()),
        ("MeshTimeout", "spec: {rules: [{matches: [{spiffeID: {value: 'spiffe://east/web'}}]}]}".to_owned()),
        ("ExternalService", "networking: {address: 'web.svc.east.mesh.local:80'}".to_owned()),
        ("MeshProxyPatch", patch("kri_msvc_default_east__web_80")),
        ("MeshProxyPatch", patch("default_web__east_msvc_80")),
        ("MeshProxyPatch", patch("web{kuma.io/zone=east}")),
        ("Secret", "labels: {torii.io/zones: 'west,east'}".to_owned()),
        ("MeshExternalService", "labels: {kuma.io/zone: east}".to_owned()),
    ];
    let service = "{type: MeshService, mesh: default, name: web-2b4c5d6f7v8w9xzz, labels: {kuma.io/zone: east, kuma.io/managed-by: x}}";
    for (kind, fields) in cases {
        let names = ["first", "second", "third"];
        let documents = names
            .map(|name| resource(kind, name, "", &fields))
            .join("\n---\n");
        let documents = [ZONES, service, &documents];
        for report in [import(&documents), replace_east(&documents, None)] {
            let rows = report
                .table
                .lines()
                .filter(|row| row.contains("names zone east"));
            assert_eq!(rows.count(), names.len(), "{fields}\n{}", report.table);
        }
    }
}

#[test]
fn own_zone_and_similar_text_are_not_references() {
    let documents = [
        resource(
            "Dataplane",
            "a",
            "east",
            "networking: {inbound: [{tags: {kuma.io/zone: east}}]}",
        ),
        resource(
            "MeshGateway",
            "b",
            "east",
            "kri: kri_mgw_default_east__b_, conf: {}",
        ),
        resource(
            "TrafficLog",
            "c",
            "",
            "sources: [{match: {kuma.io/zone: '*', kuma.io/service: web_east_svc_80}}]",
        ),
        resource(
            "MeshTimeout",
            "d",
            "",
            "spec: {a: [/east, web.eastern.test, web.east-2.test, 'spiffe://default/east']}",
        ),
    ];
    let report = import(&[ZONES, &documents.join("\n---\n")]);
    assert!(!report.has("Differs", "names zone"), "{}", report.table);
}

#[test]
fn denial_is_covered_only_where_it_stays_in_effect() {
    let old = web_in("east", "Deny");
    let new = web_in("east-2", "Deny");
    let allow = everyone("Allow");
    let deny = everyone("Deny");
    let in_west = |name, from: &[&str]| permission(name, "west", API, from);
    assert!(!is_uncovered(&[&in_west("a", &[&allow, &old, &new])]));
    assert!(!is_uncovered(&[&in_west("a", &[&deny, &old])]));
    assert!(!is_uncovered(&[&in_west("a", &[&web_in("east", "Allow")])]));
    assert!(is_uncovered(&[&in_west("a", &[&new, &allow, &old])]));

    let original = in_west("m", &[&allow, &old]);
    let stronger = in_west("a", &[&new]);
    assert!(!is_uncovered(&[&original, &stronger]));
    for ineffective in [
        in_west("z", &[&new]),
        in_west("a", &[&web_in("east-2", "AllowWithShadowDeny")]),
        stronger.replace("kuma.io/origin", "kuma.io/effect: shadow, kuma.io/origin"),
        stronger.replace("kuma.io/zone: west", "kuma.io/zone: north"),
        stronger.replace("mesh: default", "mesh: other"),
        stronger.replace("app: api", "app: db"),
        stronger.replace("service: web", "service: batch"),
    ] {
        assert!(is_uncovered(&[&original, &ineffective]), "{ineffective}");
    }
}

#[test]
fn other_restrictions_need_an_equivalent_for_new_zone() {
    let in_zone = |zone| format!("{{kind: Dataplane, labels: {{kuma.io/zone: {zone}}}}}");
    let policies = |zone| {
        let tls = format!(
            "spec: {{targetRef: {}, rules: [{{default: {{mode: Strict}}}}]}}",
            in_zone(zone)
        );
        let by_id = format!(
            "spec: {{rules: [{{default: {{deny: [{{spiffeID: {{type: Prefix, value: 'spiffe://default.{zone}.mesh.local'}}}}]}}}}]}}"
        );
        [
            permission(zone, "", &in_zone(zone), &[&everyone("Deny")]),
            permission(zone, "east", &in_zone(zone), &[&everyone("Deny")]),
            resource("MeshTLS", zone, "", &tls),
            resource("MeshTrafficPermission", zone, "west", &by_id),
        ]
    };
    for (old, new) in policies("east").iter().zip(&policies("east-2")) {
        assert!(is_uncovered(&[old]) && !is_uncovered(&[old, new]), "{old}");
    }
    for (template, field) in [
        (
            "{type: Mesh, name: m, constraints: {dataplaneProxy: {restrictions: [LIST]}}}",
            "tags",
        ),
        (
            "{type: TrafficPermission, mesh: m, name: p, destinations: [LIST]}",
            "match",
        ),
    ] {
        let [old, new] =
            ["east", "east-2"].map(|zone| format!("{{{field}: {{kuma.io/zone: {zone}}}}}"));
        assert!(is_uncovered(&[&template.replace("LIST", &old)]));
        assert!(!is_uncovered(&[
            &template.replace("LIST", &format!("{old}, {new}"))
        ]));
    }
}

#[test]
fn changes_since_zones_left_kuma_are_taken_into_account() {
    let old = web_in("east", "Deny");
    let new = web_in("east-2", "Deny");
    let versions =
        |zone| [&[&*old][..], &[&old, &new]].map(|from| permission("deny", zone, API, from));
    let [before, extended] = versions("west");
    assert!(!replace_east(&[&before], Some(&[&extended])).has("Uncovered", ""));
    replace_east(&[], Some(&[&before])).assert_row("Uncovered", "in zone west");

    let [before, extended] = versions("east");
    let outdated = replace_east(&[&before], Some(&[&extended]));
    outdated.assert_row("Uncovered", "in zone east-2");
    for report in [outdated, replace_east(&[], Some(&[&extended]))] {
        report.assert_row("Missing MeshTrafficPermission default/deny", "--from");
    }
    let latest = replace_east(&[&extended], Some(&[&extended]));
    assert!(
        !latest.has("Uncovered", "") && !latest.has("Missing", ""),
        "{}",
        latest.table
    );
}
