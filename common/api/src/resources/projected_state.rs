//! PURE: the state as it will be when a request is done, for rules that look at more than one resource.
//!
//! What goes with a removal by cascade is not shown as removed: no rule needs it.

use std::collections::BTreeMap;

use torii_resource::labels::Labels;
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// A state, and what a request puts into it and takes from it.
#[derive(Debug)]
pub struct ProjectedState<'a> {
    view: &'a View,
    request: BTreeMap<&'a ResourceKey, Option<&'a [u8]>>,
    /// Labels that the request gives to what it puts in.
    labels: BTreeMap<&'a ResourceKey, &'a Labels>,
}

impl<'a> ProjectedState<'a> {
    /// The state `view` with these specs put in, and the resources without one removed.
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

    /// With the labels of what is put in.
    #[must_use]
    pub fn with_labels(
        mut self,
        labels: impl IntoIterator<Item = (&'a ResourceKey, &'a Labels)>,
    ) -> Self {
        self.labels.extend(labels);
        self
    }

    /// The encoded spec of a resource, if there will be one.
    pub fn get(&self, key: &ResourceKey) -> Option<&'a [u8]> {
        match self.request.get(key) {
            Some(asked) => *asked,
            None => self.view.get(key).map(|stored| &*stored.spec),
        }
    }

    /// The labels that a resource will have, as its writer gives them, if there will be one.
    pub fn labels(&self, key: &ResourceKey) -> Option<&'a Labels> {
        match self.request.get(key) {
            Some(_) => self.labels.get(key).copied(),
            None => self.view.get(key).map(|stored| &stored.labels),
        }
    }

    /// Resource that is stored under a key now, whatever the request makes of it.
    pub fn stored(&self, key: &ResourceKey) -> Option<&'a Resource> {
        self.view.get(key).map(|stored| &**stored)
    }

    /// The resources of a kind that there will be in a mesh: keys and encoded specs, by name.
    pub fn list_in(&self, kind: &str, mesh: &str) -> BTreeMap<&'a ResourceKey, &'a [u8]> {
        let stored = self
            .view
            .list_in(kind, mesh)
            .map(|stored| (&stored.key, &*stored.spec));
        let mut found: BTreeMap<_, _> = stored.collect();
        for (key, spec) in &self.request {
            if key.kind.as_str() == kind && key.mesh == mesh {
                match spec {
                    Some(spec) => found.insert(key, spec),
                    None => found.remove(key),
                };
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_request_says_wins_over_what_is_stored() {
        let view = View::default();
        let [a, b, other] =
            ["a", "b", "c"].map(|name| ResourceKey::new("RateLimit", "default", name));
        let after = ProjectedState::new(&view, [(&a, Some(&b"x"[..])), (&b, None)]);
        assert_eq!(after.get(&a), Some(&b"x"[..]));
        assert_eq!(after.get(&b), None);
        assert_eq!(after.get(&other), None);
        let names = |mesh| {
            let found = after.list_in("RateLimit", mesh);
            found.into_keys().map(|key| &key.name).collect::<Vec<_>>()
        };
        assert_eq!(names("default"), ["a"]);
        assert!(names("demo").is_empty());
    }
}
