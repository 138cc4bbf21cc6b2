//! PURE: from an object of the API server to the document that the door takes.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use torii_resource::format::kubernetes::SYSTEM_NAMESPACE;
use torii_resource::format::{self, ReadOptions, Strictness};
use torii_resource::kinds::Dataplane;
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use crate::crds;

/// The label by which we know, after a restart, what came from this cluster and is gone there.
pub(crate) const ORIGIN: &str = "torii.io/cluster";

/// Origin of objects: a cluster, and the namespace of its control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterOrigin {
    /// Namespace of the control plane.
    pub(crate) namespace: String,
    /// Id that tells this cluster from others, and from what it was before it was made anew.
    pub(crate) cluster: String,
}

/// An object as a document, with what is said about it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConvertedObject {
    /// Document that the door takes.
    pub(crate) document: Value,
    /// The object's status.
    pub(crate) status: Value,
    /// Generation of the object's spec.
    pub(crate) generation: i64,
    /// Unique id, which tells the object from earlier ones of its name.
    pub(crate) uid: String,
}

/// Whether this is a Dataplane that Kuma's control plane has made for a pod, and left when it went. The pod itself says what it is: of two who say it,
/// each would take back what the other one has written.
pub(super) fn is_of_pod(kind: &Descriptor, object: &Value) -> bool {
    let owners = object["metadata"]["ownerReferences"].as_array();
    kind.name == Dataplane::DESCRIPTOR.name
        && owners.is_some_and(|owners| owners.iter().any(|owner| owner["kind"] == "Pod"))
}

impl ConvertedObject {
    /// Makes the document from what the door needs of an object: nothing in it changes by itself.
    pub(crate) fn new(mut object: Value, kind: &Descriptor, home: &ClusterOrigin) -> Self {
        let meta = object["metadata"].take();
        let mut kept = Map::new();
        kept.insert("name".to_owned(), meta["name"].clone());
        match meta["namespace"].as_str() {
            // Its name is no part of a resource's: the door knows it by Kuma's word for it.
            Some(namespace) if namespace == home.namespace => {
                kept.insert("namespace".to_owned(), SYSTEM_NAMESPACE.into());
            }
            Some(namespace) => {
                kept.insert("namespace".to_owned(), namespace.into());
            }
            None => {}
        }
        let texts = |value: &Value| -> BTreeMap<String, Value> {
            value
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect()
        };
        let mut labels = texts(&meta["labels"]);
        labels.insert(ORIGIN.to_owned(), home.cluster.clone().into());
        kept.insert("labels".to_owned(), json!(labels));
        let mut annotations = texts(&meta["annotations"]);
        annotations.retain(|key, _| key.contains("kuma.io/"));
        kept.insert("annotations".to_owned(), json!(annotations));
        // Of a list, the items of Kubernetes' own kinds do not say what they are.
        let is_ours = crds::kinds().any(|ours| ours.name == kind.name);
        let mut document = if is_ours {
            json!({ "apiVersion": format!("{}/{}", crds::GROUP, crds::VERSION), "kind": kind.name })
        } else {
            json!({ "apiVersion": "v1", "kind": "Secret" })
        };
        document["metadata"] = kept.into();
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

    /// Takes fields of the status that was written: the cluster tells it a little later.
    pub(super) fn say(&mut self, status: Value) {
        match (&mut self.status, status) {
            (Value::Object(known), Value::Object(said)) => known.extend(said),
            (known, said) => *known = said,
        }
    }

    /// Whether the plane has another ingress than this: what the zone itself writes into it does not count.
    pub(super) fn differs_from_ingress(&self, stored: &Value) -> bool {
        const SERVICES: &str = "availableServices";
        let spec = |mut document: Value| {
            for holder in ["", "/spec"] {
                if let Some(fields) = document.pointer_mut(holder).and_then(Value::as_object_mut) {
                    fields.remove(SERVICES);
                }
            }
            let options = ReadOptions {
                strictness: Strictness::Lenient,
                ..ReadOptions::default()
            };
            let read = format::from_json(document.to_string().as_bytes(), "object", &options);
            read.ok().map(|read| read.resource.spec)
        };
        spec(self.document.clone()) != spec(stored.clone())
    }

    /// Key of the resource that it is, whatever is wrong with its content; `None`: nobody can tell, and the door says why.
    pub(crate) fn key(&self) -> Option<ResourceKey> {
        let options = ReadOptions {
            strictness: Strictness::Lenient,
            ..ReadOptions::default()
        };
        let mut named = self.document.clone();
        named["spec"] = json!({});
        named["data"] = json!({ "value": "QQ==" });
        let read = format::from_json(named.to_string().as_bytes(), "object", &options).ok()?;
        Some(read.resource.key)
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{MeshGateway, Secret, ZoneIngress};

    use super::*;

    fn held(kind: &Descriptor, object: Value) -> ConvertedObject {
        let home = ClusterOrigin {
            namespace: "torii-system".to_owned(),
            cluster: "c-1".to_owned(),
        };
        ConvertedObject::new(object, kind, &home)
    }

    fn key(kind: &Descriptor, object: Value) -> String {
        held(kind, object).key().unwrap().to_string()
    }

    #[test]
    fn what_changes_by_itself_is_no_change() {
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
        let (one, other) = (object("1", "a", false), object("2", "b", true));
        let (one, other) = (
            held(&MeshGateway::DESCRIPTOR, one),
            held(&MeshGateway::DESCRIPTOR, other),
        );
        assert_eq!(one.document, other.document);
        assert_eq!(
            (other.generation, &other.status["ready"]),
            (2, &true.into())
        );
        assert_eq!(
            one.document["metadata"]["labels"],
            json!({ "team": "a", ORIGIN: "c-1" })
        );
        assert_eq!(
            (&one.document["kind"], &one.document["apiVersion"]),
            (&"MeshGateway".into(), &"kuma.io/v1alpha1".into())
        );
    }

    #[test]
    fn of_an_ingress_only_what_its_zone_does_not_write_counts() {
        let object = json!({ "metadata": { "name": "in" }, "spec": { "networking": { "address": "10.0.0.1", "port": 10001 } } });
        let ours = held(&ZoneIngress::DESCRIPTOR, object);
        let stored = |port: u32| {
            json!({
                "type": "ZoneIngress", "name": "in", "creationTime": "2026-12-20T12:00:00Z",
                "networking": { "address": "10.0.0.1", "port": port },
                "availableServices": [{ "tags": { "kuma.io/service": "a" }, "instances": 1, "mesh": "default" }],
            })
        };
        assert!(!ours.differs_from_ingress(&stored(10001)));
        assert!(ours.differs_from_ingress(&stored(10002)));
    }

    #[test]
    fn wrong_content_does_not_make_another_resource() {
        let wrong = json!({ "metadata": { "name": "edge" }, "mesh": "m", "spec": { "conf": { "listeners": 1 } } });
        assert_eq!(key(&MeshGateway::DESCRIPTOR, wrong), "MeshGateway m/edge");
    }

    #[test]
    fn names_have_their_namespace_unless_it_is_the_control_planes() {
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
