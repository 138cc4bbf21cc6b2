//! PURE: what the loop knows, and which pods and Services something concerns.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::kinds::Dataplane;
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use super::dataplane::{PodRole, role};
use super::observed::{SlimMeta, SlimPod, SlimService, StringMap};
use super::service_upstream;
use crate::api::WatcherEvent;
use crate::gateway_instance::NamespaceMeta;

/// Namespace and name.
pub(super) type Id = (String, String);

/// Something is known, or has changed.
pub(super) enum CacheEvent {
    Pod(WatcherEvent<SlimPod>),
    Service(WatcherEvent<SlimService>),
    Namespace(WatcherEvent<NamespaceMeta>),
}

/// State of the cluster. `None`: nobody has told yet.
#[derive(Default)]
pub(super) struct PodCache {
    /// Namespace of the control plane.
    home: String,
    pods: Option<BTreeMap<Id, SlimPod>>,
    services: Option<BTreeMap<Id, SlimService>>,
    namespaces: Option<BTreeMap<Id, NamespaceMeta>>,
}

/// Objects that a change concerns: something about them may have to be otherwise.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AffectedObjects {
    pub(super) pods: BTreeSet<Id>,
    pub(super) services: BTreeSet<Id>,
    /// Resources of proxies whose pods are gone. A zone cannot tell those from proxies that are cut off.
    pub(super) left: BTreeMap<ResourceKey, &'static Descriptor>,
}

fn id(meta: &SlimMeta) -> Id {
    (meta.namespace.clone(), meta.name.clone())
}

/// Takes what is seen into what is known. Returns what has changed, with what it was before.
fn take<K: PartialEq>(
    known: &mut Option<BTreeMap<Id, K>>,
    seen: WatcherEvent<K>,
    id: impl Fn(&K) -> Id,
) -> Vec<(Id, Option<K>)> {
    let objects = match seen {
        WatcherEvent::All(objects) => {
            let now: BTreeMap<Id, K> = objects
                .into_iter()
                .map(|object| (id(&object), object))
                .collect();
            let mut before = known.take().unwrap_or_default();
            let mut changed = Vec::new();
            for (id, object) in &now {
                match before.remove(id) {
                    Some(old) if old == *object => {}
                    old => changed.push((id.clone(), old)),
                }
            }
            changed.extend(before.into_iter().map(|(id, old)| (id, Some(old))));
            *known = Some(now);
            return changed;
        }
        WatcherEvent::Now(object) => {
            let known = known.get_or_insert_default();
            let id = id(&object);
            let is_news = known.get(&id) != Some(&object);
            is_news.then(|| (id.clone(), known.insert(id, object)))
        }
        WatcherEvent::Gone(object) => {
            let id = id(&object);
            let old = known.get_or_insert_default().remove(&id);
            old.map(|old| (id, Some(old)))
        }
    };
    objects.into_iter().collect()
}

impl PodCache {
    /// `home`: the namespace of the control plane.
    pub(super) fn new(home: &str) -> Self {
        Self {
            home: home.to_owned(),
            ..Self::default()
        }
    }

    /// Returns what the proxy of a pod has brought. Ingresses and egresses have the names of their pods alone: one of another namespace would be
    /// somebody else's.
    fn brought(
        &self,
        pod: &SlimPod,
        (namespace, name): &Id,
    ) -> Option<(ResourceKey, &'static Descriptor)> {
        let Some(kind) = pod.zone_proxy() else {
            let name = format!("{name}.{namespace}");
            let key = ResourceKey::of::<Dataplane>(self.mesh(pod), &name);
            return Some((key, &Dataplane::DESCRIPTOR));
        };
        let key = ResourceKey::new(kind.name, "", name);
        (*namespace == self.home).then_some((key, kind))
    }

    pub(super) fn take(&mut self, seen: CacheEvent) -> AffectedObjects {
        let mut touched = AffectedObjects::default();
        match seen {
            CacheEvent::Pod(seen) => {
                let concerning = match seen {
                    WatcherEvent::All(mut pods) => {
                        pods.retain(SlimPod::concerns_us);
                        WatcherEvent::All(pods)
                    }
                    WatcherEvent::Now(pod) if !pod.concerns_us() => WatcherEvent::Gone(pod),
                    other => other,
                };
                let changed = take(&mut self.pods, concerning, |pod| id(&pod.metadata));
                for (id, before) in changed {
                    let is_here = self.pod(&id).is_some_and(|pod| !pod.has_ended());
                    let before = before.filter(|pod| !is_here && pod.brings_its_own());
                    let left = before.and_then(|pod| self.brought(&pod, &id));
                    touched.left.extend(left);
                    touched.pods.insert(id);
                }
            }
            CacheEvent::Service(seen) => {
                let changed = take(&mut self.services, seen, |service| id(&service.metadata));
                for (id, before) in changed {
                    let now = self.services.as_ref().and_then(|all| all.get(&id));
                    let versions: Vec<_> = before.iter().chain(now).collect();
                    let selected = |(_, pod): &(&Id, &SlimPod)| {
                        let labels = &pod.metadata.labels;
                        versions.iter().any(|service| service.selects(labels))
                    };
                    let pods = in_namespace(self.pods.as_ref(), &id.0).filter(selected);
                    touched.pods.extend(pods.map(|(id, _)| id.clone()));
                    touched.services.insert(id);
                }
            }
            CacheEvent::Namespace(seen) => {
                let name = |namespace: &NamespaceMeta| {
                    let name = namespace.metadata.name.clone();
                    (String::new(), name.unwrap_or_default())
                };
                for ((_, name), _) in take(&mut self.namespaces, seen, name) {
                    let pods = in_namespace(self.pods.as_ref(), &name);
                    touched.pods.extend(pods.map(|(id, _)| id.clone()));
                    let services = in_namespace(self.services.as_ref(), &name);
                    touched.services.extend(services.map(|(id, _)| id.clone()));
                }
            }
        }
        touched
    }

    /// Whether everything has been told that a pod's part depends on.
    pub(super) fn is_complete(&self) -> bool {
        self.pods.is_some() && self.services.is_some() && self.namespaces.is_some()
    }

    pub(super) fn pods(&self) -> impl Iterator<Item = &Id> {
        self.pods.iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn pod(&self, id: &Id) -> Option<&SlimPod> {
        self.pods.as_ref()?.get(id)
    }

    /// Decides the role of a pod; `None`: there is no such pod any more.
    pub(super) fn role(&self, id: &Id) -> Option<(&SlimPod, PodRole)> {
        let pod = self.pod(id)?;
        let services = in_namespace(self.services.as_ref(), &id.0);
        let services = services.map(|(_, service)| service);
        Some((pod, role(pod, self.namespace(&id.0), services)))
    }

    pub(super) fn mesh<'a>(&'a self, pod: &'a SlimPod) -> &'a str {
        pod.mesh(self.namespace(&pod.metadata.namespace))
    }

    /// The annotations that a Service needs and does not have.
    pub(super) fn unmarked(&self, id: &Id) -> StringMap {
        let service = self.services.as_ref().and_then(|all| all.get(id));
        let missing =
            service.map(|service| service_upstream::missing(service, self.namespace(&id.0)));
        missing.unwrap_or_default()
    }

    fn namespace(&self, name: &str) -> Option<&NamespaceMeta> {
        self.namespaces
            .as_ref()?
            .get(&(String::new(), name.to_owned()))
    }
}

/// The objects of a namespace, in order of their names.
fn in_namespace<'a, K>(
    all: Option<&'a BTreeMap<Id, K>>,
    namespace: &'a str,
) -> impl Iterator<Item = (&'a Id, &'a K)> + use<'a, K> {
    let first = (namespace.to_owned(), String::new());
    let rest = all
        .into_iter()
        .flat_map(move |all| all.range(first.clone()..));
    rest.take_while(move |(id, _)| id.0 == namespace)
}
