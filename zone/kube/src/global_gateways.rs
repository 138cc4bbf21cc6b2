//! Keeps a read-only copy of each Gateway that the zone receives from the global control plane, and
//! tells the zone the addresses of the copies.
//!
//! A copy is deployed like any other Gateway. It owns the Deployment and the Service, gives
//! external-dns and cert-manager the local address, and lets local routes attach.

mod plan;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use kube::api::{DeleteParams, ListParams, Preconditions};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt as _};
use tokio::time::sleep;
use torii_api_types::gateway_api::GatewayDeployment;
use torii_resource::JsonKind as _;
use torii_resource::gateway_api::{GROUP, Gateway};

use crate::cluster::{
    ApiError, GuardedEvent, NamespaceCache, NamespacedName, WatchReadiness, WatchScope,
    namespaced_name, post_params, watch, watch_config,
};
use crate::control_plane::ControlPlaneClient;

/// Name of this controller in logs.
pub(crate) const CONTROLLER: &str = "global-gateways";
/// Users set `kuma.io/origin` too, so it alone does not permit the deletion of a Gateway.
const COPY_SELECTOR: &str = "kuma.io/origin=global,app.kubernetes.io/managed-by=torii-kube";
/// Delay before a failed write is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(5);

type Objects = BTreeMap<NamespacedName, DynamicObject>;

/// Clients of the controller.
#[derive(Clone)]
pub(crate) struct GatewayCopier {
    pub(crate) client: Client,
    pub(crate) zone: ControlPlaneClient,
    pub(crate) namespaces: NamespaceCache,
    pub(crate) scope: WatchScope,
}

/// The copies in the cluster.
struct Copies {
    /// `None` until there is a global Gateway or a copy. Most clusters never have one, and some lack
    /// the CRD.
    events: Option<BoxStream<'static, GuardedEvent<DynamicObject>>>,
    objects: Objects,
    /// The objects of a list that is in progress.
    listing: Objects,
    has_synced: bool,
}

impl Copies {
    /// Waits for a change. Cancel safe.
    async fn changed(&mut self) {
        loop {
            let Some(events) = &mut self.events else {
                return std::future::pending().await;
            };
            let entry = |object| (namespaced_name(&object), object);
            match events.next().await {
                None => self.events = None,
                Some(Event::Init) => self.listing.clear(),
                Some(Event::InitApply(object)) => self.listing.extend(object.0.map(entry)),
                Some(Event::InitDone) => {
                    (self.objects, self.has_synced) = (std::mem::take(&mut self.listing), true);
                    return;
                }
                Some(Event::Apply(object)) => return self.objects.extend(object.0.map(entry)),
                Some(Event::Delete(object)) => {
                    return drop(self.objects.remove(&namespaced_name(&object)));
                }
            }
        }
    }
}

impl GatewayCopier {
    /// Runs forever.
    pub(crate) async fn run(self) {
        let mut namespaces = self.namespaces.changes().chain(stream::pending());
        self.namespaces.synced().await;
        let all = Api::<DynamicObject>::all_with(self.client.clone(), &api_resource());
        let has_copies = match all.list(&ListParams::default().labels(COPY_SELECTOR)).await {
            Ok(list) => !list.items.is_empty(),
            Err(error) => !ApiError::from(error).is_not_found(),
        };
        let mut copies = Copies {
            events: None,
            objects: Objects::new(),
            listing: Objects::new(),
            has_synced: false,
        };
        loop {
            let Ok((resources, revision)) = self.zone.list(&Gateway::DESCRIPTOR).await else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let copies_of = resources
                .iter()
                .filter_map(|resource| plan::copy_of(resource, &api_resource()));
            let wanted: Objects = copies_of
                .map(|copy| (namespaced_name(&copy), copy))
                .collect();
            if copies.events.is_none() && (has_copies || !wanted.is_empty()) {
                let api = Api::all_with(self.client.clone(), &api_resource());
                // A missing copy must not make the webhooks unready.
                let config = watch_config().labels(COPY_SELECTOR);
                copies.events = Some(watch(api, config, &WatchReadiness::default()));
            }
            let mut zone_changed = Box::pin(self.zone.changes(&["Gateway"], revision));
            let mut reported = None;
            loop {
                let listed = copies.has_synced.then_some(&copies.objects);
                let (deployments, mut is_done) = self.reconcile(&wanted, listed).await;
                // The addresses that the zone has stay in place until the copies are known.
                let is_known = copies.has_synced || wanted.is_empty() || !has_copies;
                if is_known && reported.as_ref() != Some(&deployments) {
                    let result = self.zone.put_gateway_deployments(&deployments).await;
                    is_done &= result.is_ok();
                    reported = result.ok().map(|()| deployments);
                }
                let is_used = |name: String| wanted.keys().any(|(namespace, _)| *namespace == name);
                tokio::select! {
                    result = &mut zone_changed => {
                        if result.is_err() {
                            sleep(Duration::from_secs(1)).await;
                        }
                        break;
                    }
                    () = copies.changed() => {}
                    _ = namespaces.by_ref().any(|name| std::future::ready(is_used(name))) => {}
                    () = sleep(RETRY_DELAY), if !is_done => {}
                }
            }
        }
    }

    /// Writes the copies. Returns the state of each global Gateway, and whether every write worked.
    /// `copies` is `None` until they have been listed.
    async fn reconcile(
        &self,
        wanted: &Objects,
        copies: Option<&Objects>,
    ) -> (Vec<GatewayDeployment>, bool) {
        let mut deployments = Vec::new();
        let mut is_done = true;
        for (id, copy) in wanted {
            let existing = copies.and_then(|copies| copies.get(id));
            let problem = match self.refusal(&id.0) {
                Some(refusal) => refusal,
                None if copies.is_none() => plan::NOT_LISTED.to_owned(),
                None => self
                    .write(copy, existing)
                    .await
                    .err()
                    .map_or_else(String::new, |error| {
                        is_done = false;
                        plan::write_failure(id, &error, existing.is_some())
                    }),
            };
            deployments.push(GatewayDeployment {
                namespace: id.0.clone(),
                name: id.1.clone(),
                addresses: existing.map(plan::addresses).unwrap_or_default(),
                problem,
            });
        }
        let is_stale =
            |id: &NamespacedName| !wanted.contains_key(id) || self.refusal(&id.0).is_some();
        let stale = copies
            .into_iter()
            .flatten()
            .filter(|(id, _)| is_stale(id))
            .filter(|(_, copy)| copy.metadata.deletion_timestamp.is_none());
        for (id, copy) in stale.collect::<Vec<_>>() {
            if let Err(error) = self.delete(copy).await {
                tracing::warn!(
                    namespace = id.0,
                    name = id.1,
                    error,
                    "failed to delete the copy of a global Gateway; retrying"
                );
                is_done = false;
            }
        }
        (deployments, is_done)
    }

    /// Creates a copy, or reverts whatever was changed in it. Never overwrites a local Gateway.
    async fn write(
        &self,
        copy: &DynamicObject,
        existing: Option<&DynamicObject>,
    ) -> Result<(), ApiError> {
        let api = self.api(copy);
        match existing {
            None => drop(api.create(&post_params(), copy).await?),
            Some(existing) => {
                if let Some(updated) = plan::updated(existing, copy) {
                    api.replace(&copy.name_any(), &post_params(), &updated)
                        .await?;
                }
            }
        }
        Ok(())
    }

    async fn delete(&self, copy: &DynamicObject) -> Result<(), String> {
        // A zone that lost its disk has no Gateways until it syncs. Deleting a copy would release
        // its load balancer.
        let status = self
            .zone
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let resources = self.zone.list(&Gateway::DESCRIPTOR).await;
        let (resources, _) = resources.map_err(|error| error.to_string())?;
        let id = namespaced_name(copy);
        let mut wanted = resources
            .iter()
            .filter_map(|resource| plan::copy_of(resource, &api_resource()));
        let is_allowed = self.refusal(&id.0).is_none();
        if status.cluster_id.is_empty()
            || is_allowed && wanted.any(|copy| namespaced_name(&copy) == id)
        {
            return Err("the zone is still syncing from the global control plane".to_owned());
        }
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: copy.uid(),
            resource_version: None,
        });
        match self
            .api(copy)
            .delete(&id.1, &params)
            .await
            .map_err(ApiError::from)
        {
            Err(error) if !error.is_not_found() => Err(error.to_string()),
            _ => Ok(()),
        }
    }

    /// Returns why a namespace takes no global Gateways.
    fn refusal(&self, namespace: &str) -> Option<String> {
        let unwatched = self.scope.refusal(namespace);
        unwatched.or_else(|| plan::refusal(namespace, self.namespaces.get(namespace)))
    }

    fn api(&self, object: &DynamicObject) -> Api<DynamicObject> {
        let namespace = object.namespace().unwrap_or_default();
        Api::namespaced_with(self.client.clone(), &namespace, &api_resource())
    }
}

fn api_resource() -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(GROUP, "v1", "Gateway"), "gateways")
}
