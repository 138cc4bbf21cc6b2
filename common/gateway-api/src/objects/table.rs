//! Finds the objects of one kind by key or by name.

use std::sync::Arc;

use imbl::OrdMap;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{NamespacedName, SourceMeta};

use super::ApiObject;
use crate::multimap::MultiMap;

/// The objects of one kind. A local and a global object can have the same name.
#[derive(Debug)]
pub(crate) struct ObjectTable<T> {
    by_key: OrdMap<ResourceKey, Arc<ApiObject<T>>>,
    pub(super) by_name: MultiMap<NamespacedName, ResourceKey>,
}

impl<T> Clone for ObjectTable<T> {
    fn clone(&self) -> Self {
        Self {
            by_key: self.by_key.clone(),
            by_name: self.by_name.clone(),
        }
    }
}

impl<T> Default for ObjectTable<T> {
    fn default() -> Self {
        Self {
            by_key: OrdMap::new(),
            by_name: MultiMap::default(),
        }
    }
}

/// The previous and the current version of an object.
pub(super) type Versions<T> = [Option<Arc<ApiObject<T>>>; 2];

impl<T> ObjectTable<T> {
    pub(super) fn put(&mut self, key: &ResourceKey, new: Option<ApiObject<T>>) -> Versions<T> {
        let before = self.by_key.remove(key);
        let new = new.map(Arc::new);
        if let Some(before) = &before {
            self.by_name.remove(before.meta.name.clone(), key.clone());
        }
        if let Some(new) = &new {
            self.by_name.insert(new.meta.name.clone(), key.clone());
            self.by_key.insert(key.clone(), new.clone());
        }
        [before, new]
    }

    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&Arc<ApiObject<T>>> {
        self.by_key.get(key)
    }

    /// Returns the objects with this name.
    pub(crate) fn named<'a>(
        &'a self,
        name: &NamespacedName,
    ) -> impl Iterator<Item = &'a Arc<ApiObject<T>>> + use<'a, T> {
        let keys = self.by_name.get(name);
        keys.filter_map(|key| self.by_key.get(key))
    }

    /// Returns the object that a reference finds. The zone's own object wins, and only a global
    /// object can refer to another global one.
    pub(crate) fn find(
        &self,
        name: &NamespacedName,
        from_global: bool,
    ) -> Option<&Arc<ApiObject<T>>> {
        let visible = self
            .named(name)
            .filter(|found| from_global || !found.meta.is_global);
        visible.min_by_key(|found| found.meta.is_global)
    }

    /// Returns the object with this name that was written in the same place as `other`.
    pub(crate) fn written_with(
        &self,
        name: &NamespacedName,
        other: &SourceMeta,
    ) -> Option<&Arc<ApiObject<T>>> {
        self.named(name)
            .find(|found| found.meta.is_global == other.is_global)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<ApiObject<T>>> {
        self.by_key.values()
    }

    pub(crate) fn in_namespace<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Arc<ApiObject<T>>> {
        let names = self
            .by_name
            .iter_from(NamespacedName::new(namespace, ""))
            .take_while(move |(name, _)| *name.namespace == *namespace);
        names.filter_map(|(_, key)| self.by_key.get(key))
    }
}
