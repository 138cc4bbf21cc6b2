//! Converts Kubernetes Secrets of type `kubernetes.io/tls` to mesh Secrets.
//!
//! Such a Secret may have nothing to do with Torii, and mesh Secrets are sent to zones. It is
//! therefore synced only if it has the `kuma.io/mesh` label, or once a MeshGateway references it.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use torii_resource::meta::label;

use super::secret_type::MESH_SECRET_TYPE;

/// The TLS Secrets in the control plane's namespace, and the references to them.
#[derive(Default)]
pub(super) struct TlsSecrets {
    /// The converted objects by name, including those that are not synced.
    objects: BTreeMap<String, Value>,
    /// Names that a MeshGateway has referenced. They are never removed, because proxies may still
    /// serve an earlier version of that MeshGateway.
    referenced: BTreeSet<String>,
}

impl TlsSecrets {
    /// Records a new or changed TLS Secret, and returns the object to sync, if any.
    pub(super) fn insert(&mut self, name: &str, mut object: Value) -> Option<Value> {
        let decode = |key: &str| {
            let text = object["data"][key].as_str().unwrap_or_default();
            BASE64.decode(text).unwrap_or_default()
        };
        let pem = [decode("tls.key"), decode("tls.crt")].join(&b'\n');
        object["data"] = json!({ "value": BASE64.encode(pem) });
        object["type"] = MESH_SECRET_TYPE.into();
        self.objects.insert(name.to_owned(), object.clone());
        let is_labeled = object["metadata"]["labels"][label::MESH].is_string();
        (is_labeled || self.referenced.contains(name)).then_some(object)
    }

    /// Forgets a Secret. Returns `true` if it was a TLS Secret.
    pub(super) fn remove(&mut self, name: &str) -> bool {
        self.objects.remove(name).is_some()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.objects.contains_key(name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.objects.keys()
    }

    /// Records the certificates of a MeshGateway object, and returns the objects to sync as a
    /// result.
    pub(super) fn add_references(&mut self, gateway: &Value) -> Vec<Value> {
        fn items(list: &Value) -> impl Iterator<Item = &Value> {
            list.as_array().into_iter().flatten()
        }
        items(&gateway["spec"]["conf"]["listeners"])
            .flat_map(|listener| items(&listener["tls"]["certificates"]))
            .filter_map(|certificate| certificate["secret"].as_str())
            .filter(|name| self.referenced.insert((*name).to_owned()))
            .filter_map(|name| self.objects.get(name).cloned())
            .collect()
    }
}
