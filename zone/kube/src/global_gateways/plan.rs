//! Decides what the copy of a global Gateway looks like, and where it may exist. Pure: no I/O, clock
//! or randomness.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use kube::core::{ApiResource, DynamicObject};
use serde_json::{Value, json};
use torii_resource::gateway_api::{Gateway, GatewayAddress, LOCAL_CLASS};
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

use crate::cluster::{ApiError, FIELD_MANAGER, MANAGED_BY_LABEL, NamespacedName};

/// With the value `enabled`, lets the global control plane run Gateways in a namespace.
const OPT_IN_LABEL: &str = "torii.io/global-gateways";

pub(super) const NOT_LISTED: &str =
    "the cluster's Gateways cannot be listed yet. Check that the CRDs of Gateway API are installed";

/// Returns the copy of a Gateway resource of the zone, or `None` if it is not a global one.
pub(super) fn copy_of(resource: &Value, kind: &ApiResource) -> Option<DynamicObject> {
    let get = |key: &str| resource["labels"][key].as_str();
    if get(label::ORIGIN) != Some(ORIGIN_GLOBAL) || !resource["spec"].is_object() {
        return None;
    }
    let mut spec = resource["spec"].clone();
    spec["gatewayClassName"] = LOCAL_CLASS.into();
    let mut copy = DynamicObject::new(get(label::DISPLAY_NAME)?, kind)
        .within(get(label::NAMESPACE)?)
        .data(json!({ "spec": spec }));
    let labels = [
        (label::ORIGIN, ORIGIN_GLOBAL),
        (MANAGED_BY_LABEL, FIELD_MANAGER),
    ]
    .into_iter()
    .chain(get(label::MESH).map(|mesh| (label::MESH, mesh)));
    copy.labels_mut()
        .extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
    Some(copy)
}

/// Returns `existing` with the spec and labels of `copy`, or `None` if it has them. Its other
/// metadata stays, such as the annotations that cert-manager and external-dns read.
pub(super) fn updated(existing: &DynamicObject, copy: &DynamicObject) -> Option<DynamicObject> {
    let spec = |object: &DynamicObject| {
        serde_json::from_value::<Gateway>(object.data["spec"].clone()).ok()
    };
    let mut updated = existing.clone();
    updated.labels_mut().remove(label::MESH);
    updated.labels_mut().extend(copy.labels().clone());
    updated.data["spec"] = copy.data["spec"].clone();
    (spec(existing) != spec(copy) || updated.labels() != existing.labels()).then_some(updated)
}

/// Returns the addresses in the status of a copy.
pub(super) fn addresses(copy: &DynamicObject) -> Vec<GatewayAddress> {
    serde_json::from_value(copy.data["status"]["addresses"].clone()).unwrap_or_default()
}

/// Returns why a namespace takes no global Gateways.
pub(super) fn refusal(name: &str, namespace: Option<Arc<Namespace>>) -> Option<String> {
    let fix = format!("kubectl label namespace {name} {OPT_IN_LABEL}=enabled");
    match namespace {
        Some(namespace)
            if namespace
                .labels()
                .get(OPT_IN_LABEL)
                .is_some_and(|value| value == "enabled") =>
        {
            None
        }
        Some(_) => Some(format!(
            "namespace {name} does not accept global Gateways. Run `{fix}`"
        )),
        None => Some(format!(
            "namespace {name} does not exist. Create it and run `{fix}`"
        )),
    }
}

/// Explains why a copy could not be written.
pub(super) fn write_failure(
    (namespace, name): &NamespacedName,
    error: &ApiError,
    exists: bool,
) -> String {
    if error.is_conflict() && !exists {
        format!(
            "the cluster already has a Gateway {namespace}/{name}, which is never overwritten. Rename one of them"
        )
    } else {
        format!("failed to write the copy of Gateway {namespace}/{name}: {error}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::api_resource;
    use super::*;

    fn resource(origin: &str) -> Value {
        json!({
            "name": "edge.shop_global",
            "labels": { label::ORIGIN: origin, label::DISPLAY_NAME: "edge", label::NAMESPACE: "shop" },
            "spec": { "gatewayClassName": "torii-global", "listeners": [{ "name": "http", "port": 80 }] },
        })
    }

    #[test]
    fn only_global_gateway_is_copied_and_edits_of_its_spec_are_reverted() {
        assert!(copy_of(&resource("zone"), &api_resource()).is_none());
        let copy = copy_of(&resource("global"), &api_resource()).unwrap();
        assert_eq!(
            (copy.namespace().unwrap(), copy.name_any()),
            ("shop".into(), "edge".into())
        );
        assert_eq!(copy.data["spec"]["gatewayClassName"], LOCAL_CLASS);

        let mut existing = copy.clone();
        existing.annotations_mut().insert("team".into(), "a".into());
        assert!(updated(&existing, &copy).is_none());
        existing.data["spec"]["listeners"][0]["port"] = 81.into();
        let reverted = updated(&existing, &copy).unwrap();
        assert_eq!(reverted.data["spec"], copy.data["spec"]);
        assert_eq!(reverted.annotations()["team"], "a");
    }

    #[test]
    fn namespace_must_exist_and_opt_in() {
        let mut namespace = Namespace::default();
        assert!(refusal("shop", None).unwrap().contains("does not exist"));
        assert!(refusal("shop", Some(namespace.clone().into())).is_some());
        namespace
            .labels_mut()
            .insert(OPT_IN_LABEL.into(), "enabled".into());
        assert_eq!(refusal("shop", Some(namespace.into())), None);
    }
}
