//! Cache of watched Pods, Services and Namespaces, and the mapping from watch events to affected
//! objects.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::kinds::Dataplane;
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use super::dataplane::{PodRole, convert_pod};
use super::observed::{SlimMeta, SlimPod, SlimService, StringMap};
use super::service_upstream;
use crate::api::WatcherEvent;
use crate::gateway_instance::NamespaceMeta;

/// Namespace and name.
pub(super) type NamespacedName = (String, String);

/// Watch event for one of the cached kinds.
pub(super) enum CacheEvent {
    Pod(WatcherEvent<SlimPod>),
    Service(WatcherEvent<SlimService>),
    Namespace(WatcherEvent<NamespaceMeta>),
}

/// Cached cluster objects. A field is `None` until its initial list.
#[derive(Default)]
pub(super) struct PodCache {
    /// Namespace of the control plane.
    system_namespace: String,
    pods: Option<BTreeMap<NamespacedName, SlimPod>>,
    services: Option<BTreeMap<NamespacedName, SlimService>>,
    namespaces: Option<BTreeMap<NamespacedName, NamespaceMeta>>,
}

/// Objects that must be reconciled after a change.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AffectedObjects {
    pub(super) pods: BTreeSet<NamespacedName>,
    pub(super) services: BTreeSet<NamespacedName>,
    /// Resources of self-registered proxies whose pods are gone. The zone cannot distinguish these
    /// from disconnected proxies.
    pub(super) orphaned: BTreeMap<ResourceKey, &'static Descriptor>,
}

fn object_id(meta: &SlimMeta) -> NamespacedName {
    (meta.namespace.clone(), meta.name.clone())
}

/// Applies a watch event to `store`. Returns the ID and the previous state of each changed object.
fn apply_event<K: PartialEq>(
    store: &mut Option<BTreeMap<NamespacedName, K>>,
    event: WatcherEvent<K>,
    id: impl Fn(&K) -> NamespacedName,
) -> Vec<(NamespacedName, Option<K>)> {
    let objects = match event {
        WatcherEvent::Listed(objects) => {
            let listed: BTreeMap<NamespacedName, K> = objects
                .into_iter()
                .map(|object| (id(&object), object))
                .collect();
            let mut before = store.take().unwrap_or_default();
            let mut changed = Vec::new();
            for (id, object) in &listed {
                match before.remove(id) {
                    Some(old) if old == *object => {}
                    old => changed.push((id.clone(), old)),
                }
            }
            changed.extend(before.into_iter().map(|(id, old)| (id, Some(old))));
            *store = Some(listed);
            return changed;
        }
        WatcherEvent::Applied(object) => {
            let store = store.get_or_insert_default();
            let id = id(&object);
            let is_changed = store.get(&id) != Some(&object);
            is_changed.then(|| (id.clone(), store.insert(id, object)))
        }
        WatcherEvent::Deleted(object) => {
            let id = id(&object);
            let old = store.get_or_insert_default().remove(&id);
            old.map(|old| (id, Some(old)))
        }
    };
    objects.into_iter().collect()
}

impl PodCache {
    /// Creates an empty cache. `system_namespace` is the namespace of the control plane.
    pub(super) fn new(system_namespace: &str) -> Self {
        Self {
            system_namespace: system_namespace.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the resource that a pod's proxy registers. Zone ingresses and egresses are named
    /// after the pod without its namespace, so a pod outside the system namespace does not own the
    /// resource with its name.
    fn registered_resource(
        &self,
        pod: &SlimPod,
        (namespace, name): &NamespacedName,
    ) -> Option<(ResourceKey, &'static Descriptor)> {
        let Some(kind) = pod.zone_proxy_kind() else {
            let name = format!("{name}.{namespace}");
            let key = ResourceKey::of::<Dataplane>(self.mesh(pod), &name);
            return Some((key, &Dataplane::DESCRIPTOR));
        };
        let key = ResourceKey::new(kind.name, "", name);
        (*namespace == self.system_namespace).then_some((key, kind))
    }

    pub(super) fn update(&mut self, event: CacheEvent) -> AffectedObjects {
        let mut affected = AffectedObjects::default();
        match event {
            CacheEvent::Pod(event) => {
                let filtered = match event {
                    WatcherEvent::Listed(mut pods) => {
                        pods.retain(SlimPod::may_have_proxy);
                        WatcherEvent::Listed(pods)
                    }
                    WatcherEvent::Applied(pod) if !pod.may_have_proxy() => {
                        WatcherEvent::Deleted(pod)
                    }
                    other => other,
                };
                let changed = apply_event(&mut self.pods, filtered, |pod| object_id(&pod.metadata));
                for (id, before) in changed {
                    let is_active = self.pod(&id).is_some_and(|pod| !pod.has_terminated());
                    let before = before.filter(|pod| !is_active && pod.self_registers());
                    let orphaned = before.and_then(|pod| self.registered_resource(&pod, &id));
                    affected.orphaned.extend(orphaned);
                    affected.pods.insert(id);
                }
            }
            CacheEvent::Service(event) => {
                let changed = apply_event(&mut self.services, event, |service| {
                    object_id(&service.metadata)
                });
                for (id, before) in changed {
                    let current = self.services.as_ref().and_then(|all| all.get(&id));
                    let versions: Vec<_> = before.iter().chain(current).collect();
                    let selected = |(_, pod): &(&NamespacedName, &SlimPod)| {
                        let labels = &pod.metadata.labels;
                        versions.iter().any(|service| service.selects(labels))
                    };
                    let pods = in_namespace(self.pods.as_ref(), &id.0).filter(selected);
                    affected.pods.extend(pods.map(|(id, _)| id.clone()));
                    affected.services.insert(id);
                }
            }
            CacheEvent::Namespace(event) => {
                let name = |namespace: &NamespaceMeta| {
                    let name = namespace.metadata.name.clone();
                    (String::new(), name.unwrap_or_default())
                };
                for ((_, name), _) in apply_event(&mut self.namespaces, event, name) {
                    let pods = in_namespace(self.pods.as_ref(), &name);
                    affected.pods.extend(pods.map(|(id, _)| id.clone()));
                    let services = in_namespace(self.services.as_ref(), &name);
                    affected.services.extend(services.map(|(id, _)| id.clone()));
                }
            }
        }
        affected
    }

    /// Returns `true` once all three kinds have been listed.
    pub(super) fn has_synced(&self) -> bool {
        self.pods.is_some() && self.services.is_some() && self.namespaces.is_some()
    }

    pub(super) fn pod_ids(&self) -> impl Iterator<Item = &NamespacedName> {
        self.pods.iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn pod(&self, id: &NamespacedName) -> Option<&SlimPod> {
        self.pods.as_ref()?.get(id)
    }

    /// Returns a pod and the result of converting it, or `None` if it does not exist.
    pub(super) fn role(&self, id: &NamespacedName) -> Option<(&SlimPod, PodRole)> {
        let pod = self.pod(id)?;
        let services = in_namespace(self.services.as_ref(), &id.0);
        let services = services.map(|(_, service)| service);
        Some((pod, convert_pod(pod, self.namespace(&id.0), services)))
    }

    pub(super) fn mesh<'a>(&'a self, pod: &'a SlimPod) -> &'a str {
        pod.mesh(self.namespace(&pod.metadata.namespace))
    }

    /// Returns the `service-upstream` annotations that a Service is missing.
    pub(super) fn missing_annotations(&self, id: &NamespacedName) -> StringMap {
        let service = self.services.as_ref().and_then(|all| all.get(id));
        let missing = service
            .map(|service| service_upstream::missing_annotations(service, self.namespace(&id.0)));
        missing.unwrap_or_default()
    }

    fn namespace(&self, name: &str) -> Option<&NamespaceMeta> {
        self.namespaces
            .as_ref()?
            .get(&(String::new(), name.to_owned()))
    }
}

/// Returns the objects in a namespace, sorted by name.
fn in_namespace<'a, K>(
    all: Option<&'a BTreeMap<NamespacedName, K>>,
    namespace: &'a str,
) -> impl Iterator<Item = (&'a NamespacedName, &'a K)> + use<'a, K> {
    let first = (namespace.to_owned(), String::new());
    let rest = all
        .into_iter()
        .flat_map(move |all| all.range(first.clone()..));
    rest.take_while(move |(id, _)| id.0 == namespace)
}
