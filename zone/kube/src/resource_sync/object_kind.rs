//! The Kubernetes API resource that holds the objects of a kind.

use k8s_openapi::api::core::v1::Secret as CoreSecret;
use kube::core::{ApiResource, GroupVersionKind};

use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Descriptor, Kind as _};

use crate::crds;

/// Returns the field selector of the core Secrets that back a kind, or `None` for a custom
/// resource.
pub(super) fn core_secret_selector(kind: &Descriptor) -> Option<&'static str> {
    if kind.name == Secret::DESCRIPTOR.name {
        // A selector cannot list both types. Helm's Secrets are excluded because they are large.
        return Some("type!=helm.sh/release.v1");
    }
    (kind.name == GlobalSecret::DESCRIPTOR.name).then_some("type=system.kuma.io/global-secret")
}

/// Returns the Kubernetes resource whose objects are synced as `kind`.
pub(super) fn api_resource(kind: &Descriptor) -> ApiResource {
    if core_secret_selector(kind).is_some() {
        return ApiResource::erase::<CoreSecret>(&());
    }
    let gvk = GroupVersionKind::gvk(crds::GROUP, crds::VERSION, kind.name);
    ApiResource::from_gvk_with_plural(&gvk, &crds::plural(kind))
}
