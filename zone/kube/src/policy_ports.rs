//! Finds the ports that policies add to a gateway: the UDP ports of listeners for which a
//! ClientTrafficPolicy turns HTTP/3 on, and the failover port of a GlobalTrafficPolicy.
//!
//! A policy counts even where a more specific one overrides it. Nothing listens on that port then.

use serde::Deserialize as _;
use serde_json::Value;
use torii_resource::JsonKind as _;
use torii_resource::edge::{ClientTrafficPolicy, Failover, GlobalTrafficPolicy, TargetReference};
use torii_resource::gateway_api::label::TENANT;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

/// A Gateway or MeshGateway, or some of its listeners, to which a policy adds ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortTarget {
    pub(crate) reference: TargetReference,
    /// The namespace of the policy.
    pub(crate) namespace: String,
    /// Whether the policy was written at the global control plane. The target must be too.
    pub(crate) is_global: bool,
    /// The failover port, or `None` if the policy turns HTTP/3 on.
    pub(crate) failover_port: Option<u16>,
}

impl PortTarget {
    /// Reads the spec of a ClientTrafficPolicy.
    pub(crate) fn of_spec(spec: &Value, namespace: &str, is_global: bool) -> Vec<Self> {
        let policy = ClientTrafficPolicy::deserialize(spec)
            .ok()
            .filter(|policy| policy.http3.is_some());
        let references = policy.into_iter().flat_map(|policy| policy.target_refs);
        let targets = references.map(|reference| Self {
            reference,
            namespace: namespace.to_owned(),
            is_global,
            failover_port: None,
        });
        targets.collect()
    }

    /// Reads the spec of a GlobalTrafficPolicy of the global control plane.
    fn of_failover(spec: &Value, namespace: &str) -> Vec<Self> {
        let policy = GlobalTrafficPolicy::deserialize(spec).unwrap_or_default();
        let port = policy.failover.and_then(|failover| {
            let port = failover.port.unwrap_or(Failover::DEFAULT_PORT);
            u16::try_from(port).ok().filter(|port| *port != 0)
        });
        let references = policy
            .target_refs
            .into_iter()
            .filter(|reference| reference.kind == "Gateway" && port.is_some());
        let targets = references.map(|reference| Self {
            reference,
            namespace: namespace.to_owned(),
            is_global: true,
            failover_port: port,
        });
        targets.collect()
    }

    /// Reads a zone's resource of any kind, in Universal format.
    pub(crate) fn of_resource(resource: &Value) -> Vec<Self> {
        let labels = &resource["labels"];
        let namespace = labels[label::NAMESPACE].as_str().unwrap_or_default();
        let is_global = labels[label::ORIGIN] == ORIGIN_GLOBAL;
        if resource["type"] == GlobalTrafficPolicy::DESCRIPTOR.name && is_global {
            return Self::of_failover(&resource["spec"], namespace);
        }
        if resource["type"] != ClientTrafficPolicy::DESCRIPTOR.name {
            return Vec::new();
        }
        let mut targets = Self::of_spec(&resource["spec"], namespace, is_global);
        targets.retain(|target| target.reference.kind == "Gateway" || labels[TENANT].is_null());
        targets
    }
}
