//! Finds the listeners that need a UDP port, because a ClientTrafficPolicy turns HTTP/3 on.
//!
//! A policy counts even where a more specific one overrides it. Nothing listens on that port then.

use serde::Deserialize as _;
use serde_json::Value;
use torii_resource::JsonKind as _;
use torii_resource::edge::{ClientTrafficPolicy, TargetReference};
use torii_resource::gateway_api::label::TENANT;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

/// A Gateway or MeshGateway, or some of its listeners, for which HTTP/3 is turned on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Http3Target {
    pub(crate) reference: TargetReference,
    /// The namespace of the policy.
    pub(crate) namespace: String,
    /// Whether the policy was written at the global control plane. The target must be too.
    pub(crate) is_global: bool,
}

impl Http3Target {
    /// Reads the spec of a ClientTrafficPolicy.
    pub(crate) fn of_spec(spec: &Value, namespace: &str, is_global: bool) -> Vec<Self> {
        let policy = ClientTrafficPolicy::deserialize(spec).ok();
        let policy = policy.filter(|policy| policy.http3.is_some());
        let references = policy.into_iter().flat_map(|policy| policy.target_refs);
        let targets = references.map(|reference| Self {
            reference,
            namespace: namespace.to_owned(),
            is_global,
        });
        targets.collect()
    }

    /// Reads a zone's resource of any kind, in Universal format.
    pub(crate) fn of_resource(resource: &Value) -> Vec<Self> {
        if resource["type"] != ClientTrafficPolicy::DESCRIPTOR.name {
            return Vec::new();
        }
        let labels = &resource["labels"];
        let namespace = labels[label::NAMESPACE].as_str().unwrap_or_default();
        let is_global = labels[label::ORIGIN] == ORIGIN_GLOBAL;
        let mut targets = Self::of_spec(&resource["spec"], namespace, is_global);
        targets.retain(|target| target.reference.kind == "Gateway" || labels[TENANT].is_null());
        targets
    }
}
