//! Tells this cluster's resources in the control plane from those of the global control plane,
//! which can need its objects.

use serde_json::Value;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;

use super::key::WatchedKey;
use super::object::SyncTarget;
use super::references;
use crate::resource_sync::CLUSTER_LABEL;

/// Who wrote a Gateway API resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ResourceOwner {
    /// A controller for this cluster.
    ThisCluster,
    /// The global control plane, seen from a zone. Holds the objects that the resource uses.
    Global(Vec<WatchedKey>),
    /// Another client, or none.
    #[default]
    Other,
}

impl ResourceOwner {
    /// Reads a resource in Universal format. `cluster` is the ID of this cluster.
    pub(super) fn of(resource: &Value, target: SyncTarget, cluster: &str) -> Self {
        let labels = &resource["labels"];
        if target == SyncTarget::Zone && labels[label::ORIGIN] == ORIGIN_GLOBAL {
            let name = labels[label::DISPLAY_NAME].as_str();
            let name = name.or_else(|| resource["name"].as_str());
            let suffix = name.and_then(|name| Some(name.rsplit_once('.')?.1));
            let namespace = labels[label::NAMESPACE]
                .as_str()
                .or(suffix)
                .unwrap_or("default");
            Self::Global(references::targets(namespace, &resource["spec"]))
        } else if labels[CLUSTER_LABEL] == cluster {
            Self::ThisCluster
        } else {
            Self::Other
        }
    }
}
