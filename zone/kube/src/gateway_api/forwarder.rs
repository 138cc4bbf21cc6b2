//! Hands the selected objects to the [writer](crate::writer): builds their documents, and keeps the
//! control plane's rejections for their statuses.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use serde_json::{Value, json};
use torii_resource::ResourceKey;
use torii_resource::edge::ACME_OPTION;
use torii_resource::gateway_api::budget::BudgetResource;
use torii_resource::gateway_api::{
    CABundle, ConfigMapData, OpaqueSecret, TLSSecret, host_references, label as source,
};
use torii_resource::labels::{ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;

use super::cache::ClusterCache;
use super::key::{WatchedKey, WatchedKind};
use super::object::SyncTarget;
use super::references::items;
use super::watches::{OPAQUE_SECRET_TYPE, TLS_SECRET_TYPE};
use crate::cluster::ApiError;
use crate::resource_sync::{CLUSTER_LABEL, ClusterOrigin};
use crate::writer::{DesiredState, FlushReport};

/// The control plane's reason for rejecting a generation of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectRejection {
    pub(super) generation: i64,
    pub(super) message: String,
}

/// The objects that the control plane has rejected.
#[derive(Default)]
pub(super) struct Rejections(BTreeMap<WatchedKey, ObjectRejection>);

impl Rejections {
    pub(super) fn get(&self, key: &WatchedKey) -> Option<&ObjectRejection> {
        self.0.get(key)
    }

    /// Records the results of writing the `changed` objects. Returns the objects whose status they
    /// affect.
    pub(super) fn update(
        &mut self,
        changed: &BTreeSet<WatchedKey>,
        report: FlushReport,
        cache: &ClusterCache,
    ) -> Vec<WatchedKey> {
        for key in changed.iter().filter(|key| !cache.is_forwarded(key)) {
            self.0.remove(key);
        }
        let mut affected = Vec::new();
        for (resource, result) in report.results {
            let Some(key) = WatchedKey::from_resource(&resource) else {
                continue;
            };
            let rejection = result.err().map(|problem| ObjectRejection {
                generation: cache.api_object(&key).map_or(0, |object| object.generation),
                message: problem.summary(),
            });
            if self.0.remove(&key) != rejection {
                affected.push(key.clone());
            }
            self.0.extend(rejection.map(|rejection| (key, rejection)));
        }
        affected
    }
}

/// Returns whether the control plane should have a resource. All objects must have been listed.
pub(super) fn desired_state(resource: &ResourceKey, cache: &ClusterCache) -> DesiredState {
    match WatchedKey::from_resource(resource) {
        Some(key) if cache.is_forwarded(&key) => DesiredState::Present,
        Some(key) if cache.is_lost_class(&key) => DesiredState::Unknown,
        _ => DesiredState::Absent,
    }
}

/// Returns the document of a resource, or `None` if its object no longer exists.
pub(super) async fn read_document(
    resource: ResourceKey,
    cache: &ClusterCache,
    client: &Client,
    origin: &ClusterOrigin,
) -> Result<Option<Value>, ApiError> {
    let Some(key) = WatchedKey::from_resource(&resource) else {
        return Ok(None);
    };
    let spec = read_spec(&key, cache, client).await?;
    Ok(spec.map(|spec| document(&key, spec, cache, origin)))
}

/// Returns the spec of an object's resource, or `None` if the object no longer exists.
async fn read_spec(
    key: &WatchedKey,
    cache: &ClusterCache,
    client: &Client,
) -> Result<Option<Value>, ApiError> {
    let text = |data: &Option<BTreeMap<String, ByteString>>, name: &str| {
        let bytes = data.as_ref().and_then(|data| data.get(name));
        bytes.map_or_else(String::new, |bytes| {
            String::from_utf8_lossy(&bytes.0).into_owned()
        })
    };
    Ok(match key.kind {
        WatchedKind::Secret => {
            let api = Api::<Secret>::namespaced(client.clone(), &key.namespace);
            let secret = Box::pin(api.get_opt(&key.name))
                .await?
                .filter(|secret| secret.type_.as_deref() == Some(TLS_SECRET_TYPE));
            secret.map(|secret| {
                json!(TLSSecret {
                    certificate: text(&secret.data, "tls.crt"),
                    key: text(&secret.data, "tls.key"),
                })
            })
        }
        WatchedKind::ConfigMap => {
            let api = Api::<ConfigMap>::namespaced(client.clone(), &key.namespace);
            Box::pin(api.get_opt(&key.name)).await?.map(|map| {
                let plain = map.data.unwrap_or_default().remove("ca.crt");
                let certificates = plain.unwrap_or_else(|| text(&map.binary_data, "ca.crt"));
                json!(CABundle { certificates })
            })
        }
        WatchedKind::OpaqueSecret => {
            let api = Api::<Secret>::namespaced(client.clone(), &key.namespace);
            let secret = Box::pin(api.get_opt(&key.name))
                .await?
                .filter(|secret| secret.type_.as_deref() == Some(OPAQUE_SECRET_TYPE));
            secret.map(|secret| {
                let data = used_entries(key, cache, None, secret.data);
                json!(OpaqueSecret { data })
            })
        }
        WatchedKind::ConfigMapData => {
            let api = Api::<ConfigMap>::namespaced(client.clone(), &key.namespace);
            Box::pin(api.get_opt(&key.name)).await?.map(|map| {
                let data = used_entries(key, cache, map.data, map.binary_data);
                json!(ConfigMapData { data })
            })
        }
        _ => cache.spec(key),
    })
}

/// Returns the entries of a Secret or ConfigMap that policies read.
fn used_entries(
    key: &WatchedKey,
    cache: &ClusterCache,
    plain: Option<BTreeMap<String, String>>,
    binary: Option<BTreeMap<String, ByteString>>,
) -> BTreeMap<String, String> {
    let used = cache.used_entries(key);
    let decoded = binary.into_iter().flatten();
    decoded
        .map(|(name, bytes)| (name, String::from_utf8_lossy(&bytes.0).into_owned()))
        .chain(plain.into_iter().flatten())
        .filter(|(name, _)| used.as_ref().is_none_or(|used| used.contains(name)))
        .collect()
}

/// Returns the resource of an object in Universal format.
fn document(key: &WatchedKey, spec: Value, cache: &ClusterCache, cluster: &ClusterOrigin) -> Value {
    let is_global = cache.target == SyncTarget::Global;
    let origin = if is_global {
        ORIGIN_GLOBAL
    } else {
        ORIGIN_ZONE
    };
    let mut labels = json!({ CLUSTER_LABEL: cluster.cluster, label::ORIGIN: origin });
    if !key.namespace.is_empty() {
        labels[label::NAMESPACE] = json!(key.namespace);
    }
    if let Some(object) = cache.api_object(key) {
        labels[source::CREATED] = object.created.to_string().into();
        labels[source::GENERATION] = object.generation.to_string().into();
        // The object's own labels are not copied, so its author cannot change this one.
        let orders_certificate = items(&spec["listeners"])
            .any(|listener| !listener["tls"]["options"][ACME_OPTION].is_null());
        let is_limited =
            key.kind.is_edge() || orders_certificate || !host_references(&spec).is_empty();
        if is_limited && *key.namespace != cluster.namespace {
            labels[source::TENANT] = "true".into();
        }
        let is_class = key.kind == WatchedKind::GatewayClass;
        let setting = if is_class {
            source::ALLOW_EXTERNAL_NAME
        } else if key.kind.is_restriction() {
            source::ALLOW_UNPROTECTED
        } else {
            label::MESH
        };
        if let Some(value) = object.label(setting) {
            labels[setting] = value.into();
        }
        if is_global
            && key.kind == WatchedKind::Gateway
            && let Some(zones) = object.annotation(label::ZONES)
        {
            labels[label::ZONES] = zones.into();
        }
        if key.kind == WatchedKind::Gateway {
            for name in BudgetResource::ALL.map(BudgetResource::label) {
                if let Some(limit) = object.annotation(name).or_else(|| object.label(name)) {
                    labels[name] = limit.into();
                }
            }
        }
    }
    let name = key.resource_name();
    let mut document = json!({ "type": key.kind.resource_type(), "name": name, "labels": labels });
    document["spec"] = spec;
    document
}
