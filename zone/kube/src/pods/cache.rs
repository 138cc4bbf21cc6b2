//! Cache of watched Pods, Services, EndpointSlices and Namespaces, and the mapping from watch events
//! to affected objects.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt as _};
use serde_json::Value;
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;

use super::bypass::bypass_warning;
use super::dataplane::{PodRole, convert_pod};
use super::endpoint_slices::{SlimSlice, resolve_for_pod};
use super::mesh_service::mesh_services;
use super::observed::{SlimPod, SlimService, StringMap};
use super::other_pods::OtherPods;
use super::service_addresses::convert_service;
use super::service_upstream;
use crate::cluster::{
    CachedObjectChange, Guarded, GuardedEvent, NamespaceCache, NamespacedName, ObjectCache,
    namespaced_name,
};

/// A change to one of the cached kinds.
pub(super) enum CacheEvent {
    Pod(Box<GuardedEvent<SlimPod>>),
    Service(Box<GuardedEvent<SlimService>>),
    Slice(Box<GuardedEvent<SlimSlice>>),
    /// The Namespace with this name has changed.
    Namespace(String),
}

/// Reflectors of the pods that may have a proxy, of custom EndpointSlices, and of all Services and
/// Namespaces.
pub(super) struct PodCache {
    /// Namespace of the control plane.
    system_namespace: String,
    pods: ObjectCache<SlimPod>,
    other_pods: OtherPods,
    services: ObjectCache<SlimService>,
    slices: ObjectCache<SlimSlice>,
    namespaces: NamespaceCache,
}

/// Objects that must be reconciled after a change.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AffectedObjects {
    pub(super) pods: BTreeSet<NamespacedName>,
    pub(super) services: BTreeSet<NamespacedName>,
    /// Resources of self-registered proxies whose pods are gone. The zone cannot distinguish these
    /// from disconnected proxies.
    pub(super) orphaned: BTreeSet<ResourceKey>,
}

/// Applies an event and returns the changes to the fields that `K` keeps.
fn apply_event<K>(cache: &mut ObjectCache<K>, event: GuardedEvent<K>) -> Vec<CachedObjectChange<K>>
where
    K: Resource<DynamicType = ()> + Clone + PartialEq,
{
    let mut changes = cache.apply(event.modify(|object| object.meta_mut().resource_version = None));
    changes.retain(|change| change.before != change.after);
    changes
}

impl PodCache {
    /// Creates an empty cache. `system_namespace` is the namespace of the control plane.
    pub(super) fn new(system_namespace: &str, namespaces: NamespaceCache) -> Self {
        Self {
            system_namespace: system_namespace.to_owned(),
            pods: ObjectCache::default(),
            other_pods: OtherPods::default(),
            services: ObjectCache::default(),
            slices: ObjectCache::default(),
            namespaces,
        }
    }

    /// Returns the resource that a pod's proxy registers. Zone ingresses and egresses are named
    /// after the pod without its namespace, so a pod outside the system namespace does not own the
    /// resource with its name.
    fn registered_resource(
        &self,
        pod: &SlimPod,
        (namespace, name): &NamespacedName,
    ) -> Option<ResourceKey> {
        let Some(kind) = pod.zone_proxy_kind() else {
            let name = format!("{name}.{namespace}");
            return Some(ResourceKey::of::<Dataplane>(&self.mesh(pod), &name));
        };
        let key = ResourceKey::new(kind.name, "", name);
        (*namespace == self.system_namespace).then_some(key)
    }

    pub(super) fn update(&mut self, event: CacheEvent) -> AffectedObjects {
        let mut affected = AffectedObjects::default();
        match event {
            CacheEvent::Pod(event) => {
                for (namespace, labels) in self.other_pods.apply(&event) {
                    affected
                        .services
                        .extend(self.services_of(&namespace, &labels));
                }
                let has_no_proxy =
                    |pod: &Guarded<SlimPod>| pod.0.as_ref().is_ok_and(|pod| !pod.may_have_proxy());
                let event = match *event {
                    Event::InitApply(pod) if has_no_proxy(&pod) => return affected,
                    Event::Apply(pod) if has_no_proxy(&pod) => Event::Delete(pod),
                    other => other,
                };
                for change in apply_event(&mut self.pods, event) {
                    for pod in change.versions() {
                        affected.pods.insert(namespaced_name(pod));
                        affected
                            .services
                            .extend(self.services_of(pod.namespace_name(), pod.labels()));
                        affected.services.extend(self.services_listing(pod));
                    }
                    let is_active = change.after.is_some_and(|pod| !pod.has_terminated());
                    let before = change
                        .before
                        .filter(|pod| !is_active && pod.self_registers());
                    let orphaned = before
                        .and_then(|pod| self.registered_resource(&pod, &namespaced_name(&*pod)));
                    affected.orphaned.extend(orphaned);
                }
            }
            CacheEvent::Service(event) => {
                for change in apply_event(&mut self.services, *event) {
                    for service in change.versions() {
                        let id = namespaced_name(service);
                        let pods = self.pods.in_namespace(&id.0);
                        let selected = pods.filter(|pod| service.selects(pod.labels()));
                        affected.pods.extend(selected.map(namespaced_name));
                        for slice in self.slices_of(&id) {
                            affected.pods.extend(self.pods_listed_by(slice));
                        }
                        affected.services.insert(id);
                    }
                }
            }
            CacheEvent::Slice(event) => {
                for change in apply_event(&mut self.slices, *event) {
                    for slice in change.versions() {
                        affected.pods.extend(self.pods_listed_by(slice));
                        affected.services.insert(slice.service_id());
                    }
                }
            }
            CacheEvent::Namespace(name) => {
                affected.pods = self.pods.in_namespace(&name).map(namespaced_name).collect();
                let services = self.services.in_namespace(&name);
                affected.services = services.map(namespaced_name).collect();
            }
        }
        affected
    }

    /// Returns `true` once the pods, Services and EndpointSlices have been listed.
    pub(super) fn has_synced(&self) -> bool {
        self.pods.has_synced() && self.services.has_synced() && self.slices.has_synced()
    }

    pub(super) fn pod_ids(&self) -> BTreeSet<NamespacedName> {
        let pods = self.pods.store().state();
        pods.iter().map(|pod| namespaced_name(&**pod)).collect()
    }

    pub(super) fn service_ids(&self) -> BTreeSet<NamespacedName> {
        let services = self.services.store().state();
        services
            .iter()
            .map(|service| namespaced_name(&**service))
            .collect()
    }

    pub(super) fn service(&self, namespace: &str, name: &str) -> Option<Arc<SlimService>> {
        self.services
            .store()
            .get(&ObjectRef::new(name).within(namespace))
    }

    /// Returns the Services that select a pod with these labels.
    fn services_of(&self, namespace: &str, labels: &StringMap) -> Vec<NamespacedName> {
        let services = self
            .services
            .in_namespace(namespace)
            .filter(|service| service.selects(labels));
        services.map(namespaced_name).collect()
    }

    fn slices_of<'a>(&'a self, service: &'a NamespacedName) -> impl Iterator<Item = &'a SlimSlice> {
        let slices = self.slices.in_namespace(&service.0);
        slices.filter(move |slice| slice.service_id() == *service)
    }

    /// Returns the pods in any namespace that a slice lists.
    fn pods_listed_by<'a>(&'a self, slice: &'a SlimSlice) -> impl Iterator<Item = NamespacedName> {
        let pods = self.pods.all().filter(|pod| slice.lists(pod));
        pods.map(namespaced_name)
    }

    /// Returns the Services in any namespace whose slices list a pod.
    fn services_listing(&self, pod: &SlimPod) -> BTreeSet<NamespacedName> {
        let slices = self.slices.all().filter(|slice| slice.lists(pod));
        slices.map(SlimSlice::service_id).collect()
    }

    /// Returns the Services in a pod's namespace that select or list it, sorted by name.
    fn services_for<'a>(&'a self, pod: &'a SlimPod) -> Vec<Cow<'a, SlimService>> {
        let has_slices = !self.services_listing(pod).is_empty();
        let services = self
            .services
            .in_namespace(pod.namespace_name())
            .filter_map(|service| {
                if service.selects(pod.labels()) {
                    return Some(Cow::Borrowed(service));
                }
                let id = has_slices.then(|| namespaced_name(service))?;
                resolve_for_pod(service, self.slices_of(&id), pod).map(Cow::Owned)
            });
        services.collect()
    }

    /// Returns the KubernetesService object of a Service, or `None` if it needs none.
    pub(super) fn service_addresses(&self, id: &NamespacedName) -> Option<Value> {
        let (namespace, name) = id;
        let service = self.service(namespace, name)?;
        let pods = self.pods.in_namespace(namespace);
        let selected = pods.filter(|pod| !pod.is_not_running() && service.selects(pod.labels()));
        let listed = self
            .slices_of(id)
            .flat_map(SlimSlice::addresses)
            .map(|address| {
                let mut pods = self.pods.in_namespace(namespace);
                pods.find(|pod| pod.has_address(address))
            });
        let pods: Vec<_> = selected.map(Some).chain(listed).collect();
        let proxies: Vec<_> = pods.iter().flatten().copied().collect();
        // Without a selector, the slices have the target ports.
        let resolved = match proxies.first() {
            Some(pod) if service.spec.selector.is_empty() => {
                resolve_for_pod(&service, self.slices_of(id), pod)
            }
            _ => None,
        };
        let templates = mesh_services(
            resolved.as_ref().unwrap_or(&service),
            self.namespaces.get(namespace).as_deref(),
            &proxies,
        );
        let pods = pods
            .into_iter()
            .map(|pod| Some(self.mesh(pod.filter(|pod| pod.has_inbounds())?)));
        let others = self
            .other_pods
            .in_namespace(namespace)
            .filter(|labels| service.selects_by(|key| labels.get(key)));
        convert_service(&service, pods.chain(others.map(|_| None)), templates)
    }

    pub(super) fn pod(&self, (namespace, name): &NamespacedName) -> Option<Arc<SlimPod>> {
        self.pods
            .store()
            .get(&ObjectRef::new(name).within(namespace))
    }

    /// Returns a pod and the result of converting it, or `None` if it does not exist.
    pub(super) fn role(&self, id: &NamespacedName) -> Option<(Arc<SlimPod>, PodRole)> {
        let pod = self.pod(id)?;
        let services = self.services_for(&pod);
        let namespace = self.namespaces.get(&id.0);
        let role = convert_pod(&pod, namespace.as_deref(), services.iter().map(Cow::as_ref));
        Some((pod, role))
    }

    /// Returns a warning if the pod has addresses that bypass the mesh.
    pub(super) fn bypass_warning(&self, pod: &SlimPod) -> Option<String> {
        let foreign = self
            .services_listing(pod)
            .into_iter()
            .filter(|(namespace, _)| namespace != pod.namespace_name());
        bypass_warning(pod, self.services_for(pod).iter().map(Cow::as_ref), foreign)
    }

    pub(super) fn mesh(&self, pod: &SlimPod) -> String {
        let namespace = self.namespaces.get(pod.namespace_name());
        pod.mesh(namespace.as_deref()).to_owned()
    }

    /// Returns the `service-upstream` annotations that a Service is missing.
    pub(super) fn missing_annotations(&self, (namespace, name): &NamespacedName) -> StringMap {
        let service = self.service(namespace, name);
        let namespace = self.namespaces.get(namespace);
        let missing = service
            .map(|service| service_upstream::missing_annotations(&service, namespace.as_deref()));
        missing.unwrap_or_default()
    }
}
