//! Detects that a missing Secret resource exists as a Kubernetes Secret of the wrong type.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde_json::Value;

/// Type of the Kubernetes Secrets that are synced as mesh Secrets.
pub(super) const MESH_SECRET_TYPE: &str = "system.kuma.io/secret";

/// Returns the name of the Secret that `spec` references at `field`, e.g. at
/// `conf.listeners[1].tls.certificates[0]`.
pub(super) fn referenced_secret<'a>(spec: &'a Value, field: &str) -> Option<&'a str> {
    let path = field.replace('[', ".").replace(']', "");
    let source = spec.pointer(&format!("/{}", path.replace('.', "/")))?;
    source["secret"].as_str()
}

/// Returns a message suffix with the fix if the Secret has the wrong type, and an empty string
/// otherwise.
pub(super) async fn wrong_type_hint(client: &Client, namespace: &str, name: &str) -> String {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    match secrets.get(name).await.ok().and_then(|secret| secret.type_) {
        Some(other) if other != MESH_SECRET_TYPE => format!(
            "; Secret {name} in namespace {namespace} has type {other}. Recreate it with type {MESH_SECRET_TYPE}, and put the PEM private key followed by the certificates in `value`"
        ),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secret_reference_is_found_by_field_path() {
        let spec = json!({ "conf": { "listeners": [{}, { "tls": { "certificates": [{ "secret": "site" }] } }] } });
        let secret_at = |field| referenced_secret(&spec, field);
        assert_eq!(
            secret_at("conf.listeners[1].tls.certificates[0]"),
            Some("site")
        );
        assert_eq!(secret_at("conf.listeners[0].tls.certificates[0]"), None);
        assert_eq!(secret_at("conf.listeners[1]"), None);
        assert_eq!(secret_at(""), None);
    }
}
