//! The loop between the cluster's pods and the zone's door.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Namespace, Pod, Service};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::{Kind as _, ResourceKey};

use super::cache::{AffectedObjects, CacheEvent, Id, PodCache};
use super::dataplane::PodRole;
use super::gc::key;
use super::observed::SlimPod;
use super::ownership::{BROUGHT, PodOrigin};
use super::token_issuer::PodTokenIssuer;
use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, follow};
use crate::control_plane::{ChangeBatch, ControlPlaneClient, ProxyKeys};
use crate::events::{EventRecorder, InvolvedObject};
use crate::resource_sync::{ClusterOrigin, SyncState};
use crate::work_queue::WorkQueue;

/// Objects that are written at a time, and in a round.
pub(super) const AT_ONCE: usize = 8;
pub(super) const ROUND: usize = 64;
/// Interval at which one looks whose token is to be renewed.
const LOOK: Duration = Duration::from_secs(3600);

/// Connections and settings of the loop that [`keep`] runs.
#[derive(Clone, Debug)]
pub(crate) struct PodContext {
    /// The cluster.
    pub(crate) api: ClusterApi,
    /// The zone whose proxies the pods have.
    pub(crate) zone: ControlPlaneClient,
    /// CA certificate of the zone (PEM).
    pub(crate) ca: String,
    /// Marks that tell this cluster and its zone from others.
    pub(crate) origin: PodOrigin,
    /// Recorder of what has happened to pods.
    pub(crate) events: EventRecorder,
}

enum News {
    Seen(Box<CacheEvent>),
    Plane(ChangeBatch),
    Keys(ProxyKeys),
}

/// Keeps the Dataplanes of pods as the pods are. Does not end.
pub(crate) async fn keep(pods: PodContext) {
    let (tell, mut told) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    let api = &pods.api;
    sources.spawn(source(
        api,
        Collection::of::<Pod>(None),
        &tell,
        CacheEvent::Pod,
    ));
    sources.spawn(source(
        api,
        Collection::of::<Service>(None),
        &tell,
        CacheEvent::Service,
    ));
    sources.spawn(source(
        api,
        Collection::of::<Namespace>(None),
        &tell,
        CacheEvent::Namespace,
    ));
    let keys = tell.clone();
    sources.spawn(pods.zone.clone().follow_keys(move |news| {
        let keys = keys.clone();
        async move { keys.send(News::Keys(news)).await.is_ok() }
    }));
    // Whoever waits for his mesh hears of that too.
    const KINDS: &[&str] = &[Dataplane::DESCRIPTOR.name, Mesh::DESCRIPTOR.name];
    sources.spawn(pods.zone.clone().follow(KINDS, move |changes| {
        let tell = tell.clone();
        async move { tell.send(News::Plane(changes)).await.is_ok() }
    }));
    let mut book = Book::new(&pods);
    let mut look = tokio::time::interval(LOOK);
    loop {
        let next = book.next_try();
        tokio::select! {
            news = told.recv() => {
                let Some(news) = news else { return };
                book.take(news);
                // What comes together is written together.
                while let Ok(news) = told.try_recv() {
                    book.take(news);
                }
            }
            // It ends only by a fault of ours: whoever watches over the loop begins again.
            _ = sources.join_next() => return,
            () = sleep_until(next) => {}
            _ = look.tick() => book.proofs.look_at(book.known.pods().cloned()),
        }
        book.write(&pods).await;
    }
}

async fn sleep_until(next: Option<Instant>) {
    match next {
        Some(next) => tokio::time::sleep_until(next).await,
        None => std::future::pending().await,
    }
}

fn source<K: DeserializeOwned + Send + 'static>(
    api: &ClusterApi,
    collection: Collection,
    tell: &mpsc::Sender<News>,
    seen: fn(WatcherEvent<K>) -> CacheEvent,
) -> impl Future<Output = ()> + Send + use<K> {
    let tell = tell.clone();
    follow(api.clone(), WatchTarget::all(collection), move |sighting| {
        let tell = tell.clone();
        async move {
            tell.send(News::Seen(Box::new(seen(sighting))))
                .await
                .is_ok()
        }
    })
}

/// The pods, and what the zone has of them.
struct Book {
    known: PodCache,
    desk: SyncState,
    /// Whether everything was known once, and the desk has it.
    begun: bool,
    /// Whether it was looked for proxies whose pods have gone while nobody looked.
    swept: bool,
    /// Last complaint about each pod that something is wrong with.
    complaints: BTreeMap<Id, String>,
    /// Services that may need annotations.
    unmarked: WorkQueue<Id>,
    proofs: PodTokenIssuer,
    events: EventRecorder,
}

impl Book {
    fn new(pods: &PodContext) -> Self {
        let home = ClusterOrigin {
            // Every pod's proxy has the name of its namespace behind its own, in whichever it is.
            namespace: String::new(),
            // Not those Dataplanes that are objects of the cluster: they are somebody else's to keep.
            cluster: pods.origin.pods(),
        };
        Self {
            known: PodCache::new(&pods.origin.namespace),
            desk: SyncState::new(home),
            begun: false,
            swept: false,
            complaints: BTreeMap::new(),
            unmarked: WorkQueue::default(),
            proofs: PodTokenIssuer::default(),
            events: pods.events.clone(),
        }
    }

    fn next_try(&self) -> Option<Instant> {
        let marks = (self.unmarked.next_try(Instant::now())).filter(|_| self.begun);
        let tokens = self.proofs.next_try().filter(|_| self.begun);
        let written = self.desk.next_try().filter(|_| self.begun);
        marks.into_iter().chain(tokens).chain(written).min()
    }

    fn take(&mut self, news: News) {
        let AffectedObjects {
            pods,
            services,
            left,
        } = match news {
            News::Plane(changes) => {
                let mut changed = changes.changes.iter();
                if changed.any(|change| change.kind == Mesh::DESCRIPTOR.name) {
                    self.proofs.look_again();
                }
                return self.desk.hear(&changes);
            }
            News::Keys(keys) => {
                return self.proofs.take_keys(keys, self.known.pods().cloned());
            }
            News::Seen(seen) => self.known.take(*seen),
        };
        for (key, kind) in left {
            self.desk.forget(kind, key);
        }
        self.unmarked.extend(services);
        self.proofs.look_at(pods.iter().cloned());
        if !self.known.is_complete() {
            return;
        }
        if self.begun {
            for id in pods {
                let sighting = match self.look(&id) {
                    Looked::Is(object) => WatcherEvent::Now(object),
                    Looked::Stays => continue,
                    Looked::Goes => WatcherEvent::Gone(named(&id)),
                };
                self.desk.see(&Dataplane::DESCRIPTOR, sighting);
            }
            return;
        }
        self.begun = true;
        let all: Vec<Id> = self.known.pods().cloned().collect();
        let objects = all.iter().filter_map(|id| match self.look(id) {
            Looked::Is(object) => Some(object),
            Looked::Stays | Looked::Goes => None,
        });
        let objects = WatcherEvent::All(objects.collect());
        self.desk.see(&Dataplane::DESCRIPTOR, objects);
    }

    /// Decides what the zone shall have of a pod. What is wrong with it is told once.
    fn look(&mut self, id: &Id) -> Looked {
        let Some((pod, role)) = self.known.role(id) else {
            self.proofs.forget(id);
            if self.complaints.remove(id).is_some() {
                self.desk.sweep_again(&Dataplane::DESCRIPTOR);
            }
            return Looked::Goes;
        };
        let (looked, complaint) = match role {
            PodRole::Stranger => (Looked::Goes, None),
            PodRole::Proxy(object, complaint) => (Looked::Is(object), complaint),
            // What it was stays until that is mended: a wrong word must not cut off a pod that serves.
            PodRole::Wrong(reason) if pod.is_leaving() => (Looked::Goes, Some(reason)),
            PodRole::Wrong(reason) => (Looked::Stays, Some(reason)),
        };
        match complaint {
            None => {
                let was_wrong = self.complaints.remove(id).is_some();
                if was_wrong && matches!(looked, Looked::Goes) {
                    self.desk.sweep_again(&Dataplane::DESCRIPTOR);
                }
            }
            Some(complaint) => {
                if self.complaints.get(id) != Some(&complaint) {
                    let about = subject(pod);
                    (self.events).tell(&about, true, "FailedToGenerateKumaDataplane", &complaint);
                    self.complaints.insert(id.clone(), complaint);
                }
            }
        }
        looked
    }

    async fn write(&mut self, pods: &PodContext) {
        if !self.begun {
            return;
        }
        let complaints = &self.complaints;
        let stays = |key: &ResourceKey| {
            let id = key.name.rsplit_once('.');
            id.is_some_and(|(name, namespace)| {
                complaints.contains_key(&(namespace.to_owned(), name.to_owned()))
            })
        };
        self.desk.sweep(&pods.zone, stays).await;
        self.swept = self.swept || self.sweep_brought(pods).await.is_some();
        // First of all: pods wait for it.
        self.proofs.prove(&self.known, pods).await;
        self.desk.delete(&pods.zone).await;
        self.desk.write(&pods.zone).await;
        for outcome in self.desk.outcomes() {
            let id = (outcome.namespace, outcome.name);
            let Some((pod, _)) = self.known.role(&id) else {
                continue;
            };
            let about = subject(pod);
            if let Some(reason) = outcome.refused {
                (self.events).tell(&about, true, "FailedToGenerateKumaDataplane", &reason);
            } else if outcome.is_new {
                let message = "the zone knows its proxy";
                (self.events).tell(&about, false, "CreatedKumaDataplane", message);
            }
        }
        self.mark(&pods.api).await;
    }

    /// Finds what gateways, ingresses and egresses have brought whose pods are gone. `None`: somebody did not answer.
    async fn sweep_brought(&mut self, pods: &PodContext) -> Option<()> {
        for kind in BROUGHT {
            let (resources, _) = pods.zone.list(kind).await.ok()?;
            for resource in resources {
                let Some(id) = pods.origin.brought_by(kind, &resource) else {
                    continue;
                };
                if self.known.pod(&id).is_some_and(|pod| !pod.has_ended()) {
                    // When it goes that is told. There may be thousands, and new pods wait for the end of this.
                    continue;
                }
                // It may be newer than what is known.
                let collection = Collection::of::<Pod>(Some(&id.0));
                let pod: Option<SlimPod> = pods.api.get(&collection, &id.1).await.ok()?;
                if pod.is_none_or(|pod| pod.has_ended()) {
                    self.desk.forget(kind, key(kind, &resource));
                }
            }
        }
        Some(())
    }

    /// Tells ingress controllers to send to Services that are in the mesh.
    async fn mark(&mut self, api: &ClusterApi) {
        let mut marks = Vec::new();
        while marks.len() < ROUND
            && let Some(id) = self.unmarked.next(Instant::now())
        {
            let missing = self.known.unmarked(&id);
            if !missing.is_empty() {
                marks.push((id, missing));
            }
        }
        let marked = marks.into_iter().map(|(id, missing)| async move {
            let collection = Collection::of::<Service>(Some(&id.0));
            let marked = api.annotate(&collection, &id.1, &missing).await;
            (id, marked)
        });
        let mut marked = futures::stream::iter(marked).buffer_unordered(AT_ONCE);
        while let Some((id, marked)) = marked.next().await {
            match marked {
                Err(error) if !error.is_absent() => {
                    tracing::warn!(%error, service = id.1, "a Service is not marked for ingress controllers: trying again");
                    self.unmarked.fail(id, &error, Instant::now());
                }
                _ => {}
            }
        }
    }
}

/// Decision about the Dataplane of a pod.
enum Looked {
    /// Dataplane that the zone shall have.
    Is(Value),
    /// Dataplane that stays as the zone has it.
    Stays,
    /// Dataplane that the zone shall not have.
    Goes,
}

fn named((namespace, name): &Id) -> Value {
    json!({ "metadata": { "name": name, "namespace": namespace } })
}

pub(super) fn subject(pod: &SlimPod) -> InvolvedObject {
    InvolvedObject {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        namespace: pod.metadata.namespace.clone(),
        name: pod.metadata.name.clone(),
        uid: pod.metadata.uid.clone(),
    }
}
