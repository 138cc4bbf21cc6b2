//! PURE: what the loop knows, and which instances something concerns.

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

/// The kinds of objects that an instance has.
pub(super) const SERVICE: &str = "Service";
pub(super) const DEPLOYMENT: &str = "Deployment";

/// Namespace and name.
pub(super) type Id = (String, String);

/// Something that wishes are made from is known, or has changed.
#[expect(clippy::large_enum_variant, reason = "each is taken apart at once")]
pub(super) enum CacheEvent {
    Instance(WatcherEvent<GatewayInstance>),
    Service(WatcherEvent<ObservedService>),
    Deployment(WatcherEvent<ObservedDeployment>),
    Namespace(WatcherEvent<NamespaceMeta>),
    Gateways(Vec<GatewayPorts>),
    Keys(ProxyKeys),
}

/// State of the cluster and of the zone's gateways. `None`: nobody has told yet, and nothing is done before everything is
/// known.
#[derive(Default)]
pub(super) struct InstanceCache {
    pub(super) instances: Option<BTreeMap<Id, GatewayInstance>>,
    pub(super) services: Option<BTreeMap<Id, ObservedService>>,
    pub(super) deployments: Option<BTreeMap<Id, ObservedDeployment>>,
    pub(super) namespaces: Option<BTreeMap<Id, NamespaceMeta>>,
    pub(super) gateways: Option<Arc<[GatewayPorts]>>,
    keys: ProxyKeys,
    /// Objects that somebody has deleted, by kind: whatever was done about them before, they are to be made again.
    lost: BTreeSet<(Id, &'static str)>,
    company: InstancesByGateway,
}

/// Result of the work on an instance so far.
#[derive(Clone, Debug, Default)]
pub(super) struct ReconcileResult {
    /// The objects as they were written last, by kind.
    pub(super) written: BTreeMap<&'static str, AppliedManifest>,
    /// Obstacle that the last try met.
    pub(super) trouble: Option<InstanceError>,
    /// Tries that have failed since one has not.
    pub(super) failures: u32,
    /// Whether its pods were not there yet at the last look.
    pub(super) waits: bool,
}

/// An object as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AppliedManifest {
    /// Digest of what we said.
    pub(super) said: u64,
    /// Version that it had then: a later one is somebody else's.
    pub(super) version: u64,
}

/// Instance with all that its wish is made from.
pub(super) struct ReconcileInput {
    pub(super) id: Id,
    pub(super) instance: GatewayInstance,
    pub(super) namespace: Option<NamespaceMeta>,
    pub(super) gateways: Arc<[GatewayPorts]>,
    pub(super) live: ObservedInstance,
    pub(super) done: ReconcileResult,
}

fn live(meta: &ObservedMeta) -> Id {
    (meta.namespace.clone(), meta.name.clone())
}

fn id(meta: &ObjectMeta) -> Id {
    (
        meta.namespace.clone().unwrap_or_default(),
        meta.name.clone().unwrap_or_default(),
    )
}

/// Takes what is seen into what is known, and returns which objects that concerns.
fn take<K>(
    known: &mut Option<BTreeMap<Id, K>>,
    seen: WatcherEvent<K>,
    id: fn(&K) -> Id,
) -> (BTreeSet<Id>, BTreeSet<Id>) {
    let mut gone = BTreeSet::new();
    let now: BTreeSet<Id> = match seen {
        WatcherEvent::All(objects) => {
            let objects: BTreeMap<Id, K> = objects
                .into_iter()
                .map(|object| (id(&object), object))
                .collect();
            let before = known.replace(objects).unwrap_or_default();
            let objects = known.iter().flat_map(BTreeMap::keys).cloned().collect();
            gone = before
                .into_keys()
                .filter(|id| !BTreeSet::contains(&objects, id))
                .collect();
            objects
        }
        WatcherEvent::Now(object) => {
            let id = id(&object);
            known.get_or_insert_default().insert(id.clone(), object);
            BTreeSet::from([id])
        }
        WatcherEvent::Gone(object) => {
            let id = id(&object);
            known.get_or_insert_default().remove(&id);
            gone.insert(id);
            BTreeSet::new()
        }
    };
    (now, gone)
}

impl InstanceCache {
    /// Returns the instances that the news may concern.
    pub(super) fn take(
        &mut self,
        news: CacheEvent,
        done: &mut BTreeMap<Id, ReconcileResult>,
    ) -> BTreeSet<Id> {
        let (lost, instances) = (&mut self.lost, self.instances.as_ref());
        let mut lose = |gone: BTreeSet<Id>, kind| {
            let of_instances = gone
                .iter()
                .filter(|id| instances.is_some_and(|all| all.contains_key(*id)));
            lost.extend(of_instances.map(|id| (id.clone(), kind)));
            gone
        };
        let touched = match news {
            CacheEvent::Instance(seen) => {
                let (now, gone) =
                    take(&mut self.instances, seen, |instance| id(&instance.metadata));
                done.retain(|id, _| !gone.contains(id));
                let served = |id| self.instances.as_ref()?.get(id)?.status["gateway"].as_str();
                let mut touched = now.clone();
                for id in now.iter().chain(&gone) {
                    touched.append(&mut self.company.take(id, served(id)));
                }
                touched
            }
            CacheEvent::Service(seen) => {
                let (now, gone) = take(&mut self.services, seen, |service| live(&service.metadata));
                &now | &lose(gone, SERVICE)
            }
            CacheEvent::Deployment(seen) => {
                let (now, gone) = take(&mut self.deployments, seen, |deployment| {
                    live(&deployment.metadata)
                });
                &now | &lose(gone, DEPLOYMENT)
            }
            CacheEvent::Namespace(seen) => {
                let (now, _) = take(&mut self.namespaces, seen, |namespace| {
                    id(&namespace.metadata)
                });
                let named: BTreeSet<String> = now.into_iter().map(|(_, name)| name).collect();
                self.all()
                    .into_iter()
                    .filter(|(namespace, _)| named.contains(namespace))
                    .collect()
            }
            CacheEvent::Gateways(gateways) => {
                let gateways: Arc<[_]> = gateways.into();
                if self.gateways.as_ref() == Some(&gateways) {
                    return BTreeSet::new();
                }
                self.gateways = Some(gateways);
                self.all()
            }
            CacheEvent::Keys(keys) => {
                self.keys = keys;
                self.all()
            }
        };
        let instances = self.instances.as_ref();
        touched
            .into_iter()
            .filter(|id| instances.is_some_and(|all| all.contains_key(id)))
            .collect()
    }

    fn all(&self) -> BTreeSet<Id> {
        self.instances
            .iter()
            .flat_map(BTreeMap::keys)
            .cloned()
            .collect()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.instances.is_some()
            && self.services.is_some()
            && self.deployments.is_some()
            && self.namespaces.is_some()
            && self.gateways.is_some()
    }

    /// `None`: there is no such instance any more, it is being deleted, or not everything is known.
    pub(super) fn job(
        &mut self,
        id: &Id,
        done: Option<&ReconcileResult>,
    ) -> Option<ReconcileInput> {
        let mut done = done.cloned().unwrap_or_default();
        for kind in [SERVICE, DEPLOYMENT] {
            if self.lost.remove(&(id.clone(), kind)) {
                done.written.remove(kind);
            }
        }
        let instance = self.instances.as_ref()?.get(id)?.clone();
        if instance.metadata.deletion_timestamp.is_some() {
            // It may go after what it has: that would come back, and be in its way.
            return None;
        }
        let (services, deployments) = (self.services.as_ref()?, self.deployments.as_ref()?);
        let namespaces = self.namespaces.as_ref()?;
        let own = |meta: &ObservedMeta| instance.owns(&meta.owner_references);
        let live = ObservedInstance {
            service: services
                .get(id)
                .filter(|service| own(&service.metadata))
                .cloned(),
            deployment: deployments
                .get(id)
                .filter(|deployment| own(&deployment.metadata))
                .cloned(),
            beside: self.company.beside(id).cloned(),
            hindrance: None,
            keys: self.keys.clone(),
        };
        Some(ReconcileInput {
            namespace: namespaces.get(&(String::new(), id.0.clone())).cloned(),
            gateways: Arc::clone(self.gateways.as_ref()?),
            done,
            id: id.clone(),
            instance,
            live,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn nothing_is_made_for_an_instance_that_is_being_deleted() {
        let instance = |leaves: Value| {
            let meta = json!({ "name": "edge", "namespace": "shop", "deletionTimestamp": leaves });
            serde_json::from_value(json!({ "metadata": meta })).unwrap()
        };
        let (mut known, mut done) = (InstanceCache::default(), BTreeMap::new());
        let others = [
            CacheEvent::Service(WatcherEvent::All(Vec::new())),
            CacheEvent::Deployment(WatcherEvent::All(Vec::new())),
            CacheEvent::Namespace(WatcherEvent::All(Vec::new())),
            CacheEvent::Gateways(Vec::new()),
        ];
        for news in others {
            known.take(news, &mut done);
        }
        let id = ("shop".to_owned(), "edge".to_owned());
        known.take(
            CacheEvent::Instance(WatcherEvent::Now(instance(Value::Null))),
            &mut done,
        );
        assert!(known.job(&id, None).is_some());
        let leaves = instance("2026-12-20T12:00:00Z".into());
        known.take(CacheEvent::Instance(WatcherEvent::Now(leaves)), &mut done);
        assert!(known.job(&id, None).is_none());
    }
}
