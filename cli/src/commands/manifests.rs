//! Reads the files given with `-f`, parses them locally so that errors have a file and line, and
//! joins them into one request body.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use clap::Args;
use torii_resource::format::{self, DocumentLocation, ParseMode, ParsedDocument, ReadOptions};
use torii_resource::gateway_api::Gateway;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::{Document, ResourceKey};

use crate::error::Failure;
use crate::offline::ServiceManifests;

/// File arguments of `apply` and `diff`.
#[derive(Args, Debug)]
pub(super) struct ManifestArgs {
    /// YAML or JSON file with any number of documents, a directory of such files, or - for standard
    /// input
    #[arg(
        short = 'f',
        long = "file",
        value_name = "FILE",
        required_unless_present = "more"
    )]
    files: Vec<PathBuf>,

    /// Files, as an alternative to -f
    #[arg(value_name = "FILE")]
    more: Vec<PathBuf>,
}

impl ManifestArgs {
    /// Returns all paths in order.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().chain(&self.more).cloned().collect()
    }
}

/// The documents of all input files.
#[derive(Debug)]
pub(super) struct Manifests {
    /// Concatenated contents of the files, in order.
    pub(super) body: String,
    documents: Vec<Document>,
    /// Index into `documents` for each entry of the body, or `None` if the entry was skipped.
    entries: Vec<Option<usize>>,
    skipped: Vec<String>,
}

impl Manifests {
    /// Reads and parses files.
    pub(super) fn read(paths: &[PathBuf], mode: ParseMode) -> Result<Self, Failure> {
        Self::parse(&read_files(paths)?, mode)
    }

    fn parse(texts: &[(String, String)], mode: ParseMode) -> Result<Self, Failure> {
        let mut manifests = Self {
            body: String::new(),
            documents: Vec::new(),
            entries: Vec::new(),
            skipped: Vec::new(),
        };
        let options = ReadOptions {
            mode,
            lines: true,
            ..ReadOptions::default()
        };
        let mut errors = Vec::new();
        let mut skipped = Vec::new();
        for (file, text) in texts {
            let entries = match format::parse_documents(text, file, &options) {
                Ok(entries) => entries,
                Err(error) => {
                    errors.push(error.to_string());
                    continue;
                }
            };
            if entries.is_empty() {
                continue;
            }
            let numbered = entries.into_iter().enumerate();
            numbered.for_each(|(index, entry)| match entry {
                ParsedDocument::Resource(document) => {
                    manifests.entries.push(Some(manifests.documents.len()));
                    manifests.documents.push(document);
                }
                ParsedDocument::Skipped(location, reason) => {
                    manifests.entries.push(None);
                    skipped.push(SkippedEntry {
                        text,
                        index,
                        location,
                        reason,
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
        if !errors.is_empty() {
            return Err(Failure::Other(errors.join("\n")));
        }
        let is_gateway = |key: &ResourceKey| key.kind.as_str() == Gateway::DESCRIPTOR.name;
        if mode == ParseMode::ReadOnly && manifests.keys().any(is_gateway) {
            manifests.documents.extend(take_services(&mut skipped)?);
        }
        let warning =
            |entry: SkippedEntry<'_>| format!("{}: skipped: {}", entry.location, entry.reason);
        manifests.skipped = skipped.into_iter().map(warning).collect();
        if manifests.documents.is_empty() {
            return Err(Failure::Usage(manifests.no_documents_message()));
        }
        Ok(manifests)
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
    let (mut file, mut objects) = (None, Vec::new());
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

/// Returns the name and text of each file. `-` is standard input, and a directory expands to its
/// `.yaml`, `.yml` and `.json` files, sorted by name.
pub(super) fn read_files(paths: &[PathBuf]) -> Result<Vec<(String, String)>, Failure> {
    let mut texts = Vec::new();
    for path in paths {
        let text = path.to_string_lossy();
        if text.starts_with("https://") || text.starts_with("http://") {
            return Err(Failure::Usage(format!(
                "URLs are not supported; review {text} and then run `curl -fsSL {text} | torii apply -f -`"
            )));
        }
        if path.as_os_str() == "-" {
            let mut text = String::new();
            let name = "standard input";
            io::stdin()
                .read_to_string(&mut text)
                .map_err(|error| read_error(Path::new(name), error))?;
            texts.push((name.to_owned(), text));
        } else if path.is_dir() {
            for file in manifest_files(path)? {
                texts.push((file.display().to_string(), read(&file)?));
            }
        } else {
            texts.push((path.display().to_string(), read(path)?));
        }
    }
    Ok(texts)
}

fn manifest_files(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| read_error(dir, error))? {
        let path = entry.map_err(|error| read_error(dir, error))?.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if path.is_file() && matches!(extension, Some("yaml" | "yml" | "json")) {
            files.push(path);
        }
    }
    files.sort_unstable();
    Ok(files)
}

pub(super) fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| read_error(path, error))
}

fn read_error(path: &Path, source: io::Error) -> Failure {
    Failure::Read {
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[(&str, &str)]) -> Result<Manifests, Failure> {
        let texts: Vec<_> = texts
            .iter()
            .map(|(file, text)| ((*file).to_owned(), (*text).to_owned()))
            .collect();
        Manifests::parse(&texts, ParseMode::Write)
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
            ("marked.yaml", &format!("\u{feff}{MESH}")),
            ("directed.yaml", &format!("%YAML 1.2\n---\n{MESH}")),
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
        assert_eq!(keys, ["Mesh a", "Zone z", "Mesh b", "Mesh a", "Mesh a"]);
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
        ]);
        let error = error.unwrap_err().to_string();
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
        let texts = texts.map(|(file, text)| (file.to_owned(), text.to_owned()));
        for (texts, mode) in [
            (&texts[..], ParseMode::Write),
            (
                &[texts[0].clone(), ("c".into(), MESH.into())],
                ParseMode::ReadOnly,
            ),
        ] {
            assert_eq!(Manifests::parse(texts, mode).unwrap().skipped.len(), 3);
        }
        let manifests = Manifests::parse(&texts, ParseMode::ReadOnly).unwrap();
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
    fn directory_expands_to_sorted_files() {
        let dir = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("b.yaml", MESH),
            ("a.json", r#"{"type":"Zone","name":"z"}"#),
            ("c.txt", "no"),
        ] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let manifests = Manifests::read(&[dir.path().to_owned()], ParseMode::Write).unwrap();
        let keys: Vec<_> = manifests.keys().map(ToString::to_string).collect();
        assert_eq!(keys, ["Zone z", "Mesh a"]);
    }
}
