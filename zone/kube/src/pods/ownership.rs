//! Determines which resources in the zone belong to pods of this cluster.

use serde_json::Value;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::{Descriptor, Kind as _};

use crate::cluster::NamespacedName;
use crate::gateway_instance::gateway_origin;
use crate::resource_sync::CLUSTER_LABEL;

/// Kinds that proxies in pods register themselves.
pub(super) const SELF_REGISTERED_KINDS: [&Descriptor; 3] = [
    &Dataplane::DESCRIPTOR,
    &ZoneIngress::DESCRIPTOR,
    &ZoneEgress::DESCRIPTOR,
];
/// Label that the chart sets on a zone ingress or egress to record the zone and namespace of its
/// pod, e.g. `east.torii-system`.
const ZONE_NAMESPACE_LABEL: &str = "torii.io/zone-namespace";

/// A cluster and the zone that its proxies connect to.
#[derive(Clone, Debug, Default)]
pub(crate) struct PodOrigin {
    /// Unique cluster ID.
    pub(crate) cluster: String,
    /// Name of the zone.
    pub(crate) zone: String,
    /// Namespace of the control plane, which also contains the zone ingresses and egresses.
    pub(crate) namespace: String,
}

impl PodOrigin {
    /// Returns the cluster label value of pod Dataplanes, which is used to garbage-collect them
    /// after their pods are deleted.
    pub(super) fn pod_label_value(&self) -> String {
        format!("{}.pods", self.cluster)
    }

    /// Returns the value of [`ZONE_NAMESPACE_LABEL`], truncated to the label length limit. Must
    /// match the value that the chart computes.
    fn zone_namespace(&self) -> String {
        const MAX_LABEL_LEN: usize = 63;
        let mut value = format!("{}.{}", self.zone, self.namespace);
        value.truncate(value.floor_char_boundary(MAX_LABEL_LEN));
        value.trim_end_matches(['-', '.']).to_owned()
    }

    /// Returns the namespace and name of the pod whose proxy registered a resource, or `None` if it
    /// is not a pod of this cluster.
    pub(crate) fn registered_by(
        &self,
        kind: &Descriptor,
        resource: &Value,
    ) -> Option<NamespacedName> {
        let name = resource["name"].as_str()?;
        let labels = &resource["labels"];
        if kind.name == Dataplane::DESCRIPTOR.name {
            let (name, namespace) = name.rsplit_once('.')?;
            let is_owned = labels[CLUSTER_LABEL] == gateway_origin(&self.cluster);
            return is_owned.then(|| (namespace.to_owned(), name.to_owned()));
        }
        let is_owned = labels[ZONE_NAMESPACE_LABEL] == self.zone_namespace();
        is_owned.then(|| (self.namespace.clone(), name.to_owned()))
    }

    /// Returns the namespace and name of the pod for which this controller created a Dataplane.
    pub(super) fn created_for(
        &self,
        kind: &Descriptor,
        resource: &Value,
    ) -> Option<NamespacedName> {
        let is_owned = kind.name == Dataplane::DESCRIPTOR.name
            && resource["labels"][CLUSTER_LABEL] == self.pod_label_value();
        let (name, namespace) = resource["name"].as_str()?.rsplit_once('.')?;
        is_owned.then(|| (namespace.to_owned(), name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// With a long zone name, an untruncated label would be rejected and the zone ingress would
    /// never start.
    #[test]
    fn zone_namespace_is_truncated_to_valid_label() {
        let label_for = |zone: String| {
            let origin = PodOrigin {
                zone,
                namespace: "torii-system".to_owned(),
                ..PodOrigin::default()
            };
            let value = origin.zone_namespace();
            let egress = json!({ "name": "a", "labels": { ZONE_NAMESPACE_LABEL: value } });
            assert!(
                origin
                    .registered_by(&ZoneEgress::DESCRIPTOR, &egress)
                    .is_some()
            );
            value
        };
        assert_eq!(label_for("east".to_owned()), "east.torii-system");
        assert_eq!(label_for("e".repeat(60)), format!("{}.to", "e".repeat(60)));
        assert_eq!(label_for("e".repeat(62)), "e".repeat(62));
    }
}
