//! Turns Kuma's documents into one batch for Torii, and reports on each of them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::{Value, json};
use similar::TextDiff;
use torii_client::BatchResponse;
use torii_resource::Outcome;
use torii_resource::defaults::default_policies;
use torii_resource::format::Strictness;
use torii_resource::json_kind::UNKNOWN_FIELD;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, ResourceKey, registry};
use torii_zone::{KUMA_BATCHES_SECRET, KUMA_IMPORT_SECRET};

use super::imported::{self, ImportedResource};
use super::options::{ACCESS_KINDS, ImportOptions, StoredResources};
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::{credentials, differences, missing, ownership, single_zone, takeover};

/// An import that has not been written.
pub struct ImportPlan<'a> {
    documents: &'a [KumaDocument],
    stored: &'a StoredResources,
    options: &'a ImportOptions,
    is_multi_zone: bool,
    resources: Vec<ImportedResource>,
    /// Why the import adds a resource that Kuma does not have.
    added: BTreeMap<ResourceKey, String>,
    report: MigrationReport,
}

impl<'a> ImportPlan<'a> {
    /// Validates each document on its own. The control plane checks the rest in a dry run.
    pub fn new(
        documents: &'a [KumaDocument],
        stored: &'a StoredResources,
        options: &'a ImportOptions,
    ) -> Self {
        let mut plan = Self {
            documents,
            stored,
            options,
            is_multi_zone: options.is_takeover || ownership::is_multi_zone(documents),
            resources: Vec::new(),
            added: BTreeMap::new(),
            report: MigrationReport::default(),
        };
        // Of equally specific source/destination policies the newest wins, then the first by name
        // (policies §1.4). A batch creates its resources in order.
        let mut ordered: Vec<_> = documents.iter().collect();
        ordered.sort_by_key(|document| (document.created, Reverse(&document.key.name)));
        let mut seen: BTreeMap<_, &KumaDocument> = BTreeMap::new();
        let mut invalid = BTreeMap::new();
        for document in ordered {
            let key = &document.key;
            if let Some(reason) = ownership::skip_reason(document, options, plan.is_multi_zone) {
                plan.report.add(MigrationStatus::Skipped, key, reason);
                continue;
            }
            let added = match seen.insert(key, document) {
                _ if document.kind().is_empty() => Err("is not a resource".to_owned()),
                Some(other) if other.value == document.value => Ok(()),
                Some(other) => Err(format!("differs from the one in {}", other.location)),
                None => plan.add(document),
            };
            if let Err(reason) = added {
                let reason = format!("{}: {reason}", document.location);
                let reasons: &mut Vec<_> = invalid.entry(key.clone()).or_default();
                reasons.push(reason);
            }
        }
        plan.remove_invalid(&invalid);
        if options.is_takeover {
            takeover::apply_node_metadata(documents, &mut plan.resources);
        }
        plan
    }

    fn add(&mut self, document: &KumaDocument) -> Result<(), String> {
        let key = &document.key;
        let mode = &self.options.mode;
        if registry::by_name(document.kind()).is_none() {
            if let Some(name) = intended_kind(document.kind()) {
                return Err(format!("unknown kind, did you mean {name}?"));
            }
            return self.archive(document, "unknown kind, which has no effect");
        }
        let (mut resource, unknown) =
            ImportedResource::convert(document, self.stored.get(key), mode)?;
        if let Some(kept) = credentials::merge(&mut resource, self.stored, mode)? {
            let reason = "Torii's own key, so that the tokens that it signed stay valid";
            self.added.insert(kept.key().clone(), reason.to_owned());
            self.resources.push(kept);
        }
        self.resources.push(resource);
        if unknown.is_empty() {
            return Ok(());
        }
        self.archive(
            document,
            &format!("imported without {}", unknown.join("; ")),
        )
    }

    /// Keeps a document that Torii cannot store in full as a resource.
    fn archive(&mut self, document: &KumaDocument, problem: &str) -> Result<(), String> {
        let archive = ImportedResource::archive(document, &self.options.mode)?;
        let detail = format!("{problem}; kept as received in {}", archive.key());
        self.report
            .add(MigrationStatus::Unknown, &document.key, detail);
        let reason = "a document with an unknown kind or field, as received".to_owned();
        self.added.insert(archive.key().clone(), reason);
        self.resources.push(archive);
        Ok(())
    }

    /// Adds the secret that lets a zone serve the proxies of the Kuma zone that it replaces.
    pub fn add_release(&mut self, export: &[KumaDocument]) -> Result<(), String> {
        let vips = json!(takeover::vips::collect(export)?);
        self.add_record(KUMA_IMPORT_SECRET, &vips, "lets the zone serve its proxies");
        Ok(())
    }

    /// Makes the proxies of `export` move in `count` batches from `now`, and warns that their
    /// connections end.
    pub fn add_batches(&mut self, export: &[KumaDocument], count: u32, now: Timestamp) {
        let delays = takeover::batches::plan(export, count, now, &mut self.report);
        if !delays.is_empty() {
            self.add_record(
                KUMA_BATCHES_SECRET,
                &json!(delays),
                "says when each proxy moves",
            );
        }
    }

    /// Records at the global control plane which services a single zone runs. Does nothing in other imports.
    pub fn add_single_zone_services(&mut self) {
        if self.is_multi_zone || self.options.mode != Mode::Global {
            return;
        }
        for (mesh, services) in single_zone::services(self.documents, self.options) {
            let reason = "the services that `torii migrate status` waits for";
            self.add_record(&single_zone::record_name(mesh), &json!(services), reason);
        }
    }

    /// Adds a GlobalSecret with state of the migration.
    fn add_record(&mut self, name: &str, data: &Value, reason: &str) {
        let key = ResourceKey::new("GlobalSecret", "", name);
        let mut document = imported::secret(&key, data.to_string().as_bytes());
        if self.options.mode != Mode::Global {
            document["labels"] = json!({label::ORIGIN: ORIGIN_ZONE});
        }
        match ImportedResource::new(document, &self.options.mode) {
            Ok(record) => self.resources.push(record),
            Err(error) => self.report.add(MigrationStatus::Invalid, &key, error),
        }
        self.added.insert(key, reason.to_owned());
    }

    /// Removes the resources that the control plane rejects, given as pairs of a resource and a reason.
    /// Returns whether there were any.
    pub fn reject(&mut self, errors: impl Iterator<Item = (String, String)>) -> bool {
        let keys: BTreeMap<_, _> = self
            .resources
            .iter()
            .map(ImportedResource::key)
            .map(|key| (key.to_string(), key))
            .collect();
        let mut invalid: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (resource, reason) in errors {
            if let Some(&key) = keys.get(&resource) {
                invalid.entry(key.clone()).or_default().push(reason);
            }
        }
        self.remove_invalid(&invalid);
        !invalid.is_empty()
    }

    fn remove_invalid(&mut self, invalid: &BTreeMap<ResourceKey, Vec<String>>) {
        for (key, reasons) in invalid {
            let mut detail = reasons.join("; ");
            if ACCESS_KINDS.contains(&key.kind.as_str()) {
                detail.push_str(". Skipping it can widen access");
            }
            self.report.add(MigrationStatus::Invalid, key, detail);
        }
        self.resources.retain(|resource| {
            let key = resource.key();
            // Torii may have a mesh of that name, without mTLS and open to everyone.
            if invalid.contains_key(&ResourceKey::new("Mesh", "", &key.mesh)) {
                let reason = "its Mesh is invalid";
                self.report.add(MigrationStatus::Skipped, key, reason);
                return false;
            }
            !invalid.contains_key(key)
        });
    }

    /// Returns the resources that would be written, in Universal format.
    pub fn resources(&self) -> Vec<Value> {
        let resources = self.resources.iter();
        resources
            .map(|resource| resource.document.clone())
            .collect()
    }

    /// Returns the request body, or `None` if there is nothing to write.
    pub fn batch(&self) -> Option<String> {
        let items: Vec<_> = self
            .resources
            .iter()
            .map(|resource| &resource.document)
            .collect();
        (!items.is_empty()).then(|| json!({ "items": items }).to_string())
    }

    /// Completes the report with the result of a dry run of [`batch`](Self::batch). For an import
    /// into a renamed zone, `current` is what Torii's global control plane has, if it can be read.
    pub fn into_report(
        mut self,
        preview: &BatchResponse,
        current: Option<&[KumaDocument]>,
    ) -> MigrationReport {
        let mut warnings: BTreeSet<_> = preview.warnings.iter().cloned().collect();
        for (resource, outcome) in self.resources.iter().zip(&preview.outcomes) {
            let key = resource.key();
            let detail = match (self.added.get(key), outcome.outcome) {
                (Some(reason), _) => reason,
                (_, Outcome::Updated) => "replaces the one in Torii",
                (_, Outcome::Unchanged) => "is already in Torii",
                _ => "",
            };
            self.report.add(MigrationStatus::Imported, key, detail);
            // The control plane sends only the first warnings.
            let parse_warnings = resource.parsed.warnings().into_iter();
            warnings.extend(parse_warnings.map(|warning| format!("{key}: {warning}")));
        }
        self.report_warnings(&warnings);
        let report = &mut self.report;
        if self.options.mode == Mode::Global {
            missing::report_credentials(&self.resources, report);
            if self.options.is_export {
                missing::report_omissions(self.documents, &self.resources, self.stored, report);
            }
        }
        if self.options.is_takeover {
            takeover::report_namesakes(self.documents, &self.resources, report);
            takeover::report_registered_ingresses(&self.resources, report);
        }
        if let Some(current) = current {
            missing::report_later_changes(
                self.documents,
                current,
                self.stored,
                self.options,
                report,
            );
        }
        let installation = differences::Installation {
            documents: self.documents,
            is_multi_zone: self.is_multi_zone,
            imported: &self.resources,
            stored: self.stored,
            current,
            options: self.options,
        };
        differences::report(&installation, report);
        self.report_stored();
        self.report
    }

    fn report_warnings(&mut self, warnings: &BTreeSet<String>) {
        let keys: BTreeMap<_, _> = self
            .resources
            .iter()
            .map(ImportedResource::key)
            .chain(self.stored.keys())
            .map(|key| (key.to_string(), key))
            .collect();
        let no_resource = ResourceKey::new("", "", "");
        for warning in warnings {
            let named = warning
                .split_once(": ")
                .and_then(|(key, detail)| Some((*keys.get(key)?, detail)));
            let (key, detail) = named.unwrap_or((&no_resource, warning));
            let status = if detail.ends_with(UNKNOWN_FIELD) {
                MigrationStatus::Unknown
            } else {
                MigrationStatus::Warning
            };
            self.report.add(status, key, detail);
            if status == MigrationStatus::Unknown && ACCESS_KINDS.contains(&key.kind.as_str()) {
                let detail = "a security policy with an unknown field fails closed, and can deny all traffic that it selects";
                self.report.add(MigrationStatus::Differs, key, detail);
            }
        }
    }

    /// Reports what Torii has in the imported meshes and Kuma does not.
    fn report_stored(&mut self) {
        let keys: BTreeSet<_> = self.resources.iter().map(ImportedResource::key).collect();
        for (key, stored) in self.stored {
            if !keys.contains(&ResourceKey::new("Mesh", "", &key.mesh))
                || keys.contains(key)
                || key.kind.as_str() == "Secret"
                || stored["labels"][label::ORIGIN] == ORIGIN_ZONE
            {
                continue;
            }
            let is_default = imported::parse(stored, Strictness::Lenient).is_ok_and(|stored| {
                stored.labels.is_empty()
                    && default_policies(&key.mesh, &[]).contains(&(stored.key, stored.spec))
            });
            let (status, detail) = if is_default {
                (MigrationStatus::Removed, "is a default policy of Torii")
            } else {
                (
                    MigrationStatus::Differs,
                    "is in Torii but not in the import, and stays in effect",
                )
            };
            self.report.add(status, key, detail);
        }
    }
}

/// Returns the kind that `name` is a misspelling of. A new kind that only resembles a known one, as
/// MeshUDPRoute does MeshTCPRoute, is none.
fn intended_kind(name: &str) -> Option<&'static str> {
    const MIN_SIMILARITY: f32 = 0.85;
    let kind = registry::similar_to(name)?.descriptor.name;
    let typed = name.to_lowercase();
    let intended = kind.to_lowercase();
    (TextDiff::from_chars(&typed, &intended).ratio() >= MIN_SIMILARITY).then_some(kind)
}
