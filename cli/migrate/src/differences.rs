//! Finds the resources of all zones that behave differently in a Torii zone than in a Kuma zone.
//!
//! The rules are in [`torii_status::kuma_differences`], because later writes are checked too.

mod denials;
mod zones;

use std::collections::BTreeMap;

use serde_json::Value;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, ResourceKey};
use torii_status::kuma_differences::{MeshFacts, Subject, mesh_of};

use self::zones::ZoneNames;
use super::imported::ImportedResource;
use super::options::{ImportOptions, StoredResources, ZoneRename};
use super::ownership;
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;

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
        let subject = Subject {
            kind: key.kind.as_str(),
            spec,
            mesh: meshes.get(mesh_of(key)).unwrap_or(&no_mesh),
            is_synced,
        };
        for description in subject.differences(options.is_takeover) {
            report.add(
                MigrationStatus::Differs,
                key,
                format!("{description}{suffix}"),
            );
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
    let with_zones = if is_multi_zone { documents } else { &[] };
    let mut zones = ZoneNames::new(with_zones.iter().chain(current));
    if is_global {
        report_references(&input, &zones, is_multi_zone, None, report);
    }
    let Some(rename) = options.rename() else {
        return;
    };
    zones.names.insert(rename.old);
    let zone_documents = zone_after_import(installation);
    let mut after = match installation.current {
        Some(current) => place(current, true, options),
        None => input,
    };
    after.retain(|placed| placed.zone != Some(rename.new));
    after.extend(zone_documents.iter().map(|document| PlacedDocument {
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
            let fields = fields
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>()
                .join(", ");
            let detail = format!(
                "names zone {zone} in {fields}, {effect} ({})",
                placed.owner()
            );
            report.add_by_name(MigrationStatus::Differs, &placed.document.key, detail);
        }
    }
}

fn collect_facts(documents: &[KumaDocument]) -> BTreeMap<&str, MeshFacts> {
    let mut meshes: BTreeMap<_, MeshFacts> = BTreeMap::new();
    for document in documents {
        let facts = meshes.entry(mesh_of(&document.key)).or_default();
        facts.add(&document.key, document.spec());
    }
    meshes
}
