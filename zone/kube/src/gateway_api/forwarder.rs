//! Writes the selected objects to the control plane, and deletes the resources of all others.
//!
//! The cluster is the source of truth, so a change made directly in the control plane is undone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{CABundle, TLSSecret, label as source};
use torii_resource::labels::{ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;

use super::GatewayApiContext;
use super::cache::ClusterCache;
use super::key::{WatchedKey, WatchedKind};
use super::object::SyncTarget;
use super::watches::TLS_SECRET_TYPE;
use crate::cluster::ApiError;
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};
use crate::resource_sync::CLUSTER_LABEL;

/// Maximum number of documents per write request.
const MAX_BATCH_SIZE: usize = 200;
/// Maximum number of concurrent reads of Secrets and ConfigMaps, and of deletions per round.
const MAX_CONCURRENT_REQUESTS: usize = 32;
/// Delay before a failed request is repeated, and before another writer's change is undone.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The control plane's reason for rejecting a generation of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectRejection {
    pub(super) generation: i64,
    pub(super) message: String,
}

/// What the control plane has of this cluster, and what is left to do.
#[derive(Default)]
pub(super) struct Forwarder {
    /// This cluster's resources, with a revision that includes their last known change.
    stored: BTreeMap<WatchedKey, u64>,
    /// Objects whose resource may be wrong.
    pending: BTreeSet<WatchedKey>,
    /// Resources to delete once all writes have succeeded.
    obsolete: BTreeSet<WatchedKey>,
    /// Objects that become pending at `retry_at`.
    delayed: BTreeSet<WatchedKey>,
    retry_at: Option<Instant>,
    /// Set after the control plane was unavailable. Nothing is sent until `retry_at`.
    is_paused: bool,
    rejections: BTreeMap<WatchedKey, ObjectRejection>,
    /// Objects whose entry in `rejections` changed.
    new_verdicts: Vec<WatchedKey>,
}

impl Forwarder {
    pub(super) fn enqueue(&mut self, keys: impl IntoIterator<Item = WatchedKey>) {
        self.pending.extend(keys);
    }

    /// Replaces the resources that the control plane is known to have, and checks all of them.
    pub(super) fn on_listed(&mut self, stored: impl IntoIterator<Item = WatchedKey>) {
        self.stored = stored.into_iter().map(|key| (key, 0)).collect();
        self.pending.extend(self.stored.keys().cloned());
    }

    /// Handles a change in the control plane. `is_own` is whether the resource now exists and has
    /// this cluster's label.
    pub(super) fn on_changed(&mut self, key: WatchedKey, is_own: bool, revision: u64) {
        if self.stored.get(&key).is_some_and(|own| *own >= revision) {
            return;
        }
        if is_own {
            self.stored.insert(key.clone(), revision);
        } else {
            self.stored.remove(&key);
        }
        self.delay(key);
    }

    fn delay(&mut self, key: WatchedKey) {
        self.delayed.insert(key);
        (self.retry_at).get_or_insert_with(|| Instant::now() + RETRY_DELAY);
    }

    /// Returns when [`Self::flush`] has work without another event.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let has_work = !self.is_paused && !self.obsolete.is_empty();
        has_work.then(Instant::now).or(self.retry_at)
    }

    pub(super) fn rejection(&self, key: &WatchedKey) -> Option<&ObjectRejection> {
        self.rejections.get(key)
    }

    /// Returns the objects that have been rejected, or are no longer, since the last call.
    pub(super) fn take_verdicts(&mut self) -> Vec<WatchedKey> {
        std::mem::take(&mut self.new_verdicts)
    }

    /// Writes all pending objects, and then deletes some obsolete resources. Returns `false` if the
    /// control plane was unavailable.
    pub(super) async fn flush(
        &mut self,
        cache: &ClusterCache,
        context: &GatewayApiContext,
    ) -> bool {
        if self.retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.pending.append(&mut self.delayed);
            self.is_paused = false;
        }
        if self.is_paused {
            return true;
        }
        let mut writes = Vec::new();
        // A route follows its Services, and a Service its BackendTLSPolicy, if they take several
        // requests. Otherwise the route would fail, or send plaintext, for a moment.
        for key in std::mem::take(&mut self.pending).into_iter().rev() {
            if cache.is_forwarded(&key) {
                self.obsolete.remove(&key);
                writes.push(key);
            } else {
                self.rejections.remove(&key);
                self.obsolete
                    .extend(self.stored.contains_key(&key).then_some(key));
            }
        }
        let mut result = Ok(());
        for keys in writes.chunks(MAX_BATCH_SIZE) {
            if result.is_ok() {
                result = self.write(keys, cache, context).await;
            }
            if result.is_err() {
                self.pending.extend(keys.iter().cloned());
            }
        }
        if result.is_ok() {
            result = self.delete_obsolete(&context.control_plane).await;
        }
        if let Err(error) = &result {
            tracing::warn!(%error, "failed to write Gateway API objects to the control plane; retrying");
            (self.is_paused, self.retry_at) = (true, Some(Instant::now() + RETRY_DELAY));
        }
        result.is_ok()
    }

    /// Writes objects in one request, unless the control plane rejects some of them.
    async fn write(
        &mut self,
        keys: &[WatchedKey],
        cache: &ClusterCache,
        context: &GatewayApiContext,
    ) -> Result<(), ControlPlaneError> {
        let (mut written, mut documents) = (Vec::new(), Vec::new());
        for keys in keys.chunks(MAX_CONCURRENT_REQUESTS) {
            let specs = keys
                .iter()
                .map(|key| read_spec(key, cache, &context.client));
            for (key, spec) in keys.iter().zip(join_all(specs).await) {
                match spec {
                    Ok(Some(spec)) => {
                        written.push(key);
                        documents.push(document(key, spec, cache, &context.cluster));
                    }
                    // The watch reports the deletion.
                    Ok(None) => {}
                    Err(error) => {
                        tracing::warn!(object = %key, %error, "failed to read referenced object; retrying");
                        self.delay(key.clone());
                    }
                }
            }
        }
        // One invalid document fails its whole request, so a rejected request is split in two.
        let mut requests = vec![(&written[..], &documents[..])];
        while let Some((keys, documents)) = requests.pop().filter(|(keys, _)| !keys.is_empty()) {
            match (context.control_plane.write(documents).await, keys) {
                (Ok(applied), _) => {
                    for &key in keys {
                        self.stored.insert(key.clone(), applied.revision.0);
                        self.new_verdicts
                            .extend(self.rejections.remove(key).map(|_| key.clone()));
                    }
                }
                (Err(error), _) if error.rejection().is_none() => return Err(error),
                (Err(error), &[key]) => self.reject(key, cache, error.to_string()),
                (Err(_), _) => {
                    let half = keys.len() / 2;
                    requests.push((&keys[half..], &documents[half..]));
                    requests.push((&keys[..half], &documents[..half]));
                }
            }
        }
        Ok(())
    }

    fn reject(&mut self, key: &WatchedKey, cache: &ClusterCache, message: String) {
        tracing::warn!(object = %key, error = message, "control plane rejected object");
        let rejection = ObjectRejection {
            generation: cache.api_object(key).map_or(0, |object| object.generation),
            message,
        };
        self.rejections.insert(key.clone(), rejection);
        self.new_verdicts.push(key.clone());
    }

    /// Deletes resources of the first obsolete kind, so that routes go before their Services.
    async fn delete_obsolete(
        &mut self,
        client: &ControlPlaneClient,
    ) -> Result<(), ControlPlaneError> {
        let first = self.obsolete.first().map(|key| key.kind);
        let keys = self
            .obsolete
            .iter()
            .take_while(|key| Some(key.kind) == first);
        let keys: Vec<_> = keys.take(MAX_CONCURRENT_REQUESTS).cloned().collect();
        let deletions = keys.iter().map(|key| async move {
            let resource = ResourceKey::new(key.kind.resource_type(), "", &key.resource_name());
            client.delete(key.kind.descriptor(), &resource).await
        });
        for (key, result) in keys.iter().zip(join_all(deletions).await) {
            match result {
                Ok(()) => drop(self.stored.remove(key)),
                Err(error) if error.rejection().is_none() => return Err(error),
                Err(error) => {
                    tracing::warn!(object = %key, %error, "control plane rejected deletion; retrying");
                    self.delay(key.clone());
                }
            }
            self.obsolete.remove(key);
        }
        Ok(())
    }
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
            let secret = Box::pin(api.get_opt(&key.name)).await?;
            let secret = secret.filter(|secret| secret.type_.as_deref() == Some(TLS_SECRET_TYPE));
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
        _ => cache.spec(key),
    })
}

/// Returns the resource of an object in Universal format.
fn document(key: &WatchedKey, spec: Value, cache: &ClusterCache, cluster: &str) -> Value {
    let is_global = cache.target == SyncTarget::Global;
    let origin = if is_global {
        ORIGIN_GLOBAL
    } else {
        ORIGIN_ZONE
    };
    let mut labels = json!({ CLUSTER_LABEL: cluster, label::ORIGIN: origin });
    if !key.namespace.is_empty() {
        labels[label::NAMESPACE] = json!(key.namespace);
    }
    if let Some(object) = cache.api_object(key) {
        labels[source::CREATED] = object.created.to_string().into();
        labels[source::GENERATION] = object.generation.to_string().into();
        if let Some(mesh) = object.label(label::MESH) {
            labels[label::MESH] = mesh.into();
        }
        if let Some(zones) = object.annotation(label::ZONES).filter(|_| is_global) {
            labels[label::ZONES] = zones.into();
        }
    }
    let name = key.resource_name();
    let mut document = json!({ "type": key.kind.resource_type(), "name": name, "labels": labels });
    document["spec"] = spec;
    document
}
