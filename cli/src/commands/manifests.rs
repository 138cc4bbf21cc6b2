//! Reads the files given with `-f`, parses them locally so that errors have a file and line, and
//! joins them into one request body.

mod files;
mod parts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use torii_offline::ServiceManifests;
use torii_resource::format::{self, DocumentLocation, ParseMode, ParsedDocument, ReadOptions};
use torii_resource::gateway_api::Gateway;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::{Document, ResourceKey};

use crate::error::Failure;
use crate::output::{Terminal, error};

use files::InputFile;
pub(super) use files::{SkippedPath, read, read_files};

/// The documents of all input files.
#[derive(Debug, Default)]
pub(super) struct Manifests {
    /// Concatenated contents of the files, in order.
    pub(super) body: String,
    documents: Vec<Document>,
    /// Index into `documents` for each entry of the body, or `None` if the entry was skipped.
    entries: Vec<Option<usize>>,
    /// Warnings about documents that are skipped or replaced.
    skipped: Vec<String>,
    /// The files and directories that are skipped.
    skipped_files: Vec<SkippedPath>,
    /// Indexes of the paths that have a resource.
    used_arguments: BTreeSet<usize>,
}

impl Manifests {
    /// Reads and parses files. Prints a warning for each file and directory that it skips.
    pub(super) fn read(
        paths: &[PathBuf],
        mode: ParseMode,
        terminal: Terminal,
    ) -> Result<Self, Failure> {
        Self::read_with(paths, mode, &mut |skipped| {
            error::warn(&skipped.to_string(), terminal)
        })
    }

    /// Like [`Self::read`], but passes what it skips to `on_skip`.
    pub(super) fn read_with(
        paths: &[PathBuf],
        mode: ParseMode,
        on_skip: &mut dyn FnMut(&SkippedPath),
    ) -> Result<Self, Failure> {
        let mut skipped_files = Vec::new();
        let warn = &mut |skipped: SkippedPath| {
            on_skip(&skipped);
            skipped_files.push(skipped);
        };
        let manifests = Self::parse(&read_files(paths, warn)?, mode, warn)?;
        Ok(Self {
            skipped_files,
            ..manifests
        })
    }

    /// Parses the documents that a command has made from its arguments.
    pub(super) fn from_text(text: String) -> Result<Self, Failure> {
        let file = InputFile {
            name: "command line".to_owned(),
            text,
            argument: 0,
        };
        Self::parse(&[file], ParseMode::Write, &mut drop)
    }

    fn parse(
        files: &[InputFile],
        mode: ParseMode,
        warn: &mut dyn FnMut(SkippedPath),
    ) -> Result<Self, Failure> {
        let mut manifests = Self::default();
        let options = ReadOptions {
            mode,
            lines: true,
            ..ReadOptions::default()
        };
        let mut errors = Vec::new();
        let mut skipped = Vec::new();
        for file in files {
            let text = &file.text;
            let entries = match format::parse_documents(text, &file.name, &options) {
                Ok(entries) => entries,
                Err(error) => {
                    errors.push(error.to_string());
                    continue;
                }
            };
            if entries.is_empty() {
                // The only file gets an error below.
                if files.len() > 1 {
                    warn(SkippedPath::empty(&file.name));
                }
                continue;
            }
            let numbered = entries.into_iter().enumerate();
            numbered.for_each(|(index, entry)| match entry {
                ParsedDocument::Resource(document) => {
                    manifests.entries.push(Some(manifests.documents.len()));
                    manifests.documents.push(document);
                    manifests.used_arguments.insert(file.argument);
                }
                ParsedDocument::Skipped(location, reason) => {
                    manifests.entries.push(None);
                    skipped.push(SkippedEntry {
                        text,
                        index,
                        location,
                        reason: reason.to_string(),
                    });
                }
                ParsedDocument::Invalid(error) => errors.push(error.to_string()),
            });
            if !manifests.body.is_empty() {
                // After a document end marker, the next file may start with a byte order mark or
                // directives.
                manifests.body.push_str("\n...\n");
            }
            manifests.body.push_str(text);
        }
        // Without a control plane, documents apply in order, so that a file can override another.
        let replaced = match mode {
            ParseMode::ReadOnly => manifests.duplicates("replaces the document at"),
            ParseMode::Exact | ParseMode::Write => {
                errors.extend(manifests.duplicates("appears more than once; it is also at"));
                Vec::new()
            }
        };
        if !errors.is_empty() {
            return Err(Failure::Other(errors.join("\n")));
        }
        let is_gateway = |key: &ResourceKey| key.kind.as_str() == Gateway::DESCRIPTOR.name;
        if mode == ParseMode::ReadOnly && manifests.keys().any(is_gateway) {
            manifests.documents.extend(take_services(&mut skipped)?);
        }
        let warning =
            |entry: SkippedEntry<'_>| format!("{}: skipped: {}", entry.location, entry.reason);
        manifests.skipped = skipped.into_iter().map(warning).chain(replaced).collect();
        if manifests.documents.is_empty() {
            return Err(Failure::Usage(manifests.no_documents_message()));
        }
        Ok(manifests)
    }

    /// Describes each document that has the key of an earlier one, with `relation` between their
    /// locations.
    fn duplicates(&self, relation: &str) -> Vec<String> {
        let mut seen = BTreeMap::new();
        let duplicates = self.documents.iter().filter_map(|document| {
            let earlier = DocumentLocation {
                resource: String::new(),
                ..seen
                    .insert(&document.resource.key, &document.location)?
                    .clone()
            };
            Some(format!("{}: {relation} {earlier}", document.location))
        });
        duplicates.collect()
    }

    /// Returns the first of the `paths` given to [`Self::read`] that has no resource, or else the
    /// first empty file or directory below them.
    pub(super) fn first_without_resources(&self, paths: &[PathBuf]) -> Option<String> {
        let mut paths = paths.iter().enumerate();
        let unused = paths.find(|(index, _)| !self.used_arguments.contains(index));
        let empty = self.skipped_files.iter().find(|skipped| skipped.is_empty);
        unused
            .map(|(_, path)| path.display().to_string())
            .or_else(|| empty.map(|empty| empty.name.clone()))
    }

    /// Returns the number of documents in the body, including skipped ones.
    pub(super) fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// Returns the warnings that [`Self::read`] printed.
    pub(super) fn skipped_files(&self) -> impl Iterator<Item = String> {
        self.skipped_files.iter().map(ToString::to_string)
    }

    fn no_documents_message(&self) -> String {
        let mut text = "no documents found in the files given with -f".to_owned();
        for warning in &self.skipped {
            text.push_str(&format!("\n{warning}"));
        }
        text
    }

    /// Returns the file, document and line of a field for error messages. `index` is the zero-based
    /// position of the entry in the body.
    pub(super) fn locate(&self, index: usize, field: &str) -> String {
        let document = self.entries.get(index).copied().flatten();
        document
            .and_then(|document| self.documents.get(document))
            .map_or_else(String::new, |document| {
                // The control plane's error already names the resource.
                let location = DocumentLocation {
                    resource: String::new(),
                    ..document.location_of(field)
                };
                location.to_string()
            })
    }

    /// Returns the documents in order.
    pub(super) fn documents(&self) -> &[Document] {
        &self.documents
    }

    /// Returns warnings about accepted and skipped documents, with their locations.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let documents = self.documents.iter().flat_map(|document| {
            document
                .warnings
                .iter()
                .map(|warning| format!("{}: {warning}", document.location))
        });
        self.skipped.iter().cloned().chain(documents)
    }

    /// Returns the resource keys in order.
    pub(super) fn keys(&self) -> impl DoubleEndedIterator<Item = &ResourceKey> {
        self.documents.iter().map(|document| &document.resource.key)
    }
}

/// A document that control planes do not store.
struct SkippedEntry<'a> {
    /// The text of its file.
    text: &'a str,
    /// Its position among the file's documents and list items.
    index: usize,
    location: DocumentLocation,
    reason: String,
}

/// Removes the Services and EndpointSlices from `skipped`, and returns them as backends of routes.
fn take_services(skipped: &mut Vec<SkippedEntry<'_>>) -> Result<Vec<Document>, Failure> {
    let failure = |error: format::FormatError| Failure::Other(error.to_string());
    let mut services = ServiceManifests::default();
    let mut file = None;
    let mut objects = Vec::new();
    for entry in std::mem::take(skipped) {
        if file.replace(entry.location.file.clone()).as_ref() != Some(&entry.location.file) {
            objects = format::parse_values(entry.text, &entry.location.file).map_err(failure)?;
        }
        match objects
            .get(entry.index)
            .map(|(_, object)| services.add(object))
        {
            Some(Ok(true)) => {}
            Some(Err(error)) => return Err(Failure::Other(format!("{}: {error}", entry.location))),
            _ => skipped.push(entry),
        }
    }
    services.into_documents().map_err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[(&str, &str)]) -> Result<Manifests, Failure> {
        parse_as(texts, ParseMode::Write)
    }

    fn parse_as(texts: &[(&str, &str)], mode: ParseMode) -> Result<Manifests, Failure> {
        let files = texts.iter().map(|(name, text)| InputFile {
            name: (*name).to_owned(),
            text: (*text).to_owned(),
            argument: 0,
        });
        Manifests::parse(&files.collect::<Vec<_>>(), mode, &mut drop)
    }

    const MESH: &str = "type: Mesh\nname: a\n";

    #[test]
    fn documents_keep_their_file_and_index() {
        let two = format!("{MESH}---\ntype: Zone\nname: z\n");
        let json = r#"{"type": "Mesh", "name": "b"}"#;
        let manifests = parse(&[
            ("one.yaml", &two),
            ("empty.yaml", "# nothing\n"),
            ("two.json", json),
            // A byte order mark, as Windows editors write, and a YAML directive.
            ("marked.yaml", "\u{feff}type: Mesh\nname: c\n"),
            ("directed.yaml", "%YAML 1.2\n---\ntype: Mesh\nname: d\n"),
        ])
        .unwrap();
        assert!(
            manifests.locate(1, "").starts_with("one.yaml, document 2"),
            "{}",
            manifests.locate(1, "")
        );
        assert!(
            manifests.locate(2, "").starts_with("two.json"),
            "{}",
            manifests.locate(2, "")
        );
        assert_eq!(manifests.locate(9, ""), "");
        let keys: Vec<_> = manifests.keys().map(ToString::to_string).collect();
        assert_eq!(keys, ["Mesh a", "Zone z", "Mesh b", "Mesh c", "Mesh d"]);
        let parsed = format::universal::parse(&manifests.body, "body").unwrap();
        assert_eq!(parsed.len(), 5, "{}", manifests.body);
    }

    #[test]
    fn invalid_document_error_names_file() {
        let error =
            parse(&[("one.yaml", MESH), ("two.yaml", "type: Mesh\nnmae: b\n")]).unwrap_err();
        assert!(error.to_string().contains("two.yaml"), "{error}");
    }

    #[test]
    fn errors_from_all_files_are_reported_together() {
        let error = parse(&[
            ("one.yaml", "type: Mesh\nname: a\nmtsl: {}\n"),
            (
                "two.yaml",
                "type: Mush\nname: b\n---\ntype: Zone\nname: c\nenable: 1\n",
            ),
        ])
        .unwrap_err()
        .to_string();
        let lines: Vec<_> = error.lines().collect();
        assert_eq!(lines.len(), 3, "{error}");
        assert!(lines[0].starts_with("one.yaml, line 3: "), "{error}");
        assert!(
            lines[2].starts_with("two.yaml, document 2, line 6: "),
            "{error}"
        );
    }

    #[test]
    fn skipped_document_keeps_its_index() {
        let text = format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: s}}\n---\n{MESH}mtls: {{}}\n"
        );
        let manifests = parse(&[("one.yaml", &text)]).unwrap();
        assert_eq!(manifests.locate(0, ""), "");
        assert_eq!(
            manifests.locate(1, "mtls.backends"),
            "one.yaml, document 2, line 7"
        );
        assert_eq!(
            manifests.warnings().collect::<Vec<_>>(),
            [
                "one.yaml, line 1: Service s: skipped: it is a Kubernetes object, not a control plane resource"
            ]
        );
    }

    #[test]
    fn route_of_misspelled_group_is_skipped_with_hint() {
        let route = "{apiVersion: gateway.k8s.io/v1, kind: HTTPRoute, metadata: {name: a}}";
        let manifests = parse(&[("one.yaml", route), ("two.yaml", MESH)]).unwrap();
        let warning = manifests.warnings().next().unwrap();
        assert!(warning.ends_with("correct its apiVersion"), "{warning}");
    }

    #[test]
    fn services_become_backends_only_for_offline_gateways() {
        let gateway = "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: a}, spec: {}}";
        let services = "
{apiVersion: apps/v1, kind: Deployment, metadata: {name: shop}}
---
{apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {ports: [{name: web, port: 80}, {name: admin, port: 81}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: shop-1, labels: {kubernetes.io/service-name: shop}}
ports: [{name: web, port: 8080}]
endpoints:
  - {addresses: [10.0.0.1], conditions: {}}
  - {addresses: [10.0.0.2], conditions: {ready: false}}
  - {addresses: [10.0.0.3], conditions: {ready: false, serving: true, terminating: true}}";
        let texts = [("a.yaml", services), ("b.yaml", gateway)];
        for (texts, mode) in [
            (&texts[..], ParseMode::Write),
            (&[texts[0], ("c", MESH)], ParseMode::ReadOnly),
        ] {
            assert_eq!(parse_as(texts, mode).unwrap().skipped.len(), 3);
        }
        let manifests = parse_as(&texts, ParseMode::ReadOnly).unwrap();
        assert_eq!(manifests.skipped.len(), 1, "{:?}", manifests.skipped);
        let service = &manifests.documents()[1].resource;
        assert_eq!(service.key.to_string(), "BackendService shop.default");
        let spec: serde_json::Value = serde_json::from_slice(&service.spec).unwrap();
        let endpoints = serde_json::json!([
            {"address": "10.0.0.1", "port": 8080},
            {"address": "10.0.0.3", "port": 8080, "isTerminating": true},
        ]);
        assert_eq!(spec["ports"][0]["endpoints"], endpoints);
        assert_eq!(spec["ports"][1]["endpoints"], serde_json::json!([]));
    }

    #[test]
    fn duplicate_key_warning_has_location() {
        let manifests = parse(&[
            ("one.yaml", MESH),
            ("two.yaml", "type: Mesh\nname: b\nname: c\n"),
        ]);
        let warnings: Vec<_> = manifests.unwrap().warnings().collect();
        assert_eq!(
            warnings,
            ["two.yaml, line 1: Mesh c: name: duplicate key \"name\": the last value is used"]
        );
    }

    #[test]
    fn empty_input_is_usage_error() {
        assert_eq!(
            parse(&[("one.yaml", "---\n")]).unwrap_err().exit().code(),
            2
        );
    }

    #[test]
    fn duplicate_resource_names_both_files() {
        let error = parse(&[("one.yaml", MESH), ("two.yaml", MESH)]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "two.yaml, line 1: Mesh a: appears more than once; it is also at one.yaml, line 1"
        );
    }
}
