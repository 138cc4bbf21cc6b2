//! Selects the changes to Gateway API's objects that can open protected requests.
//!
//! The objects may belong to another controller, so the webhook checks only their regular expressions
//! besides, and only if the parent is Torii's.

use kube::core::DynamicObject;
use kube::core::admission::{AdmissionRequest, Operation};
use serde_json::{Value, json};
use torii_resource::edge::Confirmations;
use torii_resource::gateway_api::{self as api, NamespacedName, ParentRef, label};
use torii_resource::meta::label::{CLUSTER, NAMESPACE};
use torii_resource::{AdmissionContext, JsonKind, Mode, ResourceKey};

use crate::resource_sync::ClusterOrigin;

const KINDS: [&str; 6] = [
    "Gateway",
    "GRPCRoute",
    "HTTPRoute",
    "ListenerSet",
    "TCPRoute",
    "TLSRoute",
];
/// They delete what a namespace or an owner had, in any order, and could never finish.
const CONTROLLERS: [&str; 2] = [
    "system:serviceaccount:kube-system:",
    "system:kube-controller-manager",
];

/// A change to a gateway or route.
#[derive(Debug)]
pub(super) struct RoutingChange {
    pub(super) key: ResourceKey,
    /// Its first parent, or a Gateway itself. The control plane that has it gets the object.
    pub(super) parent: ResourceKey,
    /// The resource in Universal format, or `None` for a delete.
    pub(super) document: Option<String>,
    /// Why `torii apply` would refuse a route that the CRD accepts.
    pub(super) violations: Option<String>,
    /// From the object's annotation.
    pub(super) confirmations: Confirmations,
}

impl RoutingChange {
    /// Returns `None` if the request cannot open anything, or must not be refused.
    pub(super) fn of(
        request: &AdmissionRequest<DynamicObject>,
        origin: &ClusterOrigin,
    ) -> Option<Self> {
        let kind = request.kind.kind.as_str();
        let user = request.user_info.username.as_deref().unwrap_or_default();
        if request.kind.group != api::GROUP
            || !KINDS.contains(&kind)
            || CONTROLLERS.iter().any(|name| user.starts_with(name))
        {
            return None;
        }
        let is_delete = request.operation == Operation::Delete;
        let old = request.old_object.as_ref();
        let object = if is_delete {
            old
        } else {
            request.object.as_ref()
        }?;
        let spec = &object.data["spec"];
        if !is_delete && old.is_some_and(|old| old.data["spec"] == *spec) {
            return None;
        }
        let namespace = request.namespace.as_deref()?;
        let name = NamespacedName::new(namespace, object.metadata.name.as_deref()?).resource_name();
        let key = ResourceKey::new(kind, "", &name);
        let parent = if kind == "Gateway" {
            key.clone()
        } else {
            let reference = spec
                .get("parentRef")
                .or_else(|| spec["parentRefs"].get(0))?;
            let reference: ParentRef = serde_json::from_value(reference.clone()).ok()?;
            let (kind, name) = reference.target(namespace)?;
            ResourceKey::new(kind, "", &name.resource_name())
        };
        let mut labels = json!({ CLUSTER: origin.cluster, NAMESPACE: namespace });
        labels[label::GENERATION] = object.metadata.generation.unwrap_or(1).to_string().into();
        if let Some(created) = &object.metadata.creation_timestamp {
            labels[label::CREATED] = created.0.as_second().to_string().into();
        }
        let document = json!({ "type": kind, "name": name, "labels": labels, "spec": spec });
        let annotations = object.metadata.annotations.as_ref();
        let confirmed = annotations.and_then(|all| all.get(label::ALLOW_UNPROTECTED));
        let violations = match kind {
            "HTTPRoute" if !is_delete => strict_violations::<api::HTTPRoute>(&name, spec),
            "GRPCRoute" if !is_delete => strict_violations::<api::GRPCRoute>(&name, spec),
            _ => None,
        };
        Some(Self {
            violations,
            key,
            parent,
            document: (!is_delete).then(|| document.to_string()),
            confirmations: confirmed
                .and_then(|value| value.parse().ok())
                .unwrap_or_default(),
        })
    }
}

fn strict_violations<K: JsonKind>(name: &str, spec: &Value) -> Option<String> {
    let context = AdmissionContext {
        mode: &Mode::Global,
        mesh: "",
        name,
        create: true,
    };
    let violations = K::validate_strict(&K::decode(spec.to_string().as_bytes()).ok()?, &context);
    (!violations.is_empty()).then(|| violations.to_string())
}
