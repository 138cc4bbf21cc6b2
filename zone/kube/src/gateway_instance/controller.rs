//! The loop that makes wishes true: follows what they are made from, and acts where something differs.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Secret, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_resource::Kind as _;
use torii_resource::kinds::MeshGateway;
use torii_runtime::{Backoff, clock};

use super::cache::{
    AppliedManifest, CacheEvent, DEPLOYMENT, Id, InstanceCache, ReconcileInput, ReconcileResult,
    SERVICE,
};
use super::desired::{DesiredInstance, GatewaySettings, InstanceError, wish};
use super::gateway::GatewayPorts;
use super::pod_failures;
use super::spec::{GatewayInstance, NamespaceMeta};
use super::token::{LIFE, MARK, secret};
use crate::api::{ApiError, ClusterApi, Collection, MANAGER, WatchTarget, WatcherEvent, follow};
use crate::control_plane::ControlPlaneClient;
use crate::events::{EventRecorder, InvolvedObject};

const PLURAL: &str = "meshgatewayinstances";
/// Instances that are worked on at a time.
const AT_ONCE: usize = 16;
/// Interval at which tokens are looked at: a new one is made when half of the old one's time is over.
const LOOK: Duration = Duration::from_secs(3600);
/// Interval at which one looks what is in the way of pods that do not come: nobody tells when that is something else.
const PODS: Duration = Duration::from_secs(30);
/// Longest pause after something went wrong.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Connections and settings of the loop that [`keep`] runs.
#[derive(Clone, Debug)]
pub(crate) struct InstanceContext {
    /// The cluster.
    pub(crate) api: ClusterApi,
    /// The zone whose gateways these are.
    pub(crate) zone: ControlPlaneClient,
    /// CA certificate of the zone (PEM).
    pub(crate) ca: String,
    /// Settings that are the same for all instances.
    pub(crate) settings: GatewaySettings,
    /// Recorder of what has happened to instances.
    pub(crate) events: EventRecorder,
}

/// Keeps what belongs to instances as it shall be. Does not end.
pub(crate) async fn keep(keeping: InstanceContext) {
    let (tell, mut told) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    let api = &keeping.api;
    let ours = format!("app.kubernetes.io/managed-by={MANAGER}");
    let made = |collection| WatchTarget {
        labels: ours.clone(),
        ..WatchTarget::all(collection)
    };
    sources.spawn(source(
        api,
        WatchTarget::all(Collection::ours(PLURAL, None)),
        &tell,
        CacheEvent::Instance,
    ));
    sources.spawn(source(
        api,
        made(Collection::of::<Service>(None)),
        &tell,
        CacheEvent::Service,
    ));
    sources.spawn(source(
        api,
        made(Collection::of::<Deployment>(None)),
        &tell,
        CacheEvent::Deployment,
    ));
    sources.spawn(source(
        api,
        WatchTarget::all(Collection::of::<Namespace>(None)),
        &tell,
        CacheEvent::Namespace,
    ));
    sources.spawn(gateways(keeping.zone.clone(), tell.clone()));
    sources.spawn(keeping.zone.clone().follow_keys(move |keys| {
        let tell = tell.clone();
        async move { tell.send(CacheEvent::Keys(keys)).await.is_ok() }
    }));
    let keeping = Arc::new(keeping);
    let mut known = InstanceCache::default();
    let mut done: BTreeMap<Id, ReconcileResult> = BTreeMap::new();
    let (mut due, mut busy) = (BTreeMap::<Id, Instant>::new(), BTreeSet::new());
    let mut work = JoinSet::new();
    let mut look = tokio::time::interval(LOOK);
    loop {
        let now = Instant::now();
        if known.is_complete() {
            let ready = due
                .iter()
                .filter(|(id, at)| **at <= now && !busy.contains(*id));
            let ready: Vec<Id> = ready
                .map(|(id, _)| id.clone())
                .take(AT_ONCE.saturating_sub(busy.len()))
                .collect();
            for id in ready {
                due.remove(&id);
                if let Some(job) = known.job(&id, done.get(&id)) {
                    let before = job.done.clone();
                    let tried = carry_out(Arc::clone(&keeping), job);
                    busy.insert(id.clone());
                    work.spawn(attempt(id, before, tried));
                }
            }
        }
        let next = due
            .iter()
            .filter(|(id, at)| **at > now && !busy.contains(*id))
            .map(|(_, at)| *at)
            .min();
        tokio::select! {
            news = told.recv() => {
                let Some(news) = news else { return };
                for id in known.take(news, &mut done) {
                    due.insert(id, Instant::now());
                }
            }
            // It ends only by a fault of ours: whoever watches over the loop begins again.
            _ = sources.join_next() => return,
            Some(ended) = work.join_next() => {
                let Ok((id, after)) = ended else { return };
                busy.remove(&id);
                let pause = match after.failures {
                    0 => after.waits.then_some(PODS),
                    failures => Some(pause(failures)),
                };
                if let Some(pause) = pause {
                    due.entry(id.clone()).or_insert_with(|| Instant::now() + pause);
                }
                done.insert(id, after);
            }
            () = sleep_until(next) => {}
            _ = look.tick() => {
                let all = known.instances.iter().flat_map(BTreeMap::keys);
                due.extend(all.map(|id| (id.clone(), Instant::now())));
            }
        }
    }
}

async fn sleep_until(next: Option<Instant>) {
    match next {
        Some(next) => tokio::time::sleep_until(next).await,
        None => std::future::pending().await,
    }
}

fn pause(failures: u32) -> Duration {
    let doubled = 1_u32
        .checked_shl(failures.saturating_sub(1))
        .unwrap_or(u32::MAX);
    Duration::from_secs(1)
        .saturating_mul(doubled)
        .min(LONGEST_PAUSE)
}

/// Follows the objects of a kind for the loop.
fn source<K>(
    api: &ClusterApi,
    followed: WatchTarget,
    tell: &mpsc::Sender<CacheEvent>,
    news: fn(WatcherEvent<K>) -> CacheEvent,
) -> impl Future<Output = ()> + Send + use<K>
where
    K: DeserializeOwned + Send + 'static,
{
    let tell = tell.clone();
    follow(api.clone(), followed, move |seen| {
        let tell = tell.clone();
        async move { tell.send(news(seen)).await.is_ok() }
    })
}

/// Follows the zone's MeshGateways: all of them again when one has changed, for there are few.
async fn gateways(zone: ControlPlaneClient, tell: mpsc::Sender<CacheEvent>) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
    loop {
        let listed = async {
            let (gateways, revision) = zone.list(&MeshGateway::DESCRIPTOR).await?;
            let gateways = gateways
                .into_iter()
                .filter_map(GatewayPorts::read)
                .collect();
            if tell.send(CacheEvent::Gateways(gateways)).await.is_err() {
                return Ok(false);
            }
            zone.changes(&[MeshGateway::DESCRIPTOR.name], revision)
                .await
                .map(|_| true)
        };
        match listed.await {
            Ok(true) => backoff.reset(),
            Ok(false) => return,
            Err(error) => {
                tracing::debug!(%error, "the zone does not tell its gateways: asking again");
                backoff.wait().await;
            }
        }
    }
}

/// Works on an instance. A panic is a fault of ours that concerns this one alone: a try that has failed.
async fn attempt(
    id: Id,
    before: ReconcileResult,
    tried: impl Future<Output = (Id, ReconcileResult)>,
) -> (Id, ReconcileResult) {
    if let Ok(ended) = AssertUnwindSafe(tried).catch_unwind().await {
        return ended;
    }
    let (namespace, name) = &id;
    tracing::error!(
        namespace,
        name,
        "a fault of torii-kube itself ends the work on a MeshGatewayInstance: trying again"
    );
    let failures = before.failures.saturating_add(1);
    (id, ReconcileResult { failures, ..before })
}

async fn carry_out(
    keeping: Arc<InstanceContext>,
    mut job: ReconcileInput,
) -> (Id, ReconcileResult) {
    let now = clock::now();
    let tried = establish(&keeping, &mut job, now).await;
    match tried {
        Ok(()) => (job.done.trouble, job.done.failures) = (None, 0),
        Err(trouble) => {
            job.done.failures = job.done.failures.saturating_add(1);
            if let Some(trouble) = trouble {
                let (namespace, name) = &job.id;
                if job.done.trouble.as_ref() != Some(&trouble) {
                    tracing::warn!(
                        namespace,
                        name,
                        ?trouble,
                        "a MeshGatewayInstance cannot be made so"
                    );
                }
                job.done.trouble = Some(trouble);
            }
        }
    }
    if let Some(deployment) = &job.live.deployment {
        if pod_failures::is_stuck(deployment, now) {
            job.live.hindrance = pod_failures::find(&keeping.api, &job.instance).await;
        }
        job.done.waits = pod_failures::waits(deployment);
    }
    let status = wished(&keeping, &job, now).status;
    if status != job.instance.status {
        let collection = Collection::ours(PLURAL, Some(&job.id.0));
        let uid = job.instance.metadata.uid.as_deref().unwrap_or_default();
        let about = InvolvedObject::ours(GatewayInstance::KIND, (&job.id.0, &job.id.1, uid));
        match keeping.api.report(&collection, &job.id.1, &status).await {
            // Now, and once: each is an object of the cluster.
            Ok(()) => (keeping.events).tell_turns(&about, &job.instance.status, &status),
            Err(error) if error.is_absent() => {}
            Err(error) => {
                tracing::debug!(%error, instance = job.id.1, "its status is not written: trying again");
                job.done.failures = job.done.failures.max(1);
            }
        }
    }
    (job.id, job.done)
}

fn wished(keeping: &InstanceContext, job: &ReconcileInput, now: Timestamp) -> DesiredInstance {
    let subject = (&job.instance, job.namespace.as_ref());
    wish(
        subject,
        &job.gateways,
        &keeping.settings,
        &job.live,
        job.done.trouble.as_ref(),
        now,
    )
}

/// Whether pods wait for a Secret that somebody has deleted.
async fn has_lost_secret(keeping: &InstanceContext, job: &ReconcileInput) -> bool {
    let status = job.live.deployment.as_ref().map(|live| &live.status);
    if status.is_none_or(|status| status.unavailable_replicas.unwrap_or_default() == 0) {
        return false;
    }
    let collection = Collection::of::<Secret>(Some(&job.id.0));
    // Nobody has to let us read the Secrets of all namespaces.
    let secret = secret(&job.instance, "", "");
    let missing = keeping.api.could_create(&collection, &secret).await;
    missing.unwrap_or_default()
}

/// Writes what differs. The error is what people are told; `None`: it will be better soon.
async fn establish(
    keeping: &InstanceContext,
    job: &mut ReconcileInput,
    now: Timestamp,
) -> Result<(), Option<InstanceError>> {
    let lost = has_lost_secret(keeping, job).await;
    if lost && let Some(live) = &mut job.live.deployment {
        // What it says is not so: a new token is made.
        live.metadata.annotations.remove(MARK);
    }
    let wish = wished(keeping, job, now);
    if let Some(service) = &wish.service {
        let live = job.live.service.as_ref();
        let live = live.map(|live| live.metadata.resource_version.parse().unwrap_or_default());
        write(
            keeping,
            job.id.clone(),
            &job.instance,
            &mut job.done,
            SERVICE,
            service,
            live,
            version,
        )
        .await?;
    }
    if let Some(claims) = &wish.token {
        let token = keeping
            .zone
            .dataplane_token(&claims.mesh, &claims.service, LIFE)
            .await;
        let token = token.map_err(|error| Some(InstanceError::NoToken(error.to_string())))?;
        let secret = secret(&job.instance, &token, &keeping.ca);
        let name = secret.metadata.name.clone().unwrap_or_default();
        let collection = Collection::of::<Secret>(Some(&job.id.0));
        let written = keeping
            .api
            .apply::<Value>(&collection, &name, &secret)
            .await;
        written.map_err(|error| refused("Secret", &error))?;
    }
    if let Some(deployment) = &wish.deployment {
        let live = job.live.deployment.as_ref();
        let live = live.map(|live| live.metadata.generation);
        write(
            keeping,
            job.id.clone(),
            &job.instance,
            &mut job.done,
            DEPLOYMENT,
            deployment,
            live,
            generation,
        )
        .await?;
    }
    Ok(())
}

fn refused(kind: &'static str, error: &ApiError) -> Option<InstanceError> {
    error
        .is_final()
        .then(|| InstanceError::Refused(kind, error.to_string()))
}

/// A Service has no generation: any change of it counts.
fn version(meta: &ObjectMeta) -> u64 {
    meta.resource_version
        .as_deref()
        .and_then(|version| version.parse().ok())
        .unwrap_or_default()
}

fn generation(meta: &ObjectMeta) -> u64 {
    meta.generation
        .and_then(|generation| generation.try_into().ok())
        .unwrap_or_default()
}

#[expect(clippy::too_many_arguments, reason = "one place for both kinds")]
async fn write<K>(
    keeping: &InstanceContext,
    (namespace, name): Id,
    instance: &GatewayInstance,
    done: &mut ReconcileResult,
    kind: &'static str,
    object: &K,
    live: Option<u64>,
    version: fn(&ObjectMeta) -> u64,
) -> Result<(), Option<InstanceError>>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned,
{
    let said = digest(object);
    let known = done.written.get(kind);
    let is_so = |known: &AppliedManifest| {
        known.said == said && live.is_none_or(|live| live <= known.version)
    };
    if known.is_some_and(is_so) {
        return Ok(());
    }
    let collection = Collection::of::<K>(Some(&namespace));
    if live.is_none() {
        // Applied, an object of somebody else's would be ours without a word.
        let there: Option<NamespaceMeta> = keeping
            .api
            .get(&collection, &name)
            .await
            .map_err(|error| refused(kind, &error))?;
        if there.is_some_and(|there| {
            !instance.owns(
                there
                    .metadata
                    .owner_references
                    .as_deref()
                    .unwrap_or_default(),
            )
        }) {
            return Err(Some(InstanceError::NameTaken(kind)));
        }
    }
    let mut written = keeping.api.apply::<K>(&collection, &name, object).await;
    if live.is_some() && written.as_ref().is_err_and(ApiError::is_invalid) {
        // What others have changed may be why: their port has the name of ours.
        written = match keeping.api.reclaim(&collection, &name, object).await {
            Ok(()) => keeping.api.apply(&collection, &name, object).await,
            Err(error) => Err(error),
        };
    }
    let written = written.map_err(|error| refused(kind, &error))?;
    done.written.insert(
        kind,
        AppliedManifest {
            said,
            version: version(written.meta()),
        },
    );
    Ok(())
}

fn digest(object: &impl Serialize) -> u64 {
    let mut hasher = DefaultHasher::new();
    serde_json::to_string(object)
        .unwrap_or_default()
        .hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_fault_concerns_one_instance_alone() {
        let id = ("shop".to_owned(), "edge".to_owned());
        let fault = async { panic!("a fault") };
        let (of, done) = attempt(id.clone(), ReconcileResult::default(), fault).await;
        assert_eq!((of, done.failures), (id, 1));
    }
}
