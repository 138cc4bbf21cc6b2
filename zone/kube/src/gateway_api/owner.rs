//! Tells this cluster's resources in the control plane from those of the global control plane,
//! which can need its objects.

use serde_json::Value;
use torii_resource::gateway_api::label::GENERATION;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

use super::key::{WatchedKey, WatchedKind};
use super::object::SyncTarget;
use super::references;
use crate::resource_sync::CLUSTER_LABEL;

/// The spec of one generation of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ForwardedSpec {
    pub(super) generation: Option<i64>,
    pub(super) json: Box<str>,
}

/// Who wrote a Gateway API resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ResourceOwner {
    /// A controller for this cluster. Holds the spec of a restriction, or of a kind that can be staged.
    ThisCluster(Option<ForwardedSpec>),
    /// The global control plane, seen from a zone. Holds the objects that the resource uses.
    Global(Vec<WatchedKey>),
    /// Another client, or nobody.
    #[default]
    Other,
}

impl ResourceOwner {
    pub(super) fn is_this_cluster(&self) -> bool {
        matches!(self, Self::ThisCluster(_))
    }

    /// Reads a resource in Universal format. `cluster` is the ID of this cluster.
    pub(super) fn of(resource: &Value, target: SyncTarget, cluster: &str) -> Self {
        let labels = &resource["labels"];
        if target == SyncTarget::Zone && labels[label::ORIGIN] == ORIGIN_GLOBAL {
            let name = labels[label::DISPLAY_NAME].as_str();
            let name = name.or_else(|| resource["name"].as_str());
            let suffix = name.and_then(|name| Some(name.rsplit_once('.')?.1));
            let namespace = labels[label::NAMESPACE].as_str().or(suffix);
            let namespace = namespace.unwrap_or("default");
            Self::Global(references::targets(namespace, &resource["spec"]))
        } else if labels[CLUSTER_LABEL] == cluster {
            let kind = resource["type"]
                .as_str()
                .and_then(WatchedKind::from_resource_type);
            let kind =
                kind.filter(|kind| kind.rollout_obstacle().is_none() || kind.is_restriction());
            Self::ThisCluster(kind.map(|_| {
                ForwardedSpec {
                    generation: labels[GENERATION]
                        .as_str()
                        .and_then(|text| text.parse().ok()),
                    json: resource["spec"].to_string().into(),
                }
            }))
        } else {
            Self::Other
        }
    }
}
