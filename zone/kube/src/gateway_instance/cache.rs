//! Cache of watched objects, and the mapping from watch events to the instances to reconcile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::desired::{InstanceError, ObservedInstance};
use super::duplicates::InstancesByGateway;
use super::gateway::GatewayPorts;
use super::observed::{ObservedDeployment, ObservedMeta, ObservedService};
use super::spec::{GatewayInstance, NamespaceMeta};
use crate::api::WatcherEvent;
use crate::control_plane::ProxyKeys;

/// Kinds of the objects that an instance owns.
pub(super) const SERVICE: &str = "Service";
pub(super) const DEPLOYMENT: &str = "Deployment";

/// Namespace and name.
pub(super) type NamespacedName = (String, String);

/// A change to one of the inputs of the desired state.
#[expect(clippy::large_enum_variant, reason = "events are consumed immediately")]
pub(super) enum CacheEvent {
    Instance(WatcherEvent<GatewayInstance>),
    Service(WatcherEvent<ObservedService>),
    Deployment(WatcherEvent<ObservedDeployment>),
    Namespace(WatcherEvent<NamespaceMeta>),
    Gateways(Vec<GatewayPorts>),
    Keys(ProxyKeys),
}

/// Cached cluster objects and MeshGateways. A field is `None` until its initial list, and nothing
/// is reconciled before all are set.
#[derive(Default)]
pub(super) struct InstanceCache {
    pub(super) instances: Option<BTreeMap<NamespacedName, GatewayInstance>>,
    pub(super) services: Option<BTreeMap<NamespacedName, ObservedService>>,
    pub(super) deployments: Option<BTreeMap<NamespacedName, ObservedDeployment>>,
    pub(super) namespaces: Option<BTreeMap<NamespacedName, NamespaceMeta>>,
    pub(super) gateways: Option<Arc<[GatewayPorts]>>,
    keys: ProxyKeys,
    /// Owned objects that were deleted, by instance and kind. They are recreated even if the
    /// desired state has not changed.
    deleted: BTreeSet<(NamespacedName, &'static str)>,
    duplicates: InstancesByGateway,
}

/// State carried from one reconcile of an instance to the next.
#[derive(Clone, Debug, Default)]
pub(super) struct ReconcileResult {
    /// Last applied manifest of each kind.
    pub(super) applied: BTreeMap<&'static str, AppliedManifest>,
    /// Error from the last reconcile.
    pub(super) error: Option<InstanceError>,
    /// Number of consecutive failed reconciles.
    pub(super) failures: u32,
    /// Whether the Deployment was unavailable at the last reconcile.
    pub(super) pods_unavailable: bool,
}

/// Record of an applied object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AppliedManifest {
    /// Digest of the applied manifest.
    pub(super) digest: u64,
    /// Version of the object after the apply. A later version means that another writer changed it.
    pub(super) version: u64,
}

/// An instance and all inputs of its desired state.
pub(super) struct ReconcileInput {
    pub(super) id: NamespacedName,
    pub(super) instance: GatewayInstance,
    pub(super) namespace: Option<NamespaceMeta>,
    pub(super) gateways: Arc<[GatewayPorts]>,
    pub(super) observed: ObservedInstance,
    pub(super) state: ReconcileResult,
}

fn observed_id(meta: &ObservedMeta) -> NamespacedName {
    (meta.namespace.clone(), meta.name.clone())
}

fn object_id(meta: &ObjectMeta) -> NamespacedName {
    (
        meta.namespace.clone().unwrap_or_default(),
        meta.name.clone().unwrap_or_default(),
    )
}

/// Applies a watch event to `store`. Returns the IDs of the updated and of the deleted objects.
fn apply_event<K>(
    store: &mut Option<BTreeMap<NamespacedName, K>>,
    change: WatcherEvent<K>,
    id: fn(&K) -> NamespacedName,
) -> (BTreeSet<NamespacedName>, BTreeSet<NamespacedName>) {
    let mut removed = BTreeSet::new();
    let updated: BTreeSet<NamespacedName> = match change {
        WatcherEvent::Listed(objects) => {
            let objects: BTreeMap<NamespacedName, K> = objects
                .into_iter()
                .map(|object| (id(&object), object))
                .collect();
            let before = store.replace(objects).unwrap_or_default();
            let objects = store.iter().flat_map(BTreeMap::keys).cloned().collect();
            removed = before
                .into_keys()
                .filter(|id| !BTreeSet::contains(&objects, id))
                .collect();
            objects
        }
        WatcherEvent::Applied(object) => {
            let id = id(&object);
            store.get_or_insert_default().insert(id.clone(), object);
            BTreeSet::from([id])
        }
        WatcherEvent::Deleted(object) => {
            let id = id(&object);
            store.get_or_insert_default().remove(&id);
            removed.insert(id);
            BTreeSet::new()
        }
    };
    (updated, removed)
}

impl InstanceCache {
    /// Applies an event to the cache and returns the instances to reconcile.
    pub(super) fn update(
        &mut self,
        event: CacheEvent,
        results: &mut BTreeMap<NamespacedName, ReconcileResult>,
    ) -> BTreeSet<NamespacedName> {
        let (deleted, instances) = (&mut self.deleted, self.instances.as_ref());
        let mut mark_deleted = |removed: BTreeSet<NamespacedName>, kind| {
            let owned = removed
                .iter()
                .filter(|id| instances.is_some_and(|all| all.contains_key(*id)));
            deleted.extend(owned.map(|id| (id.clone(), kind)));
            removed
        };
        let affected = match event {
            CacheEvent::Instance(change) => {
                let (updated, removed) = apply_event(&mut self.instances, change, |instance| {
                    object_id(&instance.metadata)
                });
                results.retain(|id, _| !removed.contains(id));
                let gateway_of = |id| {
                    self.instances
                        .as_ref()?
                        .get(id)?
                        .status
                        .as_ref()?
                        .gateway
                        .as_deref()
                };
                let mut affected = updated.clone();
                for id in updated.iter().chain(&removed) {
                    affected.append(&mut self.duplicates.update(id, gateway_of(id)));
                }
                affected
            }
            CacheEvent::Service(change) => {
                let (updated, removed) = apply_event(&mut self.services, change, |service| {
                    observed_id(&service.metadata)
                });
                &updated | &mark_deleted(removed, SERVICE)
            }
            CacheEvent::Deployment(change) => {
                let (updated, removed) = apply_event(&mut self.deployments, change, |deployment| {
                    observed_id(&deployment.metadata)
                });
                &updated | &mark_deleted(removed, DEPLOYMENT)
            }
            CacheEvent::Namespace(change) => {
                let (updated, _) = apply_event(&mut self.namespaces, change, |namespace| {
                    object_id(&namespace.metadata)
                });
                let names: BTreeSet<String> = updated.into_iter().map(|(_, name)| name).collect();
                self.instance_ids()
                    .into_iter()
                    .filter(|(namespace, _)| names.contains(namespace))
                    .collect()
            }
            CacheEvent::Gateways(gateways) => {
                let gateways: Arc<[_]> = gateways.into();
                if self.gateways.as_ref() == Some(&gateways) {
                    return BTreeSet::new();
                }
                self.gateways = Some(gateways);
                self.instance_ids()
            }
            CacheEvent::Keys(keys) => {
                self.keys = keys;
                self.instance_ids()
            }
        };
        let instances = self.instances.as_ref();
        affected
            .into_iter()
            .filter(|id| instances.is_some_and(|all| all.contains_key(id)))
            .collect()
    }

    fn instance_ids(&self) -> BTreeSet<NamespacedName> {
        self.instances
            .iter()
            .flat_map(BTreeMap::keys)
            .cloned()
            .collect()
    }

    pub(super) fn has_synced(&self) -> bool {
        self.instances.is_some()
            && self.services.is_some()
            && self.deployments.is_some()
            && self.namespaces.is_some()
            && self.gateways.is_some()
    }

    /// Returns the reconcile input, or `None` if the instance is gone or terminating, or the cache
    /// has not synced.
    pub(super) fn reconcile_input(
        &mut self,
        id: &NamespacedName,
        state: Option<&ReconcileResult>,
    ) -> Option<ReconcileInput> {
        let mut state = state.cloned().unwrap_or_default();
        for kind in [SERVICE, DEPLOYMENT] {
            if self.deleted.remove(&(id.clone(), kind)) {
                state.applied.remove(kind);
            }
        }
        let instance = self.instances.as_ref()?.get(id)?.clone();
        if instance.metadata.deletion_timestamp.is_some() {
            // With foreground deletion the owned objects go first. Recreating them would block the
            // deletion.
            return None;
        }
        let (services, deployments) = (self.services.as_ref()?, self.deployments.as_ref()?);
        let namespaces = self.namespaces.as_ref()?;
        let is_owned = |meta: &ObservedMeta| instance.owns(&meta.owner_references);
        let observed = ObservedInstance {
            service: services
                .get(id)
                .filter(|service| is_owned(&service.metadata))
                .cloned(),
            deployment: deployments
                .get(id)
                .filter(|deployment| is_owned(&deployment.metadata))
                .cloned(),
            duplicate: self.duplicates.next_duplicate(id).cloned(),
            pod_failure: None,
            keys: self.keys.clone(),
        };
        Some(ReconcileInput {
            namespace: namespaces.get(&(String::new(), id.0.clone())).cloned(),
            gateways: Arc::clone(self.gateways.as_ref()?),
            state,
            id: id.clone(),
            instance,
            observed,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn terminating_instance_is_not_reconciled() {
        let instance = |deletion_timestamp: Value| {
            let meta = json!({ "name": "edge", "namespace": "shop", "deletionTimestamp": deletion_timestamp });
            serde_json::from_value(json!({ "metadata": meta })).unwrap()
        };
        let (mut cache, mut results) = (InstanceCache::default(), BTreeMap::new());
        let others = [
            CacheEvent::Service(WatcherEvent::Listed(Vec::new())),
            CacheEvent::Deployment(WatcherEvent::Listed(Vec::new())),
            CacheEvent::Namespace(WatcherEvent::Listed(Vec::new())),
            CacheEvent::Gateways(Vec::new()),
        ];
        for event in others {
            cache.update(event, &mut results);
        }
        let id = ("shop".to_owned(), "edge".to_owned());
        cache.update(
            CacheEvent::Instance(WatcherEvent::Applied(instance(Value::Null))),
            &mut results,
        );
        assert!(cache.reconcile_input(&id, None).is_some());
        let terminating = instance("2026-12-20T12:00:00Z".into());
        cache.update(
            CacheEvent::Instance(WatcherEvent::Applied(terminating)),
            &mut results,
        );
        assert!(cache.reconcile_input(&id, None).is_none());
    }
}
