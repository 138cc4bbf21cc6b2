//! The watches of the API server. Each custom kind is watched while its CRD is served.

use std::future::ready;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceDefinitionStatus,
};
use kube::core::{DynamicObject, ObjectMeta};
use kube::runtime::watcher::Event;
use kube::{Api, Client, Resource};
use serde::Deserialize;

use super::backend_service::SERVICE_LABEL;
use super::key::{WatchedKey, WatchedKind};
use super::object::{ApiObject, CachedObject, SyncTarget};
use super::selection::ObjectLinks;
use crate::cluster::{
    Guarded, GuardedEvent, WatchReadiness, WatchScope, namespaced_name, watch, watch_config,
    watch_named,
};

/// Type of the Secrets that hold certificates.
pub(super) const TLS_SECRET_TYPE: &str = "kubernetes.io/tls";
/// Type of the Secrets that edge policies can read.
pub(super) const OPAQUE_SECRET_TYPE: &str = "Opaque";

/// A change in the cluster.
#[derive(Debug)]
pub(super) enum ClusterEvent {
    /// The objects of a kind are being listed. Those that the list lacks no longer exist.
    ListStarted(WatchedKind),
    ListEnded(WatchedKind),
    Applied(WatchedKey, CachedObject, ObjectLinks),
    /// The object exists but cannot be decoded, so its last version stays in use.
    Undecodable(WatchedKey),
    Deleted(WatchedKey),
}

type ClusterEvents = BoxStream<'static, ClusterEvent>;

/// A CRD without its schemas.
#[derive(Clone, Debug, Default, Deserialize, Resource)]
#[resource(inherit = CustomResourceDefinition)]
#[serde(default)]
struct SlimCrd {
    metadata: ObjectMeta,
    spec: SlimCrdSpec,
    status: CustomResourceDefinitionStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct SlimCrdSpec {
    versions: Vec<SlimCrdVersion>,
}

#[derive(Clone, Debug, Deserialize)]
struct SlimCrdVersion {
    name: String,
    served: bool,
}

impl SlimCrd {
    /// Returns the version to watch, or `None` if the API server serves none that Torii reads.
    fn served_version(&self, kind: WatchedKind) -> Option<&'static str> {
        let mut conditions = self.status.conditions.iter().flatten();
        let is_established = conditions
            .any(|condition| condition.type_ == "Established" && condition.status == "True");
        // ReferenceGrant has been `v1` only since Gateway API 1.5.
        let older = (!kind.has_status()).then_some("v1beta1");
        [kind.version()].into_iter().chain(older).find(|name| {
            let mut versions = self.spec.versions.iter();
            is_established && versions.any(|version| version.served && version.name == *name)
        })
    }
}

/// Watches one of [`WatchedKind::custom`]. While its CRD is missing, it has an empty list.
pub(super) fn api_objects(
    kind: WatchedKind,
    target: SyncTarget,
    client: &Client,
    scope: &WatchScope,
    readiness: &WatchReadiness,
) -> ClusterEvents {
    let client = client.clone();
    let scope = scope.clone();
    let readiness = readiness.clone();
    let crd = kind.crd_name();
    let mut current = None;
    let watches = watch_named::<SlimCrd>(Api::all(client.clone()), &crd)
        .map(move |crd| crd?.served_version(kind))
        .filter(move |version| ready(current.replace(*version) != Some(*version)))
        .map(move |version| {
            let Some(version) = version else {
                tracing::info!(crd, "kind is disabled until its CRD is installed");
                let empty = [ClusterEvent::ListStarted, ClusterEvent::ListEnded];
                return stream::iter(empty.map(|event| event(kind))).boxed();
            };
            tracing::info!(crd, version, "watching kind");
            let api = Api::all_with(client.clone(), &kind.api_resource(version));
            let convert = move |object: DynamicObject| {
                let (object, links) = ApiObject::new(kind, object, target);
                (CachedObject::Api(Box::new(object)), links)
            };
            let events = scope.watch_custom(api, watch_config(), &readiness);
            events
                .map(move |event| to_event(kind, event, convert))
                .boxed()
        });
    latest(watches.boxed())
}

/// Watches the core kinds that Gateway API objects refer to. Returns each kind with its events.
///
/// Only the metadata of Secrets and ConfigMaps is watched, so that the data of those that no
/// Gateway uses never reaches this process.
pub(super) fn core_objects(
    target: SyncTarget,
    client: &Client,
    scope: &WatchScope,
    readiness: &WatchReadiness,
) -> Vec<(WatchedKind, ClusterEvents)> {
    let all = watch_config;
    let certificates = all().fields(&format!("type={TLS_SECRET_TYPE}"));
    let mut watches = vec![
        core_kind(
            WatchedKind::Namespace,
            watch(Api::all(client.clone()), all(), readiness),
            CachedObject::from_namespace,
        ),
        core_kind(
            WatchedKind::Secret,
            scope.watch_builtin(client, certificates, readiness),
            CachedObject::unread::<Secret>,
        ),
        core_kind(
            WatchedKind::ConfigMap,
            scope.watch_builtin(client, all(), readiness),
            CachedObject::unread::<ConfigMap>,
        ),
    ];
    if target == SyncTarget::Zone {
        let of_services = all().labels(SERVICE_LABEL);
        watches.extend([
            core_kind(
                WatchedKind::Service,
                scope.watch_builtin(client, all(), readiness),
                CachedObject::from_service,
            ),
            core_kind(
                WatchedKind::EndpointSlice,
                scope.watch_builtin(client, of_services, readiness),
                CachedObject::from_slice,
            ),
        ]);
    }
    watches
}

/// Watches the metadata of the Secrets that edge policies can refer to.
pub(super) fn opaque_secrets(
    client: &Client,
    scope: &WatchScope,
    readiness: &WatchReadiness,
) -> (WatchedKind, ClusterEvents) {
    let config = watch_config().fields(&format!("type={OPAQUE_SECRET_TYPE}"));
    core_kind(
        WatchedKind::OpaqueSecret,
        scope.watch_builtin(client, config, readiness),
        CachedObject::unread::<Secret>,
    )
}

fn core_kind<K>(
    kind: WatchedKind,
    events: BoxStream<'static, GuardedEvent<K>>,
    convert: fn(K) -> CachedObject,
) -> (WatchedKind, ClusterEvents)
where
    K: Resource + 'static,
{
    let convert = move |object| (convert(object), ObjectLinks::default());
    let events = events.map(move |event| to_event(kind, event, convert));
    (kind, events.boxed())
}

fn to_event<K: Resource>(
    kind: WatchedKind,
    event: GuardedEvent<K>,
    convert: impl Fn(K) -> (CachedObject, ObjectLinks),
) -> ClusterEvent {
    let key_of = |object: &Guarded<K>| {
        let (namespace, name) = namespaced_name(object);
        kind.key(&namespace, &name)
    };
    match event {
        Event::Init => ClusterEvent::ListStarted(kind),
        Event::InitDone => ClusterEvent::ListEnded(kind),
        Event::Delete(object) => ClusterEvent::Deleted(key_of(&object)),
        Event::InitApply(object) | Event::Apply(object) => {
            let key = key_of(&object);
            match object.0.map(convert) {
                Ok((object, links)) => ClusterEvent::Applied(key, object, links),
                Err(_) => ClusterEvent::Undecodable(key),
            }
        }
    }
}

/// Yields the events of the most recent watch, and drops each watch when the next one arrives.
fn latest(watches: BoxStream<'static, ClusterEvents>) -> ClusterEvents {
    let state = (watches, stream::empty().boxed().fuse());
    let events = stream::unfold(state, |(mut watches, mut events)| async move {
        loop {
            tokio::select! {
                watch = watches.next() => events = watch?.fuse(),
                Some(event) = events.next() => return Some((event, (watches, events))),
            }
        }
    });
    events.boxed()
}
