//! The documents of a Kuma installation, in either format and of any kind.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;
use torii_resource::format::{self, FormatError};
use torii_resource::meta::label;
use torii_resource::name::split_hash;
use torii_resource::{ResourceKey, Scope, registry};

use super::text;

/// A document as Kuma or Kubernetes printed it, with the metadata that both formats have.
#[derive(Clone)]
pub struct KumaDocument {
    /// File and line, or URL.
    pub(super) location: String,
    pub(super) value: Value,
    /// The key that the resource has where it was written: without hash and system namespace.
    pub(super) key: ResourceKey,
    pub(super) labels: BTreeMap<String, String>,
    /// API group of a Kubernetes object that is not a Kuma resource. Empty for the core group.
    pub(super) foreign_group: Option<String>,
    /// Kubernetes namespace in which the resource was written.
    pub(super) namespace: Option<String>,
    /// The hash in the name, if KDS brought the resource from another control plane.
    pub(super) hash: Option<String>,
    pub(super) created: Option<Timestamp>,
}

impl KumaDocument {
    /// Reads the metadata of a document. `system_namespace` is that of Kuma's control plane.
    pub fn new(location: String, value: Value, system_namespace: &str) -> Self {
        let api_version = value["apiVersion"].as_str();
        let metadata = api_version.map_or(&value, |_| &value["metadata"]);
        let mut labels: BTreeMap<_, _> = metadata["labels"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.clone(), text(value).to_owned()))
            .collect();
        if let Some(name) = metadata["annotations"][label::DISPLAY_NAME].as_str() {
            labels.insert(label::DISPLAY_NAME.to_owned(), name.to_owned());
        }
        let group = api_version.map(|version| version.split_once('/').unwrap_or_default().0);
        let (kind, foreign_group) = match (group, text(&value["type"])) {
            (None, kind) => (kind, None),
            (Some(""), "system.kuma.io/secret") => ("Secret", None),
            (Some(""), "system.kuma.io/global-secret") => ("GlobalSecret", None),
            (Some("kuma.io"), _) => (text(&value["kind"]), None),
            (Some(group), _) => (text(&value["kind"]), Some(group.to_owned())),
        };

        let name = text(&metadata["name"]);
        let name = name
            .strip_suffix(&format!(".{system_namespace}"))
            .unwrap_or(name);
        let display_name = labels.get(label::DISPLAY_NAME).map(String::as_str);
        let hashed = split_hash(name);
        let original_name = hashed
            .map(|(prefix, _)| display_name.unwrap_or(prefix))
            .filter(|original| *original != name);
        let mesh = value["mesh"]
            .as_str()
            .or_else(|| labels.get(label::MESH).map(String::as_str));
        let mesh = match registry::by_name(kind).map(|kind| kind.descriptor.scope) {
            Some(Scope::Mesh) if foreign_group.is_none() => mesh.unwrap_or("default"),
            Some(Scope::Global) => "",
            _ => mesh.unwrap_or_default(),
        };
        let namespace = labels.get(label::NAMESPACE).map(String::as_str);
        let created = ["creationTime", "creationTimestamp"]
            .map(|field| text(&metadata[field]))
            .into_iter()
            .find_map(|time| time.parse().ok());
        Self {
            location,
            key: ResourceKey::new(kind, mesh, original_name.unwrap_or(name)),
            foreign_group,
            namespace: namespace
                .or_else(|| metadata["namespace"].as_str())
                .map(str::to_owned),
            hash: original_name.and(hashed).map(|(_, hash)| hash.to_owned()),
            created,
            labels,
            value,
        }
    }

    pub(super) fn kind(&self) -> &str {
        self.key.kind.as_str()
    }

    /// Returns whether the resource was written on another control plane.
    pub(super) fn is_copy(&self) -> bool {
        self.hash.is_some()
    }

    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }

    /// Returns whether the document looks like what a Universal Kuma exports in Kubernetes format,
    /// which has no label but the mesh.
    pub(super) fn lacks_labels(&self) -> bool {
        let metadata = &self.value["metadata"];
        metadata["creationTimestamp"].is_string()
            && metadata["uid"].is_null()
            && self.labels.keys().all(|name| name == label::MESH)
    }

    /// Returns the fields of the spec, wherever the format and the kind put them.
    pub(super) fn spec(&self) -> &Value {
        self.value.get("spec").unwrap_or(&self.value)
    }
}

/// Returns the version in the comment with which `kumactl export` starts its output.
pub fn exported_version(export: &str) -> Option<&str> {
    let mut fields = export.strip_prefix("# Product: ")?.split([',', '\n']);
    fields.nth(1)?.strip_prefix(" Version: ")
}

/// Parses the output of `kumactl export`, `kumactl get` or `kubectl get`.
///
/// Each YAML document is parsed on its own, because an export with the insights of thousands of
/// proxies exceeds the limits for one text.
///
/// # Errors
/// Fails if a document is neither YAML nor JSON.
pub fn parse_export(
    file: &str,
    export: &str,
    system_namespace: &str,
) -> Result<Vec<KumaDocument>, FormatError> {
    let mut documents = Vec::new();
    let mut offset = 0;
    for part in export.split("\n---\n") {
        let name = match offset {
            0 => file.to_owned(),
            _ => format!("{file}, counting from line {}", offset + 1),
        };
        // A block scalar at the end keeps its last newline.
        for (line, value) in format::parse_values(&format!("{part}\n"), &name)? {
            let location = match line {
                0 => file.to_owned(),
                _ => format!("{file}, line {}", offset + line),
            };
            documents.push(KumaDocument::new(location, value, system_namespace));
        }
        offset += part.split('\n').count() as u64 + 1;
    }
    Ok(documents)
}
