//! Limits the watches to chosen namespaces (decision 028).
//!
//! Custom resources hold no secrets, so each kind keeps its one watch of the cluster and drops the
//! objects of other namespaces. Secrets and workloads get a watch for each namespace, which needs only
//! a Role there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::future::ready;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use k8s_openapi::NamespaceResourceScope;
use kube::core::ObjectMeta;
use kube::core::error_boundary::InvalidObject;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::watch::{Access, WatchReadiness, list_all, watch, watch_with_access};
use super::{ApiError, Guarded, GuardedEvent, NamespacedName, namespaced_name};

/// The namespaces whose objects `torii-kube` reads. All by default. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchScope {
    /// Empty for all namespaces.
    limited: Arc<BTreeMap<String, Access>>,
}

impl WatchScope {
    /// Creates a scope of the `chosen` namespaces and the control plane's, or of all namespaces if
    /// none is chosen.
    pub(crate) fn new(chosen: &[String], control_plane: &str) -> Self {
        let chosen = chosen.iter().filter(|name| !name.is_empty());
        let mut limited: BTreeMap<_, _> = chosen
            .map(|name| (name.clone(), Access::Revocable))
            .collect();
        if !limited.is_empty() {
            limited.insert(control_plane.to_owned(), Access::Required);
        }
        Self {
            limited: Arc::new(limited),
        }
    }

    /// Returns whether the objects of a namespace are read. The empty one is that of cluster-scoped
    /// objects.
    pub(crate) fn contains(&self, namespace: &str) -> bool {
        self.limited.is_empty() || namespace.is_empty() || self.limited.contains_key(namespace)
    }

    /// Returns the namespace in which permissions are checked, or `None` for all.
    pub(crate) fn required_namespace(&self) -> Option<&str> {
        let mut namespaces = self.limited.iter();
        namespaces.find_map(|(name, access)| (*access == Access::Required).then_some(&**name))
    }

    /// Returns the cause and the fix if `namespace` is not watched.
    pub(crate) fn refusal(&self, namespace: &str) -> Option<String> {
        (!self.contains(namespace)).then(|| {
            format!("Torii does not watch namespace {namespace}. Add it to the Helm value watchNamespaces")
        })
    }

    /// Returns the [refusal](Self::refusal) of the first reference in `spec` that has one.
    pub(crate) fn refusal_in(&self, spec: &Value) -> Option<String> {
        match spec {
            Value::Array(items) => items.iter().find_map(|item| self.refusal_in(item)),
            Value::Object(fields) => {
                if fields.contains_key("name")
                    && let Some(namespace) = fields.get("namespace").and_then(Value::as_str)
                    && let Some(refusal) = self.refusal(namespace)
                {
                    return Some(refusal);
                }
                fields.values().find_map(|value| self.refusal_in(value))
            }
            _ => None,
        }
    }

    /// Like [`watch`], for a custom resource whose `api` covers all namespaces.
    pub(crate) fn watch_custom<K>(
        &self,
        api: Api<Guarded<K>>,
        config: Config,
        readiness: &WatchReadiness,
    ) -> BoxStream<'static, GuardedEvent<K>>
    where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let scope = self.clone();
        let resource = api.resource_url().to_owned();
        let mut logged = BTreeSet::new();
        let is_included = move |event: &GuardedEvent<K>| {
            let (Event::InitApply(object) | Event::Apply(object) | Event::Delete(object)) = event
            else {
                return ready(true);
            };
            let namespace = object.meta().namespace.as_deref().unwrap_or_default();
            let is_included = scope.contains(namespace);
            if !is_included && logged.insert(namespace.to_owned()) {
                tracing::info!(
                    resource,
                    namespace,
                    "ignoring the objects of a namespace that is not watched"
                );
            }
            ready(is_included)
        };
        watch(api, config, readiness).filter(is_included).boxed()
    }

    /// Like [`watch`], for a built-in kind. Sends no request for other namespaces.
    pub(crate) fn watch_builtin<K>(
        &self,
        client: &Client,
        config: Config,
        readiness: &WatchReadiness,
    ) -> BoxStream<'static, GuardedEvent<K>>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
        K: Clone + Debug + DeserializeOwned + Send + 'static,
    {
        if self.limited.is_empty() {
            return watch(Api::all(client.clone()), config, readiness);
        }
        let watches = self
            .limited
            .iter()
            .enumerate()
            .map(|(index, (name, access))| {
                let api = Api::<Guarded<K>>::namespaced(client.clone(), name);
                watch_with_access(api, config.clone(), readiness, *access)
                    .map(move |event| (index, event))
            });
        let mut merger = WatchMerger::new(self.limited.len());
        stream::select_all(watches)
            .flat_map(move |(index, event)| stream::iter(merger.apply(index, event)))
            .boxed()
    }

    /// Lists the objects of a built-in kind.
    pub(crate) async fn list<K>(&self, client: &Client) -> Result<Vec<K>, ApiError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
        K: Clone + Debug + DeserializeOwned + Send + 'static,
    {
        if self.limited.is_empty() {
            return list_all(Api::all(client.clone())).await;
        }
        let mut objects = Vec::new();
        for (name, access) in self.limited.iter() {
            match list_all(Api::<K>::namespaced(client.clone(), name)).await {
                Err(error) if access.is_revoked(&error) => {}
                listed => objects.extend(listed?),
            }
        }
        Ok(objects)
    }
}

/// Combines the watches of several namespaces into the events of one watch.
///
/// The result has a single list, which ends when each namespace has been listed. A later list of one
/// namespace becomes changes, because it would otherwise delete the objects of all others.
struct WatchMerger<K> {
    namespaces: Vec<NamespaceObjects>,
    /// The objects so far, until the first list is complete.
    initial: Option<BTreeMap<NamespacedName, Guarded<K>>>,
}

#[derive(Clone, Default)]
struct NamespaceObjects {
    has_listed: bool,
    known: BTreeSet<NamespacedName>,
    /// The known objects that the current list has not returned yet.
    unlisted: BTreeSet<NamespacedName>,
}

impl<K: Resource> WatchMerger<K> {
    fn new(namespaces: usize) -> Self {
        Self {
            namespaces: vec![NamespaceObjects::default(); namespaces],
            initial: Some(BTreeMap::new()),
        }
    }

    /// Returns the events that follow from one of the namespace with this index.
    fn apply(&mut self, index: usize, event: GuardedEvent<K>) -> Vec<GuardedEvent<K>> {
        let changes = self.namespaces[index].apply(event);
        let Some(initial) = &mut self.initial else {
            return changes;
        };
        for change in changes {
            match change {
                Event::Apply(object) => drop(initial.insert(namespaced_name(&object), object)),
                Event::Delete(object) => drop(initial.remove(&namespaced_name(&object))),
                Event::Init | Event::InitApply(_) | Event::InitDone => {}
            }
        }
        if !self.namespaces.iter().all(|namespace| namespace.has_listed) {
            return Vec::new();
        }
        let objects = self
            .initial
            .take()
            .into_iter()
            .flat_map(BTreeMap::into_values);
        let list = [Event::Init]
            .into_iter()
            .chain(objects.map(Event::InitApply));
        list.chain([Event::InitDone]).collect()
    }
}

impl NamespaceObjects {
    /// Converts an event into changes of single objects.
    fn apply<K: Resource>(&mut self, event: GuardedEvent<K>) -> Vec<GuardedEvent<K>> {
        match event {
            Event::Init => {
                self.unlisted.clone_from(&self.known);
                Vec::new()
            }
            Event::InitApply(object) | Event::Apply(object) => {
                let id = namespaced_name(&object);
                self.unlisted.remove(&id);
                self.known.insert(id);
                vec![Event::Apply(object)]
            }
            Event::Delete(object) => {
                self.known.remove(&namespaced_name(&object));
                vec![Event::Delete(object)]
            }
            Event::InitDone => {
                self.has_listed = true;
                let deleted = std::mem::take(&mut self.unlisted);
                self.known.retain(|id| !deleted.contains(id));
                deleted.into_iter().map(deletion).collect()
            }
        }
    }
}

/// Returns the deletion of an object of which only the name is known.
fn deletion<K>((namespace, name): NamespacedName) -> GuardedEvent<K> {
    Event::Delete(Guarded(Err(InvalidObject {
        error: "the object was deleted while it was not watched".to_owned(),
        metadata: ObjectMeta {
            name: Some(name),
            namespace: Some(namespace),
            ..ObjectMeta::default()
        },
    })))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use axum::Router;
    use http::StatusCode;
    use k8s_openapi::api::core::v1::Pod;
    use kube::ResourceExt as _;
    use serde_json::json;

    use super::*;
    use crate::cluster::{stub_client, watch_config};

    fn pod(namespace: &str, name: &str) -> Value {
        json!({ "metadata": { "namespace": namespace, "name": name } })
    }

    fn describe(event: &GuardedEvent<Pod>) -> String {
        match event {
            Event::Init => "[".to_owned(),
            Event::InitDone => "]".to_owned(),
            Event::InitApply(pod) => pod.name_any(),
            Event::Apply(pod) => format!("+{}", pod.name_any()),
            Event::Delete(pod) => format!("-{}", pod.name_any()),
        }
    }

    #[test]
    fn second_list_of_one_namespace_changes_only_its_objects() {
        let mut merger = WatchMerger::<Pod>::new(2);
        let mut list = |index: usize, names: &[&str]| -> Vec<String> {
            let pods = names
                .iter()
                .map(|name| pod(&index.to_string(), name).to_string())
                .map(|text| Event::InitApply(serde_json::from_str(&text).unwrap()));
            let events = [Event::Init]
                .into_iter()
                .chain(pods)
                .chain([Event::InitDone]);
            let merged = events.flat_map(|event| merger.apply(index, event));
            merged.map(|event| describe(&event)).collect()
        };
        assert!(list(0, &["a", "gone"]).is_empty());
        assert!(list(0, &["a", "b"]).is_empty());
        assert_eq!(list(1, &["c"]), ["[", "a", "b", "c", "]"]);
        assert_eq!(list(0, &["b", "d"]), ["+b", "+d", "-a"]);
    }

    #[tokio::test(start_paused = true)]
    async fn namespace_without_role_does_not_delay_others() {
        let respond = async |uri: http::Uri| {
            if uri.query().unwrap().contains("watch=true") {
                tokio::time::sleep(Duration::from_secs(20)).await;
                return (StatusCode::OK, String::new());
            }
            let items = match uri.path() {
                "/api/v1/namespaces/shop/pods" => vec![pod("shop", "web")],
                "/api/v1/namespaces/system/pods" => Vec::new(),
                _ => return (StatusCode::FORBIDDEN, String::new()),
            };
            let list = json!({ "metadata": { "resourceVersion": "1" }, "items": items });
            (StatusCode::OK, list.to_string())
        };
        let client = stub_client(Router::new().fallback(respond));
        let scope = WatchScope::new(&["shop", "deleted"].map(str::to_owned), "system");
        let readiness = WatchReadiness::default();
        let mut events = scope.watch_builtin::<Pod>(&client, watch_config(), &readiness);
        let first = events.by_ref().take(3).map(|event| describe(&event));
        assert_eq!(first.collect::<Vec<_>>().await, ["[", "web", "]"]);
        assert!(readiness.process.is_ready());
        assert_eq!(scope.list::<Pod>(&client).await.unwrap().len(), 1);

        let without_own_role = WatchScope::new(&["shop".to_owned()], "other");
        assert!(without_own_role.list::<Pod>(&client).await.is_err());
    }
}
