//! Finds the resources of all zones that behave differently in a Torii zone than in a Kuma zone.
//!
//! The rules follow `docs/reference/differences-from-kuma.md` and the DO lines of targetref. They
//! look at specs only, so a rule can match a resource whose traffic never shows the difference.

mod denials;
mod rules;
mod zones;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, ResourceKey};

use self::zones::ZoneNames;
use super::imported::ImportedResource;
use super::options::{ImportOptions, StoredResources, ZoneRename};
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::{items, ownership, text};

/// The resources that exist around an import.
pub(super) struct Installation<'a> {
    /// The input.
    pub(super) documents: &'a [KumaDocument],
    pub(super) is_multi_zone: bool,
    /// The part of the input that is written.
    pub(super) imported: &'a [ImportedResource],
    pub(super) stored: &'a StoredResources,
    /// What Torii's global control plane has now. Kuma's gets no changes once the zones have moved.
    pub(super) current: Option<&'a [KumaDocument]>,
    pub(super) options: &'a ImportOptions,
}

/// A document, and the control plane that it belongs to.
#[derive(Clone, Copy)]
struct PlacedDocument<'a> {
    document: &'a KumaDocument,
    /// See [`ownership::zone_of`].
    zone: Option<&'a str>,
}

impl PlacedDocument<'_> {
    /// Says where the document can be edited.
    fn owner(self) -> String {
        match (self.zone, &self.document.namespace) {
            (None, _) => "at the global control plane".to_owned(),
            (Some(""), _) => "in its zone".to_owned(),
            (Some(zone), None) => format!("in zone {zone}"),
            (Some(zone), Some(namespace)) => format!("in namespace {namespace} of zone {zone}"),
        }
    }
}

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

/// Adds a row for each difference that can affect a resource, whether it is imported or not.
pub(super) fn report(installation: &Installation<'_>, report: &mut MigrationReport) {
    let Installation {
        documents,
        is_multi_zone,
        options,
        ..
    } = *installation;
    let meshes = collect_facts(documents);
    let no_mesh = MeshFacts::default();
    let mut apply_rules = |key: &ResourceKey, spec: &Value, is_synced: bool, suffix: &str| {
        let kind = key.kind.as_str();
        let mesh = if kind == "Mesh" { &key.name } else { &key.mesh };
        let mesh = meshes.get(mesh.as_str()).unwrap_or(&no_mesh);
        let subject = Subject {
            kind,
            spec,
            mesh,
            is_synced,
        };
        for (kinds, applies, description) in rules::RULES {
            if (kinds.is_empty() || kinds.contains(&kind)) && applies(&subject) {
                report.add(
                    MigrationStatus::Differs,
                    key,
                    format!("{description}{suffix}"),
                );
            }
        }
    };
    let is_global = options.mode == Mode::Global;
    for resource in installation.imported {
        apply_rules(
            resource.key(),
            resource.spec(),
            is_multi_zone && is_global,
            "",
        );
    }
    let input = place(documents, is_multi_zone, options);
    // The zones' own resources move later, or never pass through this command.
    for placed in input
        .iter()
        .filter(|placed| is_global && placed.zone.is_some())
    {
        let suffix = format!(" ({})", placed.owner());
        apply_rules(&placed.document.key, placed.document.spec(), false, &suffix);
    }

    let current = installation.current.unwrap_or_default();
    let with_zones = documents.iter().filter(|_| is_multi_zone);
    let mut zones = ZoneNames::new(with_zones.chain(current));
    if is_global {
        report_references(&input, &zones, is_multi_zone, None, report);
    }
    let Some(rename) = options.rename() else {
        return;
    };
    zones.names.insert(rename.old);
    let own = zone_after_import(installation);
    let mut after = match installation.current {
        Some(current) => place(current, true, options),
        None => input,
    };
    after.retain(|placed| placed.zone != Some(rename.new));
    after.extend(own.iter().map(|document| PlacedDocument {
        document,
        zone: Some(rename.new),
    }));
    report_references(&after, &zones, is_multi_zone, Some(rename), report);
    denials::report(&after, rename, report);
}

/// Returns the configuration among `documents` that is in the selected meshes.
fn place<'a>(
    documents: &'a [KumaDocument],
    is_multi_zone: bool,
    options: &ImportOptions,
) -> Vec<PlacedDocument<'a>> {
    documents
        .iter()
        .filter(|document| {
            ownership::is_configuration(document)
                && ownership::is_in_selected_mesh(document, options)
        })
        .map(|document| PlacedDocument {
            document,
            zone: ownership::zone_of(document, is_multi_zone),
        })
        .collect()
}

/// Returns the resources that a Torii zone owns once the import is written.
fn zone_after_import(installation: &Installation<'_>) -> Vec<KumaDocument> {
    let options = installation.options;
    let mut values: BTreeMap<_, _> = installation.stored.iter().collect();
    for resource in installation.imported {
        values.insert(resource.key(), &resource.document);
    }
    values
        .into_values()
        .filter(|value| value["labels"][label::ORIGIN] == ORIGIN_ZONE)
        .map(|value| KumaDocument::new(String::new(), value.clone(), &options.system_namespace))
        .filter(|document| {
            ownership::is_configuration(document)
                && ownership::is_in_selected_mesh(document, options)
        })
        .collect()
}

/// Adds a row for each resource that names a zone. With `rename`, only the old zone counts.
fn report_references(
    documents: &[PlacedDocument<'_>],
    zones: &ZoneNames<'_>,
    is_multi_zone: bool,
    rename: Option<ZoneRename<'_>>,
    report: &mut MigrationReport,
) {
    for placed in documents {
        let references = zones.references(placed.document, is_multi_zone && placed.zone.is_none());
        for (zone, fields) in &references {
            let effect = match rename {
                None => "which does not match a Torii zone with another name".to_owned(),
                Some(ZoneRename { old, .. }) if old != zone => continue,
                Some(ZoneRename { new, .. }) if references.contains_key(new) => {
                    format!("and also names {new}")
                }
                Some(ZoneRename { new, .. }) => format!("which does not match {new}"),
            };
            let fields = Vec::from_iter(fields.iter().map(String::as_str)).join(", ");
            let detail = format!(
                "names zone {zone} in {fields}, {effect} ({})",
                placed.owner()
            );
            report.add_by_name(MigrationStatus::Differs, &placed.document.key, detail);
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
        facts
            .listener_protocols
            .extend(listeners.map(|listener| text(&listener["protocol"])));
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
        let matches = items(&to["rules"])
            .iter()
            .filter_map(|rule| rule.get("matches"));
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
        || items(&spec["to"])
            .iter()
            .any(|to| names(&to["targetRef"], &services))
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
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| name == field && test(value) || find(value, field, test)),
        _ => items(value).iter().any(|item| find(item, field, test)),
    }
}
