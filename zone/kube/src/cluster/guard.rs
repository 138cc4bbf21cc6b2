//! Decodes watched objects one by one, so that an undecodable object does not stop a watch.

use std::borrow::Cow;

use kube::Resource;
use kube::core::ObjectMeta;
use kube::core::error_boundary::InvalidObject;
use kube::runtime::watcher::Event;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// An object, or its identity and the reason why it cannot be decoded.
///
/// `kube::core::DeserializeGuard` first builds a tree of the whole object and copies it. That
/// defeats the trimmed types, and still fails the whole list if one custom resource is nested more
/// deeply than `serde_json` allows. This guard keeps the object as text instead.
#[derive(Clone, Debug)]
pub(crate) struct Guarded<K>(pub(crate) Result<K, InvalidObject>);

/// Event from a watch of `K`.
pub(crate) type GuardedEvent<K> = Event<Guarded<K>>;

impl<'de, K: DeserializeOwned> Deserialize<'de> for Guarded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Object {
            metadata: Identity,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Identity {
            name: Option<String>,
            namespace: Option<String>,
            resource_version: Option<String>,
        }
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        let error = match serde_json::from_str(raw.get()) {
            Ok(object) => return Ok(Self(Ok(object))),
            Err(error) => error.to_string(),
        };
        let Object { metadata } = serde_json::from_str(raw.get()).map_err(D::Error::custom)?;
        let metadata = ObjectMeta {
            name: metadata.name,
            namespace: metadata.namespace,
            resource_version: metadata.resource_version,
            ..ObjectMeta::default()
        };
        Ok(Self(Err(InvalidObject { error, metadata })))
    }
}

impl<K: Resource> Resource for Guarded<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dynamic)
    }

    fn group(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dynamic)
    }

    fn version(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dynamic)
    }

    fn plural(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dynamic)
    }

    fn metadata_api() -> bool {
        K::metadata_api()
    }

    fn meta(&self) -> &ObjectMeta {
        match &self.0 {
            Ok(object) => object.meta(),
            Err(invalid) => &invalid.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match &mut self.0 {
            Ok(object) => object.meta_mut(),
            Err(invalid) => &mut invalid.metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::ResourceExt as _;
    use kube::core::ObjectList;

    use super::*;

    #[test]
    fn undecodable_item_keeps_its_identity_and_does_not_fail_the_list() {
        let list = r#"{ "metadata": {}, "items": [
            { "data": 1, "metadata": { "name": "a", "resourceVersion": "7" } },
            { "data": {}, "metadata": { "name": "b" } }
        ] }"#;
        let list: ObjectList<Guarded<ConfigMap>> = serde_json::from_str(list).unwrap();
        let invalid = &list.items[0];
        let valid = &list.items[1];
        assert!(invalid.0.is_err() && valid.0.is_ok());
        assert_eq!(invalid.name_any(), "a");
        assert_eq!(invalid.resource_version().unwrap(), "7");
    }
}
