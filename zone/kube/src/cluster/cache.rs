//! A reflector that also reports what changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::Resource;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;

use super::{Guarded, GuardedEvent, NamespacedName, namespaced_name};

/// A created, modified or deleted object.
#[derive(Debug)]
pub(crate) struct CachedObjectChange<K> {
    /// The object before the change, or `None` if it is new.
    pub(crate) before: Option<Arc<K>>,
    /// The object after the change, or `None` if it was deleted.
    pub(crate) after: Option<Arc<K>>,
}

impl<K> CachedObjectChange<K> {
    /// Returns the old and the new version, as far as they exist.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &K> {
        self.before.iter().chain(&self.after).map(Arc::as_ref)
    }

    /// Returns the new version, or the last one of a deleted object.
    pub(crate) fn into_latest(self) -> Option<Arc<K>> {
        self.after.or(self.before)
    }
}

/// Writes watch events to a reflector store.
///
/// The events alone are not enough to trigger a controller. When a watch lists again, they arrive
/// before the store has the objects, and none is sent for an object that was deleted meanwhile.
pub(crate) struct ObjectCache<K: Resource<DynamicType = ()> + Clone + 'static> {
    writer: Writer<K>,
    store: Store<K>,
    /// The objects of the store in order, because the store has no index by namespace.
    sorted: BTreeMap<NamespacedName, Arc<K>>,
    has_synced: bool,
}

impl<K: Resource<DynamicType = ()> + Clone> Default for ObjectCache<K> {
    fn default() -> Self {
        let (store, writer) = kube::runtime::reflector::store();
        Self {
            writer,
            store,
            sorted: BTreeMap::new(),
            has_synced: false,
        }
    }
}

impl<K: Resource<DynamicType = ()> + Clone> ObjectCache<K> {
    pub(crate) fn store(&self) -> &Store<K> {
        &self.store
    }

    /// Returns all objects, sorted by namespace and name.
    pub(crate) fn all(&self) -> impl Iterator<Item = &K> {
        self.sorted.values().map(Arc::as_ref)
    }

    /// Returns the objects of a namespace, sorted by name.
    pub(crate) fn in_namespace<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a K> {
        self.sorted
            .range((namespace.to_owned(), String::new())..)
            .take_while(move |((other, _), _)| other == namespace)
            .map(|(_, object)| &**object)
    }

    /// Returns `true` once the objects have been listed.
    pub(crate) fn has_synced(&self) -> bool {
        self.has_synced
    }

    /// Applies an event and returns the changes to the store. An object that cannot be decoded
    /// keeps its last version.
    pub(crate) fn apply(&mut self, event: GuardedEvent<K>) -> Vec<CachedObjectChange<K>> {
        let (before, event) = match event {
            Event::Init => (None, Event::Init),
            Event::InitDone => return self.finish_list(),
            Event::InitApply(Guarded(Ok(object))) => (None, Event::InitApply(object)),
            Event::InitApply(invalid) => match self.get(&invalid) {
                Some(last) => (None, Event::InitApply(K::clone(&last))),
                None => return Vec::new(),
            },
            Event::Apply(Guarded(Ok(object))) => (self.get(&object), Event::Apply(object)),
            Event::Apply(_) => return Vec::new(),
            Event::Delete(object) => match self.get(&object) {
                Some(last) => (Some(Arc::clone(&last)), Event::Delete(K::clone(&last))),
                None => return Vec::new(),
            },
        };
        self.writer.apply_watcher_event(&event);
        match event {
            Event::Apply(object) | Event::Delete(object) => {
                let after = self.get(&object);
                let id = namespaced_name(&object);
                match &after {
                    Some(after) => self.sorted.insert(id, Arc::clone(after)),
                    None => self.sorted.remove(&id),
                };
                vec![CachedObjectChange { before, after }]
            }
            _ => Vec::new(),
        }
    }

    fn finish_list(&mut self) -> Vec<CachedObjectChange<K>> {
        let mut old = std::mem::take(&mut self.sorted);
        self.writer.apply_watcher_event(&Event::InitDone);
        self.has_synced = true;
        let mut changes = Vec::new();
        for object in self.store.state() {
            let id = namespaced_name(&*object);
            let before = old.remove(&id);
            self.sorted.insert(id, Arc::clone(&object));
            let version = object.meta().resource_version.as_ref();
            let old_version = before
                .as_ref()
                .map(|before| &before.meta().resource_version);
            if version.is_none() || version != old_version.and_then(Option::as_ref) {
                let after = Some(object);
                changes.push(CachedObjectChange { before, after });
            }
        }
        changes.extend(old.into_values().map(|deleted| CachedObjectChange {
            before: Some(deleted),
            after: None,
        }));
        changes
    }

    /// Returns the cached version of an object.
    fn get(&self, object: &impl Resource) -> Option<Arc<K>> {
        let mut reference = ObjectRef::new(object.meta().name.as_ref()?);
        reference.namespace.clone_from(&object.meta().namespace);
        self.store.get(&reference)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::ResourceExt as _;

    use super::*;

    /// Parses `name@version`. The version `?` makes the object undecodable.
    fn object(text: &str) -> Guarded<ConfigMap> {
        let (name, version) = text.split_once('@').unwrap();
        let data = if version == "?" { "1" } else { "{}" };
        let meta = format!(r#"{{ "name": "{name}", "resourceVersion": "{version}" }}"#);
        serde_json::from_str(&format!(r#"{{ "metadata": {meta}, "data": {data} }}"#)).unwrap()
    }

    fn describe(changes: Vec<CachedObjectChange<ConfigMap>>) -> Vec<String> {
        let version = |object: Option<Arc<ConfigMap>>| {
            let text =
                |object: Arc<ConfigMap>| object.name_any() + &object.resource_version().unwrap();
            object.map(text).unwrap_or_default()
        };
        let mut changes: Vec<_> = changes
            .into_iter()
            .map(|change| format!("{}>{}", version(change.before), version(change.after)))
            .collect();
        changes.sort();
        changes
    }

    fn list(cache: &mut ObjectCache<ConfigMap>, objects: &[&str]) -> Vec<String> {
        cache.apply(Event::Init);
        for text in objects {
            assert!(cache.apply(Event::InitApply(object(text))).is_empty());
        }
        describe(cache.apply(Event::InitDone))
    }

    #[test]
    fn second_list_reports_only_differences_including_deletions() {
        let mut cache = ObjectCache::default();
        assert!(!cache.has_synced());
        let first = list(&mut cache, &["a@1", "b@1", "c@1"]);
        assert_eq!(first, [">a1", ">b1", ">c1"]);
        assert!(cache.has_synced());
        let second = list(&mut cache, &["a@1", "b@2", "d@1"]);
        assert_eq!(second, [">d1", "b1>b2", "c1>"]);
    }

    #[test]
    fn undecodable_object_keeps_its_last_version_until_it_is_deleted() {
        let mut cache = ObjectCache::default();
        assert_eq!(list(&mut cache, &["a@1", "b@?"]), [">a1"]);
        assert!(cache.apply(Event::Apply(object("a@?"))).is_empty());
        assert!(list(&mut cache, &["a@?"]).is_empty());
        let deleted = cache.apply(Event::Delete(object("a@?")));
        assert_eq!(describe(deleted), ["a1>"]);
    }
}
