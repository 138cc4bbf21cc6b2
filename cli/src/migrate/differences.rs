//! Finds the imported resources that behave differently in a Torii zone than in a Kuma zone.
//!
//! The rules follow `docs/reference/differences-from-kuma.md` and the DO lines of targetref. They
//! look at specs only, so a rule can match a resource whose traffic never shows the difference.

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::imported::ImportedResource;
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::{items, text};

/// What the rules need to know about the other resources of a mesh, including those of its zones.
#[derive(Default)]
struct MeshFacts<'a> {
    kinds: BTreeSet<&'a str>,
    listener_protocols: BTreeSet<&'a str>,
    has_mtls: bool,
    uses_egress: bool,
    /// Number of MeshHTTPRoutes with rules for gateways.
    gateway_routes: usize,
    /// Number of those routes that have each list of matches.
    matches: BTreeMap<String, usize>,
}

impl MeshFacts<'_> {
    fn has(&self, kind: &str) -> bool {
        self.kinds.contains(kind)
    }

    fn has_listener(&self, protocol: &str) -> bool {
        self.listener_protocols.contains(protocol)
    }
}

/// The resource that a rule examines.
struct Subject<'a> {
    kind: &'a str,
    spec: &'a Value,
    mesh: &'a MeshFacts<'a>,
    /// Whether Kuma's zones got the resource from a global control plane.
    is_synced: bool,
}

impl Subject<'_> {
    fn to(&self) -> impl Iterator<Item = &Value> {
        items(&self.spec["to"]).iter()
    }

    fn rules(&self) -> impl Iterator<Item = &Value> {
        self.to().flat_map(|to| items(&to["rules"]))
    }

    /// Returns whether the top-level target can select a gateway of the mesh (targetref §2.3).
    fn selects_gateways(&self) -> bool {
        let target = &self.spec["targetRef"];
        let types = items(&target["proxyTypes"]);
        let kinds = ["", "Mesh", "MeshSubset", "MeshGateway", "MeshHTTPRoute"];
        self.mesh.has("MeshGateway")
            && kinds.contains(&text(&target["kind"]))
            && (types.is_empty() || types.contains(&"Gateway".into()))
    }
}

/// Adds a row for each difference that can affect one of the resources.
pub(super) fn report(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    is_synced: bool,
    report: &mut MigrationReport,
) {
    let meshes = collect_facts(documents);
    let no_mesh = MeshFacts::default();
    for resource in resources {
        let (key, kind) = (resource.key(), resource.kind());
        let mesh = if kind == "Mesh" { &key.name } else { &key.mesh };
        let subject = Subject {
            kind,
            spec: resource.spec(),
            mesh: meshes.get(mesh.as_str()).unwrap_or(&no_mesh),
            is_synced,
        };
        for (kinds, applies, description) in rules::RULES {
            if (kinds.is_empty() || kinds.contains(&kind)) && applies(&subject) {
                report.add(MigrationStatus::Differs, key, *description);
            }
        }
    }
}

fn collect_facts(documents: &[KumaDocument]) -> BTreeMap<&str, MeshFacts<'_>> {
    let mut meshes: BTreeMap<_, MeshFacts<'_>> = BTreeMap::new();
    for document in documents {
        let (key, kind, spec) = (&document.key, document.kind(), document.spec());
        let mesh = if kind == "Mesh" { &key.name } else { &key.mesh };
        let facts = meshes.entry(mesh.as_str()).or_default();
        facts.kinds.insert(kind);
        facts.has_mtls |= !text(&spec["mtls"]["enabledBackend"]).is_empty();
        facts.uses_egress |= spec["routing"]["zoneEgress"] == true;
        let listeners = items(&spec["conf"]["listeners"]).iter();
        (facts.listener_protocols).extend(listeners.map(|listener| text(&listener["protocol"])));
        let matches: BTreeSet<_> = gateway_matches(spec).collect();
        facts.gateway_routes += usize::from(!matches.is_empty());
        for matches in matches {
            *facts.matches.entry(matches).or_default() += 1;
        }
    }
    meshes
}

/// Returns the gateway, hostnames and matches of each rule that a MeshHTTPRoute has for gateways.
fn gateway_matches(spec: &Value) -> impl Iterator<Item = String> {
    let gateway = text(&spec["targetRef"]["name"]);
    let to = items(&spec["to"]).iter();
    let to = to.filter(|to| to["targetRef"]["kind"] == "Mesh");
    to.flat_map(move |to| {
        let rules = items(&to["rules"]).iter();
        let matches = rules.filter_map(|rule| rule.get("matches"));
        matches.map(move |matches| format!("{gateway} {} {matches}", to["hostnames"]))
    })
}

/// Returns whether a policy names a Dataplane or a service resource. In a backend, a MeshService
/// without a port is a service tag (targetref §3.6).
fn refers_by_name(spec: &Value) -> bool {
    let names = |reference: &Value, kinds: &[&str]| {
        reference["name"].is_string() && kinds.contains(&text(&reference["kind"]))
    };
    let services = ["MeshService", "MeshExternalService", "MeshMultiZoneService"];
    let is_backend = |backend: &Value| {
        names(backend, &services) && (backend["kind"] != "MeshService" || has(backend, "port"))
    };
    names(&spec["targetRef"], &["Dataplane"])
        || (items(&spec["to"]).iter()).any(|to| names(&to["targetRef"], &services))
        || find(spec, "backendRefs", &|list| {
            items(list).iter().any(is_backend)
        })
        || find(spec, "backendRef", &is_backend)
}

/// Returns whether a field of this name is set, at any depth.
fn has(value: &Value, field: &str) -> bool {
    find(value, field, &|value| !value.is_null())
}

/// Returns whether a field of this name passes the test, at any depth.
fn find(value: &Value, field: &str, test: &dyn Fn(&Value) -> bool) -> bool {
    match value {
        Value::Object(fields) => (fields.iter())
            .any(|(name, value)| name == field && test(value) || find(value, field, test)),
        _ => items(value).iter().any(|item| find(item, field, test)),
    }
}
