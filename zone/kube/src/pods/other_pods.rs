//! The labels of the running pods that have no proxy. They show which Services are only partly in
//! the mesh. Nothing else of these pods is kept, because they are often the majority.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use torii_resource::CompactMap;

use super::observed::{SlimPod, StringMap};
use crate::cluster::{Guarded, GuardedEvent, NamespacedName, namespaced_name};

type LabelsByPod = BTreeMap<NamespacedName, CompactMap>;

/// The running pods without a proxy.
#[derive(Debug, Default)]
pub(super) struct OtherPods {
    current: LabelsByPod,
    /// The pods of the list that is in progress.
    listed: LabelsByPod,
}

impl OtherPods {
    /// Applies an event. Returns the namespace and the old and new labels of each changed pod.
    pub(super) fn apply(&mut self, event: &GuardedEvent<SlimPod>) -> Vec<(String, StringMap)> {
        let labels = |pod: &Guarded<SlimPod>| {
            let pod = pod.0.as_ref().ok()?;
            (!pod.may_have_proxy() && !pod.is_not_running()).then(|| pod.labels().into())
        };
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(pod) => {
                let entry = labels(pod).map(|labels| (namespaced_name(pod), labels));
                self.listed.extend(entry);
            }
            Event::InitDone => {
                let mut listed = std::mem::take(&mut self.listed);
                let ids: BTreeSet<_> = self.current.keys().chain(listed.keys()).cloned().collect();
                let changes = ids.into_iter().flat_map(|id| {
                    let labels = listed.remove(&id);
                    self.put(id, labels)
                });
                return changes.collect();
            }
            Event::Apply(pod) => return self.put(namespaced_name(pod), labels(pod)),
            Event::Delete(pod) => return self.put(namespaced_name(pod), None),
        }
        Vec::new()
    }

    /// Returns the labels of each pod in a namespace.
    pub(super) fn in_namespace<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a CompactMap> {
        let pods = self.current.range((namespace.to_owned(), String::new())..);
        pods.take_while(move |((other, _), _)| other == namespace)
            .map(|(_, labels)| labels)
    }

    fn put(&mut self, id: NamespacedName, labels: Option<CompactMap>) -> Vec<(String, StringMap)> {
        if self.current.get(&id) == labels.as_ref() {
            return Vec::new();
        }
        let before = match labels.clone() {
            Some(labels) => self.current.insert(id.clone(), labels),
            None => self.current.remove(&id),
        };
        let versions = before.into_iter().chain(labels);
        versions
            .map(|labels| (id.0.clone(), (&labels).into()))
            .collect()
    }
}
