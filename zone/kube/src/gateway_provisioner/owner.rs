//! Names a Gateway as the `Controller` knows it.

use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt as _};
use torii_resource::gateway_api::GROUP;

use crate::cluster::NamespacedName;

pub(super) fn gateway_kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", "Gateway"))
}

pub(super) fn gateway_ref((namespace, name): &NamespacedName) -> ObjectRef<DynamicObject> {
    ObjectRef::new_with(name, gateway_kind()).within(namespace)
}

pub(super) fn owning_gateway(object: &impl Resource) -> Option<ObjectRef<DynamicObject>> {
    let kind = gateway_kind();
    let mut owners = object.owner_references().iter();
    let owner = owners.find(|reference| {
        reference.kind == kind.kind && reference.api_version == kind.api_version
    })?;
    Some(gateway_ref(&(object.namespace()?, owner.name.clone())))
}
