//! Keeps a route from being served without a policy that it has in the cluster.
//!
//! The [writer](crate::writer) stores policies before their targets, and deletes them afterwards. That
//! is not enough, because each kind has its own watch, which can be late or failing. So before a
//! target is written or a policy is deleted, the objects on the other side are listed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::core::{ApiResource, DynamicObject, DynamicResourceScope, PartialObjectMeta};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;
use tokio::time::Instant;
use torii_resource::gateway_api::label::{CREATED, GENERATION};
use torii_resource::{ResourceKey, edge};
use torii_runtime::Backoff;

use super::cache::ClusterCache;
use super::key::{WatchedKey, WatchedKind};
use super::references::{is_kuma_target, kuma_targets};
use crate::cluster::{ApiError, Guarded, list_all, namespaced_name};
use crate::resource_sync::ResourceSyncContext;
use crate::writer::{ControlPlaneWriter, DesiredState};

/// Number of checks after which a delay is logged. A watch is usually late by milliseconds.
const QUIET_CHECKS: u32 = 6;
/// How long a deleted restriction stays. Tools delete a policy and its route one after the other, in any order.
const DELETION_DELAY: Duration = Duration::from_secs(5);

/// Returns whether a resource may be a restriction of another. Policies target their own namespace.
pub(super) fn may_protect(policy: &ResourceKey, target: &ResourceKey) -> bool {
    edge::is_restriction(policy.kind.as_str())
        && policy.name.rsplit('.').next() == target.name.rsplit('.').next()
        && WatchedKey::from_resource(target).is_some_and(|target| target.kind.is_target())
}

/// Holds back the writes of targets and the deletions of policies, until the cache is known to be
/// current for their namespace.
pub(super) struct ChangeGate {
    /// Each with the time from which it may pass.
    held: BTreeMap<WatchedKey, Instant>,
    check_at: Instant,
    backoff: Backoff,
}

impl ChangeGate {
    pub(super) fn new() -> Self {
        Self {
            held: BTreeMap::new(),
            check_at: Instant::now(),
            backoff: Backoff::new(Duration::from_millis(10), Duration::from_secs(2)),
        }
    }

    /// Returns when to call [`Self::release`], or `None` if nothing is held.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.held
            .values()
            .min()
            .map(|first| self.check_at.max(*first))
    }

    /// Holds those of the `changed` objects that could leave a route open.
    pub(super) fn hold(
        &mut self,
        changed: &BTreeSet<WatchedKey>,
        cache: &ClusterCache,
        writer: &ControlPlaneWriter,
    ) {
        for key in changed {
            let must_wait = if cache.is_forwarded(key) {
                key.kind.is_target()
            } else {
                key.kind.is_restriction() && key.resource().is_some_and(|key| writer.owns(&key))
            };
            if must_wait {
                let delay = if key.kind.is_restriction() {
                    DELETION_DELAY
                } else {
                    Duration::ZERO
                };
                self.held.insert(key.clone(), Instant::now() + delay);
                self.check_at = Instant::now();
            } else {
                self.held.remove(key);
            }
        }
    }

    /// Returns `state`, or [`DesiredState::Unknown`] if the resource must stay as it is for now.
    pub(super) fn restrict(
        &self,
        resource: &ResourceKey,
        state: DesiredState,
        cache: &ClusterCache,
    ) -> DesiredState {
        let must_wait = |key: WatchedKey| {
            // The stored version of a held object may still use what its new version does not.
            let may_be_used = key.kind > WatchedKind::UdpRoute && cache.exists(&key);
            self.held.contains_key(&key) || state == DesiredState::Absent && may_be_used
        };
        if !self.held.is_empty() && WatchedKey::from_resource(resource).is_some_and(must_wait) {
            DesiredState::Unknown
        } else {
            state
        }
    }

    /// Compares the cache with the API server if that is due, and returns the objects that may pass.
    pub(super) async fn release(
        &mut self,
        client: &Client,
        cache: &ClusterCache,
    ) -> Vec<WatchedKey> {
        let now = Instant::now();
        if self.deadline().is_none_or(|at| at > now) {
            return Vec::new();
        }
        let released = match Box::pin(self.late_namespaces(client, cache)).await {
            Ok(late) => {
                if !late.is_empty() && self.backoff.failures() >= QUIET_CHECKS {
                    tracing::warn!(
                        namespaces = ?late,
                        "changes to routes and policies wait for a watch that is behind the API server"
                    );
                }
                let is_current = |key: &WatchedKey, at: &mut Instant| {
                    *at <= now && !late.contains(&key.namespace)
                };
                self.held
                    .extract_if(.., is_current)
                    .map(|(key, _)| key)
                    .collect()
            }
            Err(error) => {
                tracing::warn!(%error, "changes to routes and policies wait, because listing them failed; retrying");
                Vec::new()
            }
        };
        if self.held.values().all(|at| *at > now) {
            self.backoff.reset();
        } else {
            self.check_at = Instant::now() + self.backoff.next_delay();
        }
        released
    }

    /// Returns the namespaces whose held objects depend on a kind that the cache has out of date.
    async fn late_namespaces(
        &self,
        client: &Client,
        cache: &ClusterCache,
    ) -> Result<BTreeSet<Arc<str>>, ApiError> {
        let of_kinds = |is_held: fn(WatchedKind) -> bool| -> BTreeSet<Arc<str>> {
            let held = self.held.keys().filter(|key| is_held(key.kind));
            held.flat_map(|key| namespaces(key, cache)).collect()
        };
        let with_targets = of_kinds(WatchedKind::is_target);
        let with_policies = of_kinds(WatchedKind::is_restriction);
        let mut checks = Vec::new();
        for kind in WatchedKind::custom() {
            if kind.is_restriction() && !with_targets.is_empty() {
                checks.push(outdated(kind, &with_targets, client, cache));
            } else if kind.is_target() && !with_policies.is_empty() {
                checks.push(outdated(kind, &with_policies, client, cache));
            }
        }
        let late: BTreeSet<_> = try_join_all(checks).await?.into_iter().flatten().collect();
        let is_late = |key: &&WatchedKey| {
            namespaces(key, cache)
                .iter()
                .any(|namespace| late.contains(namespace))
        };
        let waiting = self.held.keys().filter(is_late);
        Ok(waiting.map(|key| Arc::clone(&key.namespace)).collect())
    }
}

/// Returns the namespace of an object, and those of the ListenerSets and Gateways that it attaches to,
/// whose policies also apply to it.
fn namespaces(key: &WatchedKey, cache: &ClusterCache) -> Vec<Arc<str>> {
    let parents = cache
        .selection()
        .parents(key)
        .iter()
        .filter(|parent| parent.kind.is_target() && cache.is_forwarded(parent));
    let inherited = parents.flat_map(|parent| namespaces(parent, cache));
    inherited.chain([Arc::clone(&key.namespace)]).collect()
}

/// Returns those of `namespaces` in which the cache and the API server differ in a kind.
async fn outdated(
    kind: WatchedKind,
    namespaces: &BTreeSet<Arc<str>>,
    client: &Client,
    cache: &ClusterCache,
) -> Result<Vec<Arc<str>>, ApiError> {
    let only = match namespaces.first() {
        Some(namespace) if namespaces.len() == 1 => Some(&**namespace),
        _ => None,
    };
    let objects: Vec<PartialObjectMeta> = list(client, kind, only).await?;
    let mut listed: BTreeMap<&str, BTreeSet<_>> = BTreeMap::new();
    for meta in objects.iter().map(|object| &object.metadata) {
        let [namespace, name, uid] = [&meta.namespace, &meta.name, &meta.uid]
            .map(|text| text.as_deref().unwrap_or_default());
        let version = (name, uid, meta.generation.unwrap_or_default());
        listed.entry(namespace).or_default().insert(version);
    }
    let differs = |namespace: &&Arc<str>| {
        let cached = cache
            .api_objects(kind, namespace)
            .map(|(name, object)| (name, &*object.uid, object.generation));
        !cached.eq(listed.get(&***namespace).into_iter().flatten().copied())
    };
    Ok(namespaces.iter().filter(differs).cloned().collect())
}

/// Lists the current objects of one namespace or of all. A kind without a CRD has none.
async fn list<K>(
    client: &Client,
    kind: WatchedKind,
    namespace: Option<&str>,
) -> Result<Vec<K>, ApiError>
where
    K: Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
    K: Clone + Debug + DeserializeOwned + Send + 'static,
{
    let resource = kind.api_resource(kind.version());
    let api = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };
    let error = match Box::pin(list_all(api)).await {
        Ok(objects) => return Ok(objects),
        Err(error) => error,
    };
    // The role of an older chart lacks the kinds for which it has no CRDs.
    let crds = Api::<PartialObjectMeta<CustomResourceDefinition>>::all(client.clone());
    let is_missing = error.is_not_found()
        || error.is_forbidden() && Box::pin(crds.get_opt(&kind.crd_name())).await?.is_none();
    is_missing.then(Vec::new).ok_or(error)
}

/// Holds back the writes of Kuma's gateways and routes until the control plane has their policies,
/// which another controller writes. Use a new one for each round of writes.
pub(crate) struct KumaPolicyCheck<'a> {
    context: &'a ResourceSyncContext,
    /// The targets of the policies that the control plane lacks, each with its policy.
    unprotected: OnceCell<Result<Vec<(ResourceKey, WatchedKey)>, String>>,
}

impl<'a> KumaPolicyCheck<'a> {
    pub(crate) fn new(context: &'a ResourceSyncContext) -> Self {
        Self {
            context,
            unprotected: OnceCell::new(),
        }
    }

    /// Checks that a resource of any kind may be written.
    ///
    /// # Errors
    /// Returns the policy that it waits for, or why the policies cannot be listed.
    pub(crate) async fn check(&self, resource: ResourceKey) -> Result<(), String> {
        if !is_kuma_target(resource.kind.as_str()) {
            return Ok(());
        }
        let find = || Box::pin(self.find_unprotected());
        let unprotected = self.unprotected.get_or_init(find).await;
        let mut unprotected = unprotected.as_ref().map_err(String::clone)?.iter();
        // Any route of the mesh may belong to a MeshGateway.
        let found = unprotected.find(|(target, _)| {
            *target == resource
                || target.kind.as_str() == "MeshGateway" && target.mesh == resource.mesh
        });
        found.map_or(Ok(()), |(_, policy)| {
            Err(format!("it waits until the control plane has {policy}"))
        })
    }

    async fn find_unprotected(&self) -> Result<Vec<(ResourceKey, WatchedKey)>, String> {
        let kinds = WatchedKind::custom().filter(|kind| kind.is_restriction());
        let searches: Vec<_> = kinds.map(|kind| self.unprotected_by(kind)).collect();
        Ok(try_join_all(searches).await?.concat())
    }

    async fn unprotected_by(
        &self,
        kind: WatchedKind,
    ) -> Result<Vec<(ResourceKey, WatchedKey)>, String> {
        let context = self.context;
        let listed = list::<Guarded<DynamicObject>>(&context.client, kind, None)
            .await
            .map_err(|error| format!("failed to list its policies: {error}"))?;
        let mut policies: Vec<_> = listed
            .into_iter()
            .filter_map(|policy| policy.0.ok())
            .collect();
        policies.retain(|policy| kuma_targets(&policy.data["spec"]).next().is_some());
        if policies.is_empty() {
            return Ok(Vec::new());
        }
        let stored = context.control_plane.list(kind.descriptor()).await;
        let (stored, _) = stored.map_err(|error| error.to_string())?;
        let stored: BTreeMap<_, _> = stored
            .iter()
            .filter_map(|resource| Some((resource["name"].as_str()?, &resource["labels"])))
            .collect();
        let mut unprotected = Vec::new();
        for policy in &policies {
            let (namespace, name) = namespaced_name(policy);
            let meta = &policy.metadata;
            let key = kind.key(&namespace, &name);
            let number = |label: &str| {
                stored.get(&*key.resource_name())?[label]
                    .as_str()?
                    .parse::<i64>()
                    .ok()
            };
            let created = meta
                .creation_timestamp
                .as_ref()
                .map(|time| time.0.as_second());
            let is_stored = number(CREATED) == created && number(GENERATION) >= meta.generation;
            if is_stored || !context.scope.contains(&namespace) {
                continue;
            }
            for target in kuma_targets(&policy.data["spec"]) {
                let text = |field: &str| target[field].as_str().unwrap_or_default();
                let name = match text("kind") {
                    _ if namespace == context.origin.namespace => text("name").to_owned(),
                    "MeshHTTPRoute" => format!("{}.{namespace}", text("name")),
                    // A tenant cannot target the other kinds, and must not delay them.
                    _ => continue,
                };
                let mesh = target["mesh"].as_str().unwrap_or("default");
                unprotected.push((ResourceKey::new(text("kind"), mesh, &name), key.clone()));
            }
        }
        Ok(unprotected)
    }
}
