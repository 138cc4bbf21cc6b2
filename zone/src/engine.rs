//! From committed batches to desired configuration: the one task that owns the mesh index.
//!
//! Work follows the change: only proxies that a batch touched and that have a stream are rendered. What is rendered is
//! decided by `torii-mesh` and `torii-render`; this file only passes things on.

mod disconnected;
mod handle;
pub(crate) mod last_known_good;
pub(crate) mod problems;
mod render;
pub(crate) mod resolver;
pub(crate) mod snapshot_cache;
mod status;
mod zone_proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use torii_ads::DesiredConfig;
use torii_kds::Checkpoint;
use torii_mesh::{AffectedProxies, Index, ProxyId};
use torii_render::{PerProxyInput, XdsInterner};
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind as _, Resource, Revision};
use torii_store::{Batch, Store, StoreEvent, View};

use crate::cross_zone::ingress::AdvertisedServices;
use crate::cross_zone::tunnel::TunnelIdentity;
use crate::engine::problems::{ConfigErrors, ProblemSources};
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::metrics;
use crate::pki::certificates::ProxyCertificates;
use crate::storage::replica;

pub(crate) use handle::EngineHandle;
use handle::EngineRequest;
use render::{GatewayJob, GroupRenderers, RenderedProxy, SidecarJob};
pub(crate) use status::EngineStatus;

/// Proxies that are rendered together when their streams open at the same time, as after a restart of the zone: several certificates are
/// issued at once then, and problems looked through once.
const TOGETHER: usize = 64;

/// Progress of the engine: the newest mark of the global whose effect is in every slot, and the zone's own revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineProgress {
    /// Mark of the global; none before the first one.
    pub(crate) mark: Option<Checkpoint>,
    /// Revision of the zone's own store.
    pub(crate) local: Revision,
}

/// Mark of the global that the copy has reached without any change, so that no batch tells it.
#[derive(Clone, Debug)]
pub(crate) struct IdleCheckpoint {
    /// Newest mark.
    pub(crate) mark: Checkpoint,
    /// Mark in the store: the same, or an older one since which nothing has come. The newest one counts while that is so.
    pub(crate) stored: Checkpoint,
    /// Revision of the zone's own store that has everything up to it.
    pub(crate) local: Revision,
}

/// The engine's own side.
#[derive(Debug)]
pub(crate) struct Engine {
    store: Store,
    slots: SnapshotCache,
    index: Index,
    classes: GroupRenderers,
    interner: XdsInterner,
    certificates: ProxyCertificates,
    backends: EndpointHealthTracker,
    offer: AdvertisedServices,
    tunnel: Option<TunnelIdentity>,
    faults: ConfigErrors,
    problems: ProblemSources,
    wishes: mpsc::UnboundedReceiver<EngineRequest>,
    /// Newest progress that no batch told; it counts once the engine has seen its revision of the zone's store.
    followed: Option<IdleCheckpoint>,
    generated: watch::Sender<EngineProgress>,
    picture: watch::Sender<Arc<EngineStatus>>,
}

impl Engine {
    /// An engine that has read nothing yet, and the handle on it.
    pub(crate) fn new(
        zone: &str,
        store: Store,
        slots: SnapshotCache,
        certificates: ProxyCertificates,
        backends: EndpointHealthTracker,
    ) -> (Self, EngineHandle) {
        let (send_wish, wishes) = mpsc::unbounded_channel();
        let (generated, generated_seen) = watch::channel(EngineProgress::default());
        let (picture, picture_seen) = watch::channel(Arc::default());
        let engine = Self {
            store,
            slots,
            index: Index::new(zone),
            classes: GroupRenderers::default(),
            interner: XdsInterner::default(),
            certificates,
            backends,
            offer: AdvertisedServices::default(),
            tunnel: None,
            faults: ConfigErrors::default(),
            problems: ProblemSources::default(),
            wishes,
            followed: None,
            generated,
            picture,
        };
        let handle = EngineHandle {
            wishes: send_wish,
            generated: generated_seen,
            picture: picture_seen,
        };
        (engine, handle)
    }

    /// The same engine; whether gateways get a route table for each host.
    pub(crate) fn with_host_tables(mut self, host_tables: bool) -> Self {
        self.classes = GroupRenderers::new(host_tables);
        self
    }

    /// The same engine; where it tells what the zone has for others.
    pub(crate) fn with_offer(mut self, offer: AdvertisedServices) -> Self {
        self.offer = offer;
        self
    }

    /// The same engine; what ingresses show at the other end of their tunnels, without which they have none.
    pub(crate) fn with_tunnels(mut self, identity: TunnelIdentity) -> Self {
        self.tunnel = Some(identity);
        self
    }

    /// Follows the store until it stops.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let view = self.store.view();
        let mut feed = self.store.watch(view.revision());
        self.index.resolve(resolver::stored(&view));
        self.replace(&view).await;
        let certificates = self.certificates.clone();
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                event = feed.next() => match event {
                    Some(StoreEvent::Batch(batch)) => self.batch(&batch).await,
                    Some(StoreEvent::Snapshot(view)) => self.replace(&view).await,
                    None => return,
                },
                Some(wish) = self.wishes.recv() => self.wish(wish).await,
                due = certificates.due() => {
                    let concerned = self.concerned(due);
                    if !concerned.is_empty() {
                        let generated = self.generated.borrow().clone();
                        self.render(concerned, generated).await;
                    }
                }
            }
        }
    }

    async fn batch(&mut self, batch: &Batch) {
        for dataplane in batch.changes.iter().filter_map(|it| it.after.as_ref()) {
            self.look_again(dataplane);
        }
        let removed = batch.changes.iter().filter(|it| it.after.is_none());
        for id in removed.filter_map(|it| ProxyId::of(&it.key)) {
            self.forsake(&id);
        }
        let changes = batch
            .changes
            .iter()
            .map(|change| (change.key.clone(), change.after.clone()));
        let mut touched = self
            .index
            .apply_with(last_known_good::changed(batch), changes);
        self.note_lost(replica::registered_in(batch), &mut touched);
        let mut generated = self.generated.borrow().clone();
        generated.local = generated.local.max(batch.revision);
        if let Some(mark) = replica::mark_in(batch) {
            generated.mark = Some(mark);
        }
        self.follow(touched, generated).await;
    }

    /// A proxy whose Dataplane has become one that its token does not fit gets nothing of what follows from it.
    fn look_again(&self, resource: &Resource) {
        if resource.key.kind.as_str() == Dataplane::DESCRIPTOR.name {
            let id = ProxyId {
                mesh: resource.key.mesh.clone(),
                name: resource.key.name.clone(),
            };
            self.slots.rewritten(&id, resource);
        }
    }

    /// A proxy without a Dataplane would go on with what it has, and nobody would miss it. So it connects again: one that brings
    /// its Dataplane has it back.
    fn forsake(&self, id: &ProxyId) {
        // It may be back already.
        if self.store.view().get(&id.key()).is_none() {
            self.slots.give_way(id);
        }
    }

    async fn replace(&mut self, view: &View) {
        for dataplane in view.list(Dataplane::DESCRIPTOR.name) {
            self.look_again(dataplane);
        }
        // Which of them were deleted, nobody tells.
        for id in self.slots.all() {
            self.forsake(&id);
        }
        let resources = view.iter().cloned();
        let mut touched = self
            .index
            .replace_with(last_known_good::all(view), resources);
        let back = self.index.lost().into_iter().map(|id| (id, false));
        let lost: BTreeMap<ProxyId, bool> = back
            .chain(replica::lost(view).map(|id| (id, true)))
            .collect();
        touched.sidecars.extend(self.index.lose(lost));
        self.note_registered(view);
        let stored = replica::mark(view);
        let later = self.followed.as_ref();
        let later = later.filter(|later| Some(&later.stored) == stored.as_ref());
        let generated = EngineProgress {
            mark: later.map(|later| later.mark.clone()).or(stored),
            local: view.revision(),
        };
        self.follow(touched, generated).await;
    }

    async fn wish(&mut self, wish: EngineRequest) {
        let mut next = Some(wish);
        while let Some(wish) = next.take() {
            next = self.take_in(wish).await;
        }
    }

    /// Does what is wished. Returns another wish that has been taken out for it.
    async fn take_in(&mut self, wish: EngineRequest) -> Option<EngineRequest> {
        let generated = self.generated.borrow().clone();
        match wish {
            // A stream may open before the index has the Dataplane that its proxy has just registered: then the batch
            // that brings it renders it.
            EngineRequest::Render(id) => {
                let mut proxies = BTreeSet::from([id]);
                let mut other = None;
                while other.is_none() && proxies.len() < TOGETHER {
                    match self.wishes.try_recv() {
                        Ok(EngineRequest::Render(id)) => {
                            proxies.insert(id);
                        }
                        Ok(wish) => other = Some(wish),
                        Err(_) => break,
                    }
                }
                self.render(proxies.clone(), generated).await;
                // Others are sent to one that was lost when it has its configuration.
                self.follow_lost(proxies.into_iter()).await;
                return other;
            }
            EngineRequest::Lost(id) => self.follow_lost(std::iter::once(id)).await,
            EngineRequest::Followed(followed) => {
                self.followed = Some(followed);
                self.follow(AffectedProxies::default(), generated).await;
            }
            EngineRequest::Resolved(addresses) => {
                let touched = self.index.resolve(addresses);
                self.follow(touched, generated).await;
            }
            EngineRequest::Problems => self.note_problems(false),
            EngineRequest::Look(look) => look.at(&self.index),
        }
        None
    }

    async fn follow(&mut self, touched: AffectedProxies, mut generated: EngineProgress) {
        if let Some(followed) = &self.followed
            && followed.local <= generated.local
        {
            // A batch may have overtaken the word, and brought the store's mark further.
            match replica::mark(&self.store.view()).as_ref() == Some(&followed.stored) {
                true => generated.mark = Some(followed.mark.clone()),
                false => self.followed = None,
            }
        }
        let known = self.generated.borrow().mark.clone();
        if known.is_some_and(|known| starts_over(&known, generated.mark.as_ref())) {
            self.slots.start_over();
        }
        let AffectedProxies {
            mut proxies,
            gone,
            mut sidecars,
            ..
        } = touched;
        self.note_proxies(&proxies, &gone);
        let mut cured = false;
        for id in &gone {
            cured |= self.faults.forget(id);
            self.certificates.forget(id);
        }
        self.forget_egresses(&gone);
        if cured {
            self.note_problems(true);
        }
        if !gone.is_empty() {
            let index = &self.index;
            self.classes
                .retain(|mesh, class| index.has_class(mesh, class));
        }
        if sidecars.iter().chain(&gone).any(ProxyId::is_ingress) {
            // Other zones hear of it when the ingresses know the way, and wait for nobody else here.
            let ingresses = sidecars.extract_if(.., |id| id.is_ingress()).collect();
            self.render_now(ingresses, &generated).await;
            self.offer.put(self.index.available());
            // The keeper that this wakes is next on this very thread, and would wait until all others are rendered.
            tokio::task::yield_now().await;
        }
        proxies.extend(sidecars);
        self.render(proxies, generated).await;
    }

    async fn render(&mut self, proxies: BTreeSet<ProxyId>, generated: EngineProgress) {
        self.render_now(proxies, &generated).await;
        self.generated.send_if_modified(|known| {
            let moved = *known != generated;
            *known = generated;
            moved
        });
    }

    /// Renders and publishes some of those that a change touches: it is not generated until the rest is.
    async fn render_now(&mut self, proxies: BTreeSet<ProxyId>, generated: &EngineProgress) {
        let revision = generated
            .mark
            .as_ref()
            .map_or(Revision::ZERO, |mark| mark.revision);
        let started = Instant::now();
        let (wanted, away): (Vec<_>, Vec<_>) =
            proxies.into_iter().partition(|id| self.slots.wanted(id));
        // What was wrong with their configuration may be right now, and nobody looks before they are back.
        let cured = away.iter().filter(|id| self.faults.forget(id)).count() > 0;
        let done = self.render_connected(wanted).await;
        if !done.is_empty() {
            metrics::rendered(started.elapsed());
        }
        // What is wrong first: whoever hears that a proxy has a revision has heard what is wrong with it.
        let news = self.note_done(&done) || cured;
        self.note_problems(news);
        self.publish(done, revision);
    }

    /// Renders proxies that somebody waits for. Those of a mesh that is not there keep what they have: nothing would be asked of whoever
    /// connects to them, neither mTLS nor a permission.
    async fn render_connected(&mut self, mut wanted: Vec<ProxyId>) -> Vec<RenderedProxy> {
        wanted.retain(|id| self.index.has_mesh_of(id));
        let state = self.store.view();
        let in_mesh = wanted.iter().filter(|id| self.index.has_mtls(&id.mesh));
        let in_mesh: Vec<ProxyId> = in_mesh.cloned().collect();
        if in_mesh.len() > 1 {
            self.certificates.prepare(&state, in_mesh).await;
        }
        let (mut gateways, mut done) = (Vec::new(), Vec::new());
        for id in wanted {
            let identity = || {
                if !self.index.has_mtls(&id.mesh) {
                    self.certificates.forget(&id);
                    return None;
                }
                let issued = self.certificates.identity(&state, &id)?;
                Some(render::identity(&issued))
            };
            if let Some(view) = self.index.view(&id) {
                let Some(taken) = self.slots.take(&id) else {
                    continue;
                };
                gateways.push(GatewayJob {
                    own: PerProxyInput {
                        identity: identity(),
                        log_pipe: taken.program.log_pipe,
                        also_at: taken.program.also_at,
                        proxy: view.proxy,
                    },
                    shape: view.shape,
                    renderer: taken.renderer,
                });
            } else if let Some(view) = self.index.sidecar(&id) {
                let Some(taken) = self.slots.take(&id) else {
                    continue;
                };
                let job = SidecarJob {
                    identity: identity(),
                    program: taken.program,
                    renderer: taken.renderer,
                    view,
                };
                done.push(job.run(&self.interner));
            } else {
                done.extend(self.render_zone_proxy(&id, &state));
            }
        }
        done.extend(self.classes.render(gateways).await);
        done
    }

    fn publish(&self, done: Vec<RenderedProxy>, revision: Revision) {
        for RenderedProxy {
            id,
            rendered,
            renderer,
            ..
        } in done
        {
            let desired = DesiredConfig {
                revision,
                parts: Arc::new(rendered.parts),
            };
            self.slots.publish(&id, desired, renderer);
        }
    }
}

/// Whether revisions after `known` may be lower: an operator has accepted another global, or one that lost data.
fn starts_over(known: &Checkpoint, now: Option<&Checkpoint>) -> bool {
    now.is_some_and(|now| {
        (&now.cluster_id, now.epoch) != (&known.cluster_id, known.epoch)
            || now.revision < known.revision
    })
}

#[cfg(test)]
mod tests;
