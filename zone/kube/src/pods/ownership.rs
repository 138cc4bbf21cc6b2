//! PURE: whose the zone's resources are that belong to pods of this cluster.

use serde_json::Value;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::{Descriptor, Kind as _};

use super::cache::Id;
use crate::gateway_instance::gateways_of;
use crate::resource_sync::ORIGIN;

/// The kinds that proxies in pods bring themselves.
pub(super) const BROUGHT: [&Descriptor; 3] = [
    &Dataplane::DESCRIPTOR,
    &ZoneIngress::DESCRIPTOR,
    &ZoneEgress::DESCRIPTOR,
];
/// The label by which the chart says of an ingress or egress in which zone and namespace its pod is: `east.torii-system`.
const POD_OF: &str = "torii.io/pod-of";

/// A cluster and the zone whose proxies its pods have.
#[derive(Clone, Debug, Default)]
pub(crate) struct PodOrigin {
    /// Id that tells this cluster from others.
    pub(crate) cluster: String,
    /// Name of the zone.
    pub(crate) zone: String,
    /// Namespace of its control plane, in which its ingresses and egresses are.
    pub(crate) namespace: String,
}

impl PodOrigin {
    /// By this label we know the Dataplanes that we have made for pods when those are gone.
    pub(super) fn pods(&self) -> String {
        format!("{}.pods", self.cluster)
    }

    /// The value of [`POD_OF`] for this one, no longer than a label may be. The chart makes the same.
    fn place(&self) -> String {
        const LONGEST: usize = 63;
        let mut place = format!("{}.{}", self.zone, self.namespace);
        place.truncate(place.floor_char_boundary(LONGEST));
        place.trim_end_matches(['-', '.']).to_owned()
    }

    /// Returns namespace and name of the pod whose proxy has brought a resource; `None`: no pod of this cluster.
    pub(super) fn brought_by(&self, kind: &Descriptor, resource: &Value) -> Option<Id> {
        let (name, labels) = (resource["name"].as_str()?, &resource["labels"]);
        if kind.name == Dataplane::DESCRIPTOR.name {
            let (name, namespace) = name.rsplit_once('.')?;
            let is_ours = labels[ORIGIN] == gateways_of(&self.cluster);
            return is_ours.then(|| (namespace.to_owned(), name.to_owned()));
        }
        let is_ours = labels[POD_OF] == self.place();
        is_ours.then(|| (self.namespace.clone(), name.to_owned()))
    }

    /// The same of a Dataplane that we have made.
    pub(super) fn made_for(&self, kind: &Descriptor, resource: &Value) -> Option<Id> {
        let is_ours =
            kind.name == Dataplane::DESCRIPTOR.name && resource["labels"][ORIGIN] == self.pods();
        let (name, namespace) = resource["name"].as_str()?.rsplit_once('.')?;
        is_ours.then(|| (namespace.to_owned(), name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Guards an ingress of a zone with a long name: one whose label is too long is refused, and never starts.
    #[test]
    fn the_place_of_a_pod_is_a_label() {
        let place = |zone: String| {
            let origin = PodOrigin {
                zone,
                namespace: "torii-system".to_owned(),
                ..PodOrigin::default()
            };
            let place = origin.place();
            let egress = json!({ "name": "a", "labels": { POD_OF: place } });
            assert!(
                origin
                    .brought_by(&ZoneEgress::DESCRIPTOR, &egress)
                    .is_some()
            );
            place
        };
        assert_eq!(place("east".to_owned()), "east.torii-system");
        assert_eq!(place("e".repeat(60)), format!("{}.to", "e".repeat(60)));
        assert_eq!(place("e".repeat(62)), "e".repeat(62));
    }
}
