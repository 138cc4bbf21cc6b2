//! Explains why a Kubernetes Secret does not provide the Secret that a resource references.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;
use torii_resource::meta::label;

/// Type of the Kubernetes Secrets that are synced as mesh Secrets.
pub(super) const MESH_SECRET_TYPE: &str = "system.kuma.io/secret";
/// Type of the Kubernetes Secrets that are converted to mesh Secrets.
pub(super) const TLS_SECRET_TYPE: &str = "kubernetes.io/tls";

/// Returns the name of the Secret that `spec` references at `field`, e.g. at
/// `conf.listeners[1].tls.certificates[0]`.
pub(super) fn referenced_secret<'a>(spec: &'a Value, field: &str) -> Option<&'a str> {
    let path = field.replace('[', ".").replace(']', "");
    let source = spec.pointer(&format!("/{}", path.replace('.', "/")))?;
    source["secret"].as_str()
}

/// Returns a message suffix with the fix if the Kubernetes Secret cannot become the Secret `name`
/// of `mesh`, and an empty string otherwise.
pub(super) async fn missing_secret_hint(
    client: &Client,
    namespace: &str,
    mesh: &str,
    name: &str,
) -> String {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    let secret = match secrets.get_opt(name).await {
        Ok(Some(secret)) => secret,
        Ok(None) => return format!("; namespace {namespace} has no Secret {name}"),
        Err(_) => return String::new(),
    };
    let type_ = secret.type_.as_deref().unwrap_or_default();
    let owner = secret
        .labels()
        .get(label::MESH)
        .map_or("default", String::as_str);
    if ![TLS_SECRET_TYPE, MESH_SECRET_TYPE].contains(&type_) {
        format!(
            "; Secret {name} in namespace {namespace} has type {type_}. Recreate it with type {TLS_SECRET_TYPE} or {MESH_SECRET_TYPE}"
        )
    } else if owner != mesh {
        format!(
            "; Secret {name} in namespace {namespace} belongs to mesh {owner}. Label it {}={mesh}",
            label::MESH
        )
    } else {
        String::new()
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
