//! The cluster's ID in the replicated state.

use torii_resource::kinds::Config;
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// Name of the Config that holds the cluster ID. Zones wait for this resource.
pub(crate) const CLUSTER_ID: &str = "kuma-cluster-id";

/// Returns the cluster ID, or `None` if the cluster has not been bootstrapped.
pub(crate) fn cluster_id(view: &View) -> Option<String> {
    decode_id(view.get(&ResourceKey::of::<Config>("", CLUSTER_ID))?)
}

/// Like [`cluster_id`], for the resources of a backup.
pub(crate) fn cluster_id_among(resources: &[Resource]) -> Option<String> {
    let key = ResourceKey::of::<Config>("", CLUSTER_ID);
    decode_id(resources.iter().find(|resource| resource.key == key)?)
}

fn decode_id(resource: &Resource) -> Option<String> {
    let config = resource.decode::<Config>().ok()?.config;
    (!config.is_empty()).then_some(config)
}
