//! A Secret that a resource lacks although there is one of its name: its type says that it is something else.

use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

use crate::api::{ClusterApi, Collection};

/// The type of Secrets that are resources of a mesh.
pub(super) const RESOURCE: &str = "system.kuma.io/secret";

/// The Secret that is named at a field of a spec, e.g. at `conf.listeners[1].tls.certificates[0]`. PURE.
pub(super) fn named<'a>(spec: &'a Value, field: &str) -> Option<&'a str> {
    let path = field.replace('[', ".").replace(']', "");
    let place = spec.pointer(&format!("/{}", path.replace('.', "/")))?;
    place["secret"].as_str()
}

/// Returns what to do about a Secret of another type; empty when that is not what is wrong.
pub(super) async fn advice(api: &ClusterApi, namespace: &str, name: &str) -> String {
    let secrets = Collection::of::<Secret>(Some(namespace));
    let found: Option<Value> = api.get(&secrets, name).await.ok().flatten();
    match found.as_ref().map(|found| &found["type"]) {
        Some(Value::String(other)) if other != RESOURCE => format!(
            "; the Secret {name} in the namespace {namespace} is of type {other}: make it anew with the type {RESOURCE}, and in `value` the private key and after it the certificates (PEM)"
        ),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_secret_of_a_field_is_found_by_its_path() {
        let spec = json!({ "conf": { "listeners": [{}, { "tls": { "certificates": [{ "secret": "site" }] } }] } });
        let named = |field| named(&spec, field);
        assert_eq!(named("conf.listeners[1].tls.certificates[0]"), Some("site"));
        assert_eq!(named("conf.listeners[0].tls.certificates[0]"), None);
        assert_eq!(named("conf.listeners[1]"), None);
        assert_eq!(named(""), None);
    }
}
