//! The state as it will be after a request is applied, for validation that involves several
//! resources.
//!
//! Cascading deletes are not reflected, because no validation depends on them.

use std::collections::BTreeMap;

use torii_resource::labels::Labels;
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// A store view with a request's writes and deletes applied on top.
#[derive(Debug)]
pub struct ProjectedState<'a> {
    view: &'a View,
    request: BTreeMap<&'a ResourceKey, Option<&'a [u8]>>,
    /// Labels of the resources that the request writes.
    labels: BTreeMap<&'a ResourceKey, &'a Labels>,
}

impl<'a> ProjectedState<'a> {
    /// Overlays `request` on `view`. An entry without a spec is a delete.
    pub fn new(
        view: &'a View,
        request: impl IntoIterator<Item = (&'a ResourceKey, Option<&'a [u8]>)>,
    ) -> Self {
        Self {
            view,
            request: request.into_iter().collect(),
            labels: BTreeMap::new(),
        }
    }

    /// Sets the labels of the resources that the request writes.
    #[must_use]
    pub fn with_labels(
        mut self,
        labels: impl IntoIterator<Item = (&'a ResourceKey, &'a Labels)>,
    ) -> Self {
        self.labels.extend(labels);
        self
    }

    /// Returns the encoded spec of a resource, or `None` if it will not exist.
    pub fn get(&self, key: &ResourceKey) -> Option<&'a [u8]> {
        match self.request.get(key) {
            Some(spec) => *spec,
            None => self.view.get(key).map(|stored| &*stored.spec),
        }
    }

    /// Returns the labels of a resource as its writer specified them, or `None` if it will not
    /// exist.
    pub fn labels(&self, key: &ResourceKey) -> Option<&'a Labels> {
        match self.request.get(key) {
            Some(_) => self.labels.get(key).copied(),
            None => self.view.get(key).map(|stored| &stored.labels),
        }
    }

    /// Returns the currently stored resource, ignoring the request.
    pub fn stored(&self, key: &ResourceKey) -> Option<&'a Resource> {
        self.view.get(key).map(|stored| &**stored)
    }

    /// Returns the keys and encoded specs of the resources of `kind` that will exist in `mesh`,
    /// sorted by name.
    pub fn list_in(&self, kind: &str, mesh: &str) -> BTreeMap<&'a ResourceKey, &'a [u8]> {
        let stored = self
            .view
            .list_in(kind, mesh)
            .map(|stored| (&stored.key, &*stored.spec));
        let mut resources: BTreeMap<_, _> = stored.collect();
        for (key, spec) in &self.request {
            if key.kind.as_str() == kind && key.mesh == mesh {
                match spec {
                    Some(spec) => resources.insert(key, spec),
                    None => resources.remove(key),
                };
            }
        }
        resources
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_overrides_stored_state() {
        let view = View::default();
        let [a, b, other] =
            ["a", "b", "c"].map(|name| ResourceKey::new("RateLimit", "default", name));
        let after = ProjectedState::new(&view, [(&a, Some(&b"x"[..])), (&b, None)]);
        assert_eq!(after.get(&a), Some(&b"x"[..]));
        assert_eq!(after.get(&b), None);
        assert_eq!(after.get(&other), None);
        let names = |mesh| {
            let resources = after.list_in("RateLimit", mesh);
            resources
                .into_keys()
                .map(|key| &key.name)
                .collect::<Vec<_>>()
        };
        assert_eq!(names("default"), ["a"]);
        assert!(names("demo").is_empty());
    }
}
