//! Converts Kubernetes objects to documents for the control plane's REST API.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde_json::{Map, Value, json};
use torii_resource::format::kubernetes::{CONTROL_PLANE_NAMESPACE, SYSTEM_NAMESPACE};
use torii_resource::format::{self, ReadOptions, Strictness};
use torii_resource::kinds::{Dataplane, GlobalSecret, Secret};
use torii_resource::labels::{ENV_KUBERNETES, MANAGED_BY_KUBERNETES, ORIGIN_GLOBAL};
use torii_resource::meta::label;
use torii_resource::namespace::NAMESPACES_LABEL;
use torii_resource::{Descriptor, Kind as _, ParsedResource, ResourceKey, Scope};

use crate::crds;

/// Label that records which cluster a resource came from. Used to find orphaned resources after a
/// restart.
pub(crate) const CLUSTER_LABEL: &str = label::CLUSTER;

/// The cluster that objects come from, and its control plane namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterOrigin {
    /// Namespace of the control plane.
    pub(crate) namespace: String,
    /// Unique cluster ID. It changes when the cluster is recreated.
    pub(crate) cluster: String,
}

/// A Kubernetes object converted to a REST document, with its status.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConvertedObject {
    /// Document to write to the control plane.
    pub(crate) document: Value,
    /// Last known status of the object.
    pub(crate) status: Value,
    /// `metadata.generation` of the object.
    pub(crate) generation: i64,
    /// `metadata.uid`, which distinguishes the object from earlier ones with the same name.
    pub(crate) uid: String,
}

/// Returns `true` for an object that a Kuma control plane has generated, or copied from the global
/// control plane. Torii has its own, so syncing these too would make two writers overwrite each other.
pub(super) fn is_generated_by_kuma(
    kind: &Descriptor,
    object: &Value,
    managers: &[ManagedFieldsEntry],
) -> bool {
    let labels = &object["metadata"]["labels"];
    // A manifest that was exported from Kuma has the same labels, and must not be ignored silently.
    let mut managers = managers.iter().filter_map(|entry| entry.manager.as_deref());
    let is_written_by_kuma = managers.any(|manager| manager == "kuma-cp");
    match kind.name {
        _ if is_written_by_kuma && labels[label::ORIGIN] == ORIGIN_GLOBAL => true,
        "GlobalSecret" | "Workload" | "Zone" => is_written_by_kuma,
        "MeshService" => labels[label::MANAGED_BY] == MANAGED_BY_KUBERNETES,
        name => name == Dataplane::DESCRIPTOR.name && is_owned_by_pod(&object["metadata"]),
    }
}

fn is_owned_by_pod(metadata: &Value) -> bool {
    let mut owners = metadata["ownerReferences"].as_array().into_iter().flatten();
    owners.any(|owner| owner["kind"] == "Pod")
}

impl ConvertedObject {
    /// Converts an object. Only user-controlled fields are copied, so server-side metadata and
    /// status changes do not change the document.
    pub(crate) fn new(mut object: Value, kind: &Descriptor, origin: &ClusterOrigin) -> Self {
        let mut meta = object["metadata"].take();
        // Kuma has generated it for a pod, whose proxy connects under the name `POD.NAMESPACE`. With
        // its labels, that name would mark it as the object of an application namespace.
        if ["ZoneIngress", "ZoneEgress"].contains(&kind.name) && is_owned_by_pod(&meta) {
            let pod = meta["name"].as_str().unwrap_or_default();
            meta["name"] = format!("{pod}.{}", origin.namespace).into();
            meta["labels"].take();
            meta["annotations"].take();
        }
        let mut metadata = Map::new();
        metadata.insert("name".to_owned(), meta["name"].clone());
        match meta["namespace"].as_str() {
            // Resource names omit the control plane's namespace, which the REST API recognizes by
            // Kuma's name for it.
            Some(namespace) if namespace == origin.namespace => {
                metadata.insert("namespace".to_owned(), SYSTEM_NAMESPACE.into());
            }
            Some(namespace) => {
                metadata.insert("namespace".to_owned(), namespace.into());
            }
            None => {}
        }
        let to_map = |value: &Value| -> BTreeMap<String, Value> {
            value
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect()
        };
        let mut labels = to_map(&meta["labels"]);
        labels.insert(CLUSTER_LABEL.to_owned(), origin.cluster.clone().into());
        // References name this namespace, not Kuma's. The control plane labels the objects of other
        // namespaces itself.
        if kind.is_json() && kind.scope == Scope::Mesh && meta["namespace"] == origin.namespace {
            labels.insert(label::NAMESPACE.to_owned(), meta["namespace"].clone());
            labels.insert(label::ENV.to_owned(), ENV_KUBERNETES.into());
        }
        metadata.insert("labels".to_owned(), json!(labels));
        let mut annotations = to_map(&meta["annotations"]);
        annotations.retain(|key, _| {
            key.contains("kuma.io/") || [label::ZONES, NAMESPACES_LABEL].contains(&key.as_str())
        });
        if meta["namespace"] == SYSTEM_NAMESPACE && origin.namespace != SYSTEM_NAMESPACE {
            annotations.insert(CONTROL_PLANE_NAMESPACE.to_owned(), json!(origin.namespace));
        }
        metadata.insert("annotations".to_owned(), json!(annotations));
        // List items of built-in kinds have no `apiVersion` or `kind`.
        let is_custom =
            ![Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&kind.name);
        let mut document = if is_custom {
            json!({ "apiVersion": format!("{}/{}", crds::GROUP, crds::VERSION), "kind": kind.name })
        } else {
            json!({ "apiVersion": "v1", "kind": "Secret" })
        };
        document["metadata"] = metadata.into();
        for field in ["mesh", "spec", "type", "data"] {
            let value = object[field].take();
            if !value.is_null() {
                document[field] = value;
            }
        }
        Self {
            document,
            status: object["status"].take(),
            generation: meta["generation"].as_i64().unwrap_or_default(),
            uid: meta["uid"].as_str().unwrap_or_default().to_owned(),
        }
    }

    /// Merges a status patch into the cached status, ahead of the watch event that confirms it.
    pub(super) fn merge_status(&mut self, status: Value) {
        match (&mut self.status, status) {
            (Value::Object(cached), Value::Object(patch)) => cached.extend(patch),
            (cached, patch) => *cached = patch,
        }
    }

    /// Returns `true` if the stored ZoneIngress differs from this one, ignoring the
    /// `availableServices` that the zone writes.
    pub(super) fn differs_from_ingress(&self, stored: &Value) -> bool {
        const SERVICES: &str = "availableServices";
        let spec = |mut document: Value| {
            for parent in ["", "/spec"] {
                if let Some(fields) = document.pointer_mut(parent).and_then(Value::as_object_mut) {
                    fields.remove(SERVICES);
                }
            }
            parse(&document).map(|resource| resource.spec)
        };
        spec(self.document.clone()) != spec(stored.clone())
    }

    /// Returns the resource key, even if the spec is invalid. Returns `None` if the metadata is
    /// invalid or its namespace may not have such a proxy; the control plane then reports why.
    pub(crate) fn key(&self) -> Option<ResourceKey> {
        let mut stub = self.document.clone();
        // A forbidden Dataplane that an earlier version stored must be deleted as an orphan. It has
        // no namespace label by which the zone could recognize it.
        if stub["kind"] == Dataplane::DESCRIPTOR.name && parse(&stub).is_none() {
            let mut unconfined = stub.clone();
            unconfined["metadata"]["namespace"] = "".into();
            if parse(&unconfined).is_some() {
                return None;
            }
        }
        stub["spec"] = json!({});
        stub["data"] = json!({ "value": "QQ==" });
        // Every document that the control plane accepts needs a key, or its resource would look
        // like an orphan.
        Some(parse(&stub).or_else(|| parse(&self.document))?.key)
    }
}

fn parse(document: &Value) -> Option<ParsedResource> {
    let options = ReadOptions {
        strictness: Strictness::Lenient,
        ..ReadOptions::default()
    };
    let parsed = format::from_json(document.to_string().as_bytes(), "object", &options);
    Some(parsed.ok()?.resource)
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{MeshGateway, ZoneIngress};

    use super::*;

    fn convert(kind: &Descriptor, object: Value) -> ConvertedObject {
        let origin = ClusterOrigin {
            namespace: "torii-system".to_owned(),
            cluster: "c-1".to_owned(),
        };
        ConvertedObject::new(object, kind, &origin)
    }

    fn key(kind: &Descriptor, object: Value) -> String {
        convert(kind, object).key().unwrap().to_string()
    }

    #[test]
    fn server_managed_fields_do_not_change_document() {
        let object = |version: &str, annotation: &str, ready: bool| {
            json!({
                "metadata": {
                    "name": "edge", "resourceVersion": version, "generation": 2, "labels": { "team": "a" },
                    "annotations": { "kubectl.kubernetes.io/last-applied-configuration": annotation },
                    "managedFields": [{ "manager": version }],
                },
                "mesh": "default", "spec": { "conf": {} }, "status": { "ready": ready },
            })
        };
        let first = object("1", "a", false);
        let second = object("2", "b", true);
        let first = convert(&MeshGateway::DESCRIPTOR, first);
        let second = convert(&MeshGateway::DESCRIPTOR, second);
        assert_eq!(first.document, second.document);
        assert_eq!(
            (second.generation, &second.status["ready"]),
            (2, &true.into())
        );
        assert_eq!(
            first.document["metadata"]["labels"],
            json!({ "team": "a", CLUSTER_LABEL: "c-1" })
        );
        assert_eq!(
            (&first.document["kind"], &first.document["apiVersion"]),
            (&"MeshGateway".into(), &"kuma.io/v1alpha1".into())
        );
    }

    #[test]
    fn ingress_comparison_ignores_available_services() {
        let object = json!({ "metadata": { "name": "in" }, "spec": { "networking": { "address": "10.0.0.1", "port": 10001 } } });
        let converted = convert(&ZoneIngress::DESCRIPTOR, object);
        let stored = |port: u32| {
            json!({
                "type": "ZoneIngress", "name": "in", "creationTime": "2026-12-20T12:00:00Z",
                "networking": { "address": "10.0.0.1", "port": port },
                "availableServices": [{ "tags": { "kuma.io/service": "a" }, "instances": 1, "mesh": "default" }],
            })
        };
        assert!(!converted.differs_from_ingress(&stored(10001)));
        assert!(converted.differs_from_ingress(&stored(10002)));
    }

    #[test]
    fn copies_are_ignored_only_if_kuma_wrote_them() {
        let is_ignored = |kind, origin: &str, manager: &str| {
            let object = json!({ "metadata": { "labels": { label::ORIGIN: origin } } });
            let managers = [serde_json::from_value(json!({ "manager": manager })).unwrap()];
            is_generated_by_kuma(kind, &object, &managers)
        };
        assert!(is_ignored(&MeshGateway::DESCRIPTOR, "global", "kuma-cp"));
        assert!(is_ignored(&GlobalSecret::DESCRIPTOR, "zone", "kuma-cp"));
        assert!(!is_ignored(&MeshGateway::DESCRIPTOR, "global", "kubectl"));
        assert!(!is_ignored(&Secret::DESCRIPTOR, "zone", "kuma-cp"));
    }

    #[test]
    fn ingress_of_kuma_pod_is_served_under_the_name_of_its_proxy() {
        let object = json!({ "spec": {}, "metadata": {
            "name": "in", "namespace": "torii-system", "ownerReferences": [{ "kind": "Pod" }],
            "labels": { label::NAMESPACE: "torii-system" }, "annotations": { label::DISPLAY_NAME: "in" },
        } });
        let parsed = parse(&convert(&ZoneIngress::DESCRIPTOR, object).document).unwrap();
        assert_eq!(parsed.key.name, "in.torii-system");
        assert_eq!(parsed.labels.get(label::NAMESPACE), None);
    }

    #[test]
    fn invalid_spec_does_not_change_resource_key() {
        let invalid = json!({ "metadata": { "name": "edge" }, "mesh": "m", "spec": { "conf": { "listeners": 1 } } });
        assert_eq!(key(&MeshGateway::DESCRIPTOR, invalid), "MeshGateway m/edge");
    }

    #[test]
    fn every_custom_kind_has_key_without_spec() {
        for kind in crds::kinds() {
            let object = json!({ "metadata": { "name": "a", "namespace": "torii-system" } });
            assert!(key(kind, object).starts_with(kind.name));
        }
    }

    #[test]
    fn forbidden_object_owns_no_resource() {
        let key = |kind: &str, namespace: &str, spec: Value| {
            let kind = &torii_resource::registry::by_name(kind).unwrap().descriptor;
            let object =
                json!({ "metadata": { "name": "a", "namespace": namespace }, "spec": spec });
            convert(kind, object).key().map(|key| key.name)
        };
        let proxy = |service: &str| json!({ "networking": { "inbound": [{ "tags": { "kuma.io/service": service } }] } });
        assert_eq!(key("Dataplane", "shop", proxy("pay_bank_svc_80")), None);
        assert_eq!(key("ZoneIngress", "shop", json!({})), None);
        assert_eq!(key("MeshTimeout", "kuma-system", json!({})), None);
        let pod = key("Dataplane", "kuma-system", proxy("a_kuma-system_svc_80"));
        assert_eq!(pod.as_deref(), Some("a.kuma-system"));
    }

    #[test]
    fn resource_name_includes_namespace_except_system_namespace() {
        let object = |namespace: &str| json!({ "metadata": { "name": "a", "namespace": namespace }, "mesh": "m", "spec": {} });
        assert_eq!(
            key(&Dataplane::DESCRIPTOR, object("shop")),
            "Dataplane m/a.shop"
        );
        assert_eq!(
            key(&Dataplane::DESCRIPTOR, object("torii-system")),
            "Dataplane m/a"
        );
        let secret = json!({
            "metadata": { "name": "cert", "namespace": "torii-system", "labels": { "kuma.io/mesh": "m" } },
            "type": "system.kuma.io/secret", "data": { "value": "QQ==" },
        });
        assert_eq!(key(&Secret::DESCRIPTOR, secret), "Secret m/cert");
    }
}
