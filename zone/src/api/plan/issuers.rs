//! Assumes that a new token issuer answers. A plan fetches no keys, and a route without them fails.

use std::sync::Arc;

use torii_resource::edge::{AuthenticationPolicy, IssuerMetadata, PolicySpec};
use torii_resource::{JsonKind as _, Resource, ResourceKey, Stamp};
use torii_store::{Batch, View};

/// Returns an [`IssuerMetadata`] for each issuer that `batch` needs and `view` lacks.
pub(super) fn assumed(view: &View, batch: &Batch) -> Vec<Arc<Resource>> {
    let kind = AuthenticationPolicy::DESCRIPTOR.name;
    let mut assumed = Vec::new();
    for change in &batch.changes {
        if change.key.kind.as_str() == kind
            && let Some(policy) = &change.after
            && let Ok(PolicySpec::Authentication(spec)) = PolicySpec::parse(kind, &policy.spec)
        {
            for request in spec.issuer_requests(policy) {
                let name = request.name().resource_name();
                let metadata = IssuerMetadata::placeholder(&request.issuer);
                assumed.push(Arc::new(Resource {
                    key: ResourceKey::new(IssuerMetadata::DESCRIPTOR.name, "", &name),
                    labels: [].into(),
                    spec: serde_json::to_vec(&metadata).unwrap_or_default().into(),
                    created: Stamp::default(),
                    modified: Stamp::default(),
                }));
            }
        }
    }
    assumed.retain(|metadata| view.get(&metadata.key).is_none());
    assumed
}
