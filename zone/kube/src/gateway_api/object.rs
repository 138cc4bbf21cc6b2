//! What the controller keeps of each watched object. A cluster can have tens of thousands, so specs
//! and statuses are kept as JSON text, which is a tenth of the size of a parsed tree.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::core::{DynamicObject, ObjectMeta, PartialObjectMeta};
use serde::de::DeserializeOwned;
use serde_json::Value;
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;
use torii_resource::gateway_api::status::ACCEPTED;
use torii_resource::gateway_api::{BackendService, CONTROLLER, GLOBAL_CLASS};
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

use super::GatewayPort;
use super::backend_service::{SliceEndpoints, service_ports};
use super::key::WatchedKind;
use super::references::{self, items};
use super::selection::ObjectLinks;
use crate::cluster::FIELD_MANAGER;
use crate::proxy::READINESS_PORT;

/// The control plane that a controller writes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncTarget {
    /// Gets the class `torii-global`, and no Services.
    Global,
    /// Gets all other classes with Torii's controller name.
    Zone,
}

impl SyncTarget {
    pub(super) fn of_class(name: &str) -> Self {
        match name {
            GLOBAL_CLASS => Self::Global,
            _ => Self::Zone,
        }
    }
}

/// A watched object.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum CachedObject {
    /// An object of Gateway API, or of an edge kind.
    Api(Box<ApiObject>),
    Service(BackendService),
    Slice(SliceEndpoints),
    /// The labels of a Namespace.
    Namespace(BTreeMap<String, String>),
    /// The `resourceVersion` of a Secret or ConfigMap. Its data is read only to be forwarded.
    Unread(String),
}

/// An object of Gateway API, or of an edge kind.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ApiObject {
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) generation: i64,
    /// `creationTimestamp` in Unix seconds.
    pub(super) created: i64,
    spec: Box<str>,
    status: Box<str>,
    /// Whether `managedFields` shows that Torii has written to the status.
    pub(super) has_own_status: bool,
    /// Set for a Gateway or GatewayClass, without the fields that change with its status.
    pub(super) metadata: Option<Box<ObjectMeta>>,
    /// The ports of a Gateway's listeners, or of a ListenerSet's accepted listeners.
    pub(super) ports: Vec<GatewayPort>,
}

impl ApiObject {
    /// Converts an object, and returns it with its links.
    pub(super) fn new(
        kind: WatchedKind,
        mut object: DynamicObject,
        target: SyncTarget,
    ) -> (Self, ObjectLinks) {
        if kind.is_edge() {
            include_misplaced_fields(&mut object.data);
        }
        let mut meta = object.metadata;
        let spec = &object.data["spec"];
        let status = &object.data["status"];
        let namespace = meta.namespace.clone();
        let name = meta.name.clone();
        let namespace = namespace.unwrap_or_default();
        let name = name.unwrap_or_default();
        let object = Self {
            uid: meta.uid.clone().unwrap_or_default(),
            resource_version: meta.resource_version.take().unwrap_or_default(),
            generation: meta.generation.unwrap_or_default(),
            created: meta
                .creation_timestamp
                .as_ref()
                .map_or(0, |time| time.0.as_second()),
            spec: spec.to_string().into(),
            status: status.to_string().into(),
            has_own_status: meta.managed_fields.iter().flatten().any(|entry| {
                entry.manager.as_deref() == Some(FIELD_MANAGER)
                    && entry.subresource.as_deref() == Some("status")
            }),
            metadata: (matches!(kind, WatchedKind::Gateway | WatchedKind::GatewayClass)
                || kind.is_restriction()
                    && meta
                        .labels
                        .as_ref()
                        .is_some_and(|labels| labels.contains_key(ALLOW_UNPROTECTED)))
            .then(|| Box::new(trim(meta))),
            ports: listener_ports(kind, spec, status),
        };
        let mut links = ObjectLinks::default();
        if kind == WatchedKind::GatewayClass {
            links.is_root =
                spec["controllerName"] == CONTROLLER && SyncTarget::of_class(&name) == target;
        } else if object.is_copy() {
            // Its references are those of the global Gateway.
            links.is_root = target == SyncTarget::Zone;
            links.references = vec![WatchedKind::Namespace.key("", &namespace)];
        } else {
            // A policy is stored ahead of its targets, and has a status without them.
            links.is_root = kind.is_edge();
            links.parents = references::parents(kind, &namespace, spec);
            links.references = references::used(kind, &namespace, spec);
            if kind != WatchedKind::ReferenceGrant {
                let namespaces = references::namespaces(&namespace, spec, &links.references);
                links.references.extend(namespaces);
            }
        }
        links.references.sort_unstable();
        links.references.dedup();
        links.references.shrink_to_fit();
        (object, links)
    }

    /// Returns the spec, or the default if it does not have the shape of `T`.
    pub(super) fn spec<T: Default + DeserializeOwned>(&self) -> T {
        serde_json::from_str(&self.spec).unwrap_or_default()
    }

    pub(super) fn status(&self) -> Value {
        serde_json::from_str(&self.status).unwrap_or_default()
    }

    /// Returns a label of a Gateway, a GatewayClass, or a restriction that has [`ALLOW_UNPROTECTED`].
    pub(super) fn label(&self, key: &str) -> Option<&str> {
        Some(self.metadata.as_ref()?.labels.as_ref()?.get(key)?)
    }

    /// Returns an annotation of a Gateway or GatewayClass.
    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        Some(self.metadata.as_ref()?.annotations.as_ref()?.get(key)?)
    }

    /// Returns whether this is the read-only copy of a Gateway of the global control plane.
    pub(super) fn is_copy(&self) -> bool {
        self.label(label::ORIGIN) == Some(ORIGIN_GLOBAL)
    }
}

impl CachedObject {
    /// Returns whether the two versions of an object are forwarded as the same resource.
    pub(super) fn has_same_resource(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Api(a), Self::Api(b)) => {
                (&a.uid, a.generation, &a.metadata) == (&b.uid, b.generation, &b.metadata)
            }
            _ => self == other,
        }
    }

    pub(super) fn from_service(service: Service) -> Self {
        Self::Service(service_ports(service))
    }

    pub(super) fn from_slice(slice: EndpointSlice) -> Self {
        Self::Slice(SliceEndpoints::new(slice))
    }

    pub(super) fn from_namespace(namespace: PartialObjectMeta<Namespace>) -> Self {
        Self::Namespace(namespace.metadata.labels.unwrap_or_default())
    }

    pub(super) fn unread<K>(object: PartialObjectMeta<K>) -> Self {
        Self::Unread(object.metadata.resource_version.unwrap_or_default())
    }
}

/// Makes a policy invalid if it has fields beside its spec, as after a mistake in indentation. Its
/// routes then fail closed.
fn include_misplaced_fields(data: &mut Value) {
    let names = data
        .as_object()
        .into_iter()
        .flat_map(|fields| fields.keys());
    let misplaced: Vec<_> = names
        .filter(|name| !["apiVersion", "kind", "spec", "status"].contains(&name.as_str()))
        .map(|name| (format!("{name} (outside spec)"), Value::Bool(true)))
        .collect();
    if let Some(spec) = data.get_mut("spec").and_then(Value::as_object_mut) {
        spec.extend(misplaced);
    }
}

fn trim(mut meta: ObjectMeta) -> ObjectMeta {
    meta.managed_fields = None;
    if let Some(annotations) = &mut meta.annotations {
        annotations.retain(|key, _| key.contains("kuma.io/") || key.contains("torii.io/"));
    }
    meta
}

/// Returns the ports to expose. A ListenerSet's come from its status in Kubernetes, so that one
/// that is not allowed opens no port, and a restart closes none.
fn listener_ports(kind: WatchedKind, spec: &Value, status: &Value) -> Vec<GatewayPort> {
    let is_accepted = |status: &Value| {
        let mut conditions = items(&status["conditions"]);
        conditions.any(|found| found["type"] == ACCEPTED && found["status"] == "True")
    };
    let is_exposed = |listener: &&Value| {
        let mut entries = items(&status["listeners"]);
        kind == WatchedKind::Gateway
            || is_accepted(status)
                && entries.any(|entry| entry["name"] == listener["name"] && is_accepted(entry))
    };
    let listeners = items(&spec["listeners"]).filter(is_exposed);
    let ports = listeners.filter_map(|listener| {
        Some(GatewayPort {
            number: u16::try_from(listener["port"].as_u64()?).ok()?,
            is_udp: listener["protocol"] == "UDP",
        })
    });
    // The zone refuses such a listener, and the Service must not expose the probes.
    let is_probe = |port: &GatewayPort| !port.is_udp && i32::from(port.number) == READINESS_PORT;
    ports.filter(|port| !is_probe(port)).collect()
}
