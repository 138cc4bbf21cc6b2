//! Converts between the Gateway API kinds and the Kubernetes objects that they stand for: those of
//! `gateway.networking.k8s.io` and `torii.io`, the Secrets and ConfigMaps that they use, and Namespaces.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::node::DocumentNode;
use super::parsed::{ParseMode, ParsedResource, ReadOptions};
use super::{metadata, object_spec};
use crate::gateway_api::{
    CABundle, ConfigMapData, EDGE_GROUP, EDGE_KINDS, EDGE_VERSION, GROUP, KINDS,
    KubernetesNamespace, NamespacedName, OpaqueSecret, TLSSecret, label,
};
use crate::json_kind::JsonKind as _;
use crate::labels::OWNER;
use crate::meta::{ResourceKey, label as common};
use crate::registry;
use crate::registry::KindEntry;
use crate::violation::Violations;

const TLS_SECRET: &str = TLSSecret::DESCRIPTOR.name;
const CA_BUNDLE: &str = CABundle::DESCRIPTOR.name;
const OPAQUE_SECRET: &str = OpaqueSecret::DESCRIPTOR.name;
const CONFIG_MAP: &str = ConfigMapData::DESCRIPTOR.name;
const NAMESPACE: &str = KubernetesNamespace::DESCRIPTOR.name;
const TLS_SECRET_TYPE: &str = "kubernetes.io/tls";

/// The kinds that the CRDs also serve as `v1beta1`, with the same schema.
const BETA_KINDS: [&str; 4] = ["Gateway", "GatewayClass", "HTTPRoute", "ReferenceGrant"];

/// Labels that a control plane or `torii-kube` sets. A manifest neither has nor sets them.
const COMPUTED_LABELS: [&str; 9] = [
    common::DISPLAY_NAME,
    common::ENV,
    common::NAMESPACE,
    common::ORIGIN,
    common::ZONE,
    label::CREATED,
    label::GENERATION,
    label::TENANT,
    "torii.io/cluster",
];

fn text<'a>(node: &'a DocumentNode, key: &str) -> &'a str {
    node.get(key)
        .and_then(DocumentNode::as_text)
        .unwrap_or_default()
}

/// Returns the name of the kind that stores a Kubernetes object, or `None` if the object has nothing
/// to do with Gateway API. The name is not validated.
pub(super) fn stored_kind(node: &DocumentNode) -> Option<&str> {
    let has_ca = || node.get("data").and_then(|data| data.get("ca.crt"));
    // An application's other Secrets are often in the same files, and must not be uploaded.
    let is_policy_data = || {
        let labels = node.get("metadata").and_then(|meta| meta.get("labels"));
        labels.is_some_and(|labels| labels.get(label::POLICY_DATA).is_some())
    };
    match (text(node, "apiVersion"), text(node, "kind")) {
        ("v1", "Secret") if text(node, "type") == TLS_SECRET_TYPE => Some(TLS_SECRET),
        ("v1", "ConfigMap") if has_ca().is_some() => Some(CA_BUNDLE),
        ("v1", "Secret") if is_policy_data() => Some(OPAQUE_SECRET),
        ("v1", "ConfigMap") if is_policy_data() => Some(CONFIG_MAP),
        ("v1", "Namespace") => Some(NAMESPACE),
        // GatewayParameters exist only in Kubernetes.
        (version, kind) if version.split('/').next() == Some(EDGE_GROUP) => {
            (kind != "GatewayParameters").then_some(kind)
        }
        (version, kind) => (version.split('/').next() == Some(GROUP)).then_some(kind),
    }
}

/// Returns the `kind` of the Kubernetes objects that are stored as this kind.
pub fn object_kind(stored_kind: &str) -> &str {
    match stored_kind {
        TLS_SECRET | OPAQUE_SECRET => "Secret",
        CA_BUNDLE | CONFIG_MAP => "ConfigMap",
        NAMESPACE => "Namespace",
        kind => kind,
    }
}

/// Parses an object whose [`stored_kind`] is `kind`.
pub(super) fn read(
    node: &DocumentNode,
    kind: &str,
    options: &ReadOptions<'_>,
) -> Result<ParsedResource, Violations> {
    let mut violations = Violations::new();
    let Some(kind) = check_version(text(node, "apiVersion"), kind, &mut violations) else {
        return Err(violations);
    };
    let meta = node.get("metadata").unwrap_or(&DocumentNode::Null);
    let name = read_name(kind, meta, &mut violations);
    let mut labels =
        metadata::read_string_map(meta.get("labels"), "metadata.labels", &mut violations);
    let spec = match kind.descriptor.name {
        NAMESPACE => json!({"labels": std::mem::take(&mut labels)}).to_string(),
        TLS_SECRET => read_tls_secret(node, &mut violations).to_string(),
        OPAQUE_SECRET => read_opaque_secret(node, &mut violations).to_string(),
        CONFIG_MAP => {
            let data = metadata::read_string_map(node.get("data"), "data", &mut violations);
            json!({"data": data}).to_string()
        }
        CA_BUNDLE => {
            let field = node.get("data").and_then(|data| data.get("ca.crt"));
            let pem = metadata::read_string(field, "data[\"ca.crt\"]", &mut violations);
            json!({"certificates": pem}).to_string()
        }
        _ => {
            let spec = object_spec::read_spec(kind, node, options, &mut violations);
            String::from_utf8(spec).unwrap_or_default()
        }
    };
    let field = "metadata.annotations";
    let annotations = metadata::read_string_map(meta.get("annotations"), field, &mut violations);
    let is_setting = |key: &str| key == common::MESH || key.starts_with("torii.io/");
    labels.extend(annotations.into_iter().filter(|(key, _)| is_setting(key)));
    labels.retain(|key, _| !COMPUTED_LABELS.contains(&key.as_str()));
    if options.mode == ParseMode::ReadOnly {
        labels.extend(server_labels(meta));
    }
    violations.is_empty().then_some(()).ok_or(violations)?;
    Ok(ParsedResource {
        kind,
        key: ResourceKey::new(kind.descriptor.name, "", &name.resource_name()),
        labels: (&labels).into(),
        spec: spec.into(),
    })
}

/// Looks up the kind, if the standard CRDs serve it in this version.
fn check_version(
    api_version: &str,
    kind: &str,
    violations: &mut Violations,
) -> Option<&'static KindEntry> {
    if let Some(version) = api_version.strip_prefix(EDGE_GROUP) {
        if !EDGE_KINDS.contains(&kind) {
            violations.add("kind", format!("must be one of {}", EDGE_KINDS.join(", ")));
            return None;
        }
        if version.strip_prefix('/') != Some(EDGE_VERSION) {
            violations.add("apiVersion", format!("must be {EDGE_GROUP}/{EDGE_VERSION}"));
        }
    }
    match api_version.strip_prefix(GROUP) {
        Some(_) if !KINDS.contains(&kind) => {
            violations.add("kind", format!("must be one of {}", KINDS.join(", ")));
            return None;
        }
        None | Some("/v1") => {}
        Some("/v1beta1") if BETA_KINDS.contains(&kind) => {}
        Some(_) => violations.add("apiVersion", format!("must be {GROUP}/v1")),
    }
    registry::by_name(kind)
}

fn read_name(kind: &KindEntry, meta: &DocumentNode, violations: &mut Violations) -> NamespacedName {
    let name = metadata::read_required_string(meta.get("name"), "metadata.name", violations);
    let field = "metadata.namespace";
    let namespace = metadata::read_string(meta.get("namespace"), field, violations);
    let namespace = match namespace.as_str() {
        _ if !kind.descriptor.namespaced => "",
        "" => "default",
        namespace => namespace,
    };
    if namespace.contains('.') {
        violations.add(field, "cannot contain a dot");
    }
    NamespacedName::new(namespace, &name)
}

/// Returns the labels for the metadata that an API server has set, so that the output of
/// `kubectl get` is evaluated as it is in its cluster.
fn server_labels(meta: &DocumentNode) -> impl Iterator<Item = (String, String)> {
    let created = text(meta, "creationTimestamp").parse::<Timestamp>().ok();
    let generation = meta.get("generation").map(DocumentNode::to_json);
    let numbers = [
        (label::CREATED, created.map(Timestamp::as_second)),
        (
            label::GENERATION,
            generation.and_then(|value| value.as_i64()),
        ),
    ];
    numbers
        .into_iter()
        .filter_map(|(key, number)| Some((key.to_owned(), number?.to_string())))
}

fn read_tls_secret(node: &DocumentNode, violations: &mut Violations) -> Value {
    let mut read = |key: &str| {
        let entry = |map| node.get(map).and_then(|map| map.get(key));
        if let Some(plain) = entry("stringData") {
            return metadata::read_string(Some(plain), &format!("stringData[{key:?}]"), violations);
        }
        let field = format!("data[{key:?}]");
        let Some(encoded) = entry("data") else {
            violations.add(field, "must be set");
            return String::new();
        };
        let encoded = metadata::read_string(Some(encoded), &field, violations);
        let decoded = BASE64.decode(encoded.replace(['\r', '\n'], "")).ok();
        let pem = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
        pem.unwrap_or_else(|| {
            violations.add(field, "must be PEM text in base64 with padding");
            String::new()
        })
    };
    json!({"certificate": read("tls.crt"), "key": read("tls.key")})
}

fn read_opaque_secret(node: &DocumentNode, violations: &mut Violations) -> Value {
    let mut data = metadata::read_string_map(node.get("data"), "data", violations);
    for (key, value) in &mut data {
        let decoded = BASE64.decode(value.replace(['\r', '\n'], "")).ok();
        match decoded.and_then(|bytes| String::from_utf8(bytes).ok()) {
            Some(text) => *value = text,
            None => violations.add(
                format!("data[{key:?}]"),
                "must be text in base64 with padding",
            ),
        }
    }
    data.extend(metadata::read_string_map(
        node.get("stringData"),
        "stringData",
        violations,
    ));
    json!({"data": data})
}

/// Converts a resource in Universal format to the Kubernetes object that it stands for, which
/// `torii apply` and `kubectl apply` both accept. Returns `None` if its kind has no such object.
pub fn to_manifest(document: &Value) -> Option<Value> {
    let kind = &registry::by_name(document["type"].as_str()?)?.descriptor;
    let spec = &document["spec"];
    let pem = |field: &str| spec[field].as_str().unwrap_or_default();
    let core = |kind: &str| json!({"apiVersion": "v1", "kind": kind});
    let (mut object, content) = match kind.name {
        NAMESPACE => (core("Namespace"), json!({})),
        CA_BUNDLE => {
            let content = json!({"data": {"ca.crt": pem("certificates")}});
            (core("ConfigMap"), content)
        }
        TLS_SECRET => {
            let [certificate, key] = ["certificate", "key"].map(|field| BASE64.encode(pem(field)));
            let data = json!({"tls.crt": certificate, "tls.key": key});
            (
                core("Secret"),
                json!({"type": TLS_SECRET_TYPE, "data": data}),
            )
        }
        CONFIG_MAP => (core("ConfigMap"), json!({"data": spec["data"]})),
        OPAQUE_SECRET => (
            core("Secret"),
            json!({"type": "Opaque", "stringData": spec["data"]}),
        ),
        name if EDGE_KINDS.contains(&name) => {
            let head = json!({"apiVersion": format!("{EDGE_GROUP}/{EDGE_VERSION}"), "kind": name});
            (head, json!({"spec": spec}))
        }
        name if KINDS.contains(&name) => {
            let head = json!({"apiVersion": format!("{GROUP}/v1"), "kind": name});
            (head, json!({"spec": spec}))
        }
        _ => return None,
    };
    let mut meta = object_metadata(document, kind.namespaced);
    if kind.name == NAMESPACE {
        insert_map(&mut meta, "labels", string_map(&spec["labels"]));
    }
    let fields = object.as_object_mut()?;
    fields.insert("metadata".to_owned(), meta.into());
    fields.extend(content.as_object()?.clone());
    if let Some(status) = document.get("status") {
        fields.insert("status".to_owned(), status.clone());
    }
    Some(object)
}

fn object_metadata(document: &Value, is_namespaced: bool) -> Map<String, Value> {
    let mut labels = string_map(&document["labels"]);
    // A copy from the global control plane may be stored under another name.
    let stored = document["name"].as_str().unwrap_or_default();
    let (name, namespace) = match stored.rsplit_once('.') {
        Some(parts) if is_namespaced => parts,
        _ => (stored, "default"),
    };
    let mut meta = Map::new();
    let name = labels.get(common::DISPLAY_NAME).unwrap_or(&name);
    meta.insert("name".to_owned(), Value::from(*name));
    if is_namespaced {
        let namespace = labels.get(common::NAMESPACE).unwrap_or(&namespace);
        meta.insert("namespace".to_owned(), Value::from(*namespace));
    }
    let created = match labels.get(label::CREATED) {
        Some(seconds) => seconds
            .parse()
            .ok()
            .and_then(|seconds| Timestamp::from_second(seconds).ok()),
        None => document["creationTime"]
            .as_str()
            .and_then(|time| time.parse().ok()),
    };
    if let Some(time) = created {
        let time = time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        meta.insert("creationTimestamp".to_owned(), time.into());
    }
    labels.retain(|key, _| !COMPUTED_LABELS.contains(key));
    if document["type"] == OPAQUE_SECRET || document["type"] == CONFIG_MAP {
        labels.entry(label::POLICY_DATA).or_insert("true");
    }
    // A label's value cannot have commas.
    let mut annotations: BTreeMap<_, _> = labels.remove_entry(common::ZONES).into_iter().collect();
    // The labels of a Namespace are its spec.
    if document["type"] == NAMESPACE {
        annotations.extend(labels.remove_entry(OWNER));
    }
    insert_map(&mut meta, "labels", labels);
    insert_map(&mut meta, "annotations", annotations);
    meta
}

fn string_map(object: &Value) -> BTreeMap<&str, &str> {
    let entries = object.as_object().into_iter().flatten();
    entries
        .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
        .collect()
}

fn insert_map(meta: &mut Map<String, Value>, field: &str, entries: BTreeMap<&str, &str>) {
    if !entries.is_empty() {
        meta.insert(field.to_owned(), metadata::string_object(entries));
    }
}
