//! Reverse indexes keyed by `kuma.io/service`, the one tag that almost every selector has.
//!
//! Lookups return candidates only. The caller must still match the full selector.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::tags::{ANY, SERVICE, Tags};

type Names = BTreeSet<Arc<str>>;

fn insert_name(map: &mut BTreeMap<String, Names>, value: &str, name: &Arc<str>) {
    if let Some(names) = map.get_mut(value) {
        names.insert(name.clone());
    } else {
        map.insert(value.to_owned(), Names::from([name.clone()]));
    }
}

fn remove_name(map: &mut BTreeMap<String, Names>, value: &str, name: &str) {
    if let Some(names) = map.get_mut(value) {
        names.remove(name);
        if names.is_empty() {
            map.remove(value);
        }
    }
}

/// Returns the service that a selector requires, unless it is a wildcard.
fn exact_service(selector: &Tags) -> Option<&str> {
    selector
        .get(SERVICE)
        .map(String::as_str)
        .filter(|value| *value != ANY)
}

/// Indexes resources by their selectors, to find those that may match a tag set.
#[derive(Clone, Debug, Default)]
pub(super) struct SelectorIndex {
    by_service: BTreeMap<String, Names>,
    wildcard: Names,
}

impl SelectorIndex {
    pub(super) fn insert(&mut self, name: &Arc<str>, selectors: &[Tags]) {
        if selectors.is_empty() {
            self.wildcard.insert(name.clone());
        }
        for selector in selectors {
            match exact_service(selector) {
                Some(service) => insert_name(&mut self.by_service, service, name),
                None => {
                    self.wildcard.insert(name.clone());
                }
            }
        }
    }

    pub(super) fn remove(&mut self, name: &str, selectors: &[Tags]) {
        self.wildcard.remove(name);
        for selector in selectors {
            if let Some(service) = exact_service(selector) {
                remove_name(&mut self.by_service, service, name);
            }
        }
    }

    /// Returns the resources that may match `tags`. Each appears at most twice.
    pub(super) fn candidates(&self, tags: &Tags) -> impl Iterator<Item = &Arc<str>> {
        let exact = tags
            .get(SERVICE)
            .and_then(|service| self.by_service.get(service));
        exact.into_iter().flatten().chain(&self.wildcard)
    }
}

/// Indexes items by their tags, to find those that a selector may match.
#[derive(Clone, Debug, Default)]
pub(super) struct TagIndex {
    by_service: BTreeMap<String, Names>,
    all: Names,
}

impl TagIndex {
    pub(super) fn insert<'a>(
        &mut self,
        name: &Arc<str>,
        tag_sets: impl IntoIterator<Item = &'a Tags>,
    ) {
        self.all.insert(name.clone());
        for tags in tag_sets {
            if let Some(service) = tags.get(SERVICE) {
                insert_name(&mut self.by_service, service, name);
            }
        }
    }

    pub(super) fn remove<'a>(&mut self, name: &str, tag_sets: impl IntoIterator<Item = &'a Tags>) {
        self.all.remove(name);
        for tags in tag_sets {
            if let Some(service) = tags.get(SERVICE) {
                remove_name(&mut self.by_service, service, name);
            }
        }
    }

    /// Adds the items that any of the selectors may match. An empty selector list may match
    /// everything.
    pub(super) fn collect_candidates(&self, selectors: &[Tags], found: &mut Names) {
        if selectors.is_empty() {
            found.extend(self.all.iter().cloned());
        }
        for selector in selectors {
            match exact_service(selector) {
                Some(service) => {
                    found.extend(self.by_service.get(service).into_iter().flatten().cloned())
                }
                None => found.extend(self.all.iter().cloned()),
            }
        }
    }
}
