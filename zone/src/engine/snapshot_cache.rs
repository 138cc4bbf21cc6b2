//! Slots for the desired configuration of each connected proxy: the engine puts it there, ADS streams take it. And who may have
//! what lasts, ADS or another stream: whose token does not fit his Dataplane any more is told here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot, watch};

use torii_ads::DesiredConfig;
use torii_mesh::ProxyId;
use torii_render::{DataplaneFeatures, PerProxyRenderer};
use torii_resource::{Resource, Revision};

use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError};
use crate::proxies::instance_id::ProxyInstanceId;

/// Newest desired configuration of every proxy that has a stream. Cheap to clone: all clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct SnapshotCache(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Number of the next stream.
    next: u64,
    /// Streams of any sort, by their number. In boxes: a map of one has room for eleven.
    entitled: BTreeMap<ProxyId, BTreeMap<u64, Box<Entitled>>>,
    slots: BTreeMap<ProxyId, Slot>,
    /// Proxies of which something is new since somebody asked.
    news: BTreeSet<ProxyId>,
    /// Told when an ADS stream has gone.
    gone: Arc<Notify>,
}

#[derive(Debug)]
struct Entitled {
    proxy: AuthenticatedProxy,
    /// Told when the proxy's Dataplane becomes one that its token does not fit.
    misfit: oneshot::Sender<ProxyAuthError>,
}

#[derive(Debug)]
struct Slot {
    desired: watch::Sender<Option<Arc<DesiredConfig>>>,
    /// In the order in which they were opened; in boxes as above.
    streams: BTreeMap<u64, Box<Stream>>,
    /// Renderer with its memory of the last rendering; empty while a rendering has it.
    renderer: PerProxyRenderer,
}

#[derive(Debug)]
struct Stream {
    program: DataplaneFeatures,
    process: ProxyInstanceId,
}

impl Slot {
    /// The program of the stream that is there longest: another one of the same proxy, however short, must not lead the
    /// first one's logs and names away.
    fn program(&self) -> DataplaneFeatures {
        let first = self.streams.values().next();
        first
            .map(|stream| stream.program.clone())
            .unwrap_or_default()
    }

    /// The process that has the proxy's name and does not leave it to this one.
    fn rival(&self, process: &ProxyInstanceId) -> Option<&ProxyInstanceId> {
        let mut others = self.streams.values().map(|stream| &stream.process);
        others.find(|other| other.stays(process))
    }

    /// Ends all streams: nothing that is published from now on is for them.
    fn give_way(&mut self) {
        self.desired = watch::Sender::new(None);
        self.streams.clear();
    }
}

/// Contents of its proxy's slot that a stream gets.
#[derive(Debug)]
pub(crate) struct SnapshotWatch {
    /// The configuration; there already if another stream of the proxy is.
    pub(crate) desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    /// For how long the proxy may have it.
    pub(crate) entitlement: StreamAuthorization,
    /// To be kept as long as the stream.
    pub(crate) hold: SnapshotGuard,
}

/// Contents of a slot that the rendering of a connected proxy takes along.
#[derive(Debug, Default)]
pub(crate) struct RenderInput {
    /// To be brought back with what it renders. One that is not costs time only: the next one remembers nothing.
    pub(crate) renderer: PerProxyRenderer,
    /// Data plane program, as far as the configuration depends on it.
    pub(crate) program: DataplaneFeatures,
}

/// The right to a stream, for as long as the token fits the Dataplane. To be kept until the stream ends.
#[derive(Debug)]
pub(crate) struct StreamAuthorization {
    slots: SnapshotCache,
    id: ProxyId,
    number: u64,
    misfit: oneshot::Receiver<ProxyAuthError>,
}

impl StreamAuthorization {
    /// Why the proxy may not have the stream any more, once its Dataplane is such.
    pub(crate) async fn ended(&mut self) -> ProxyAuthError {
        match (&mut self.misfit).await {
            Ok(why) => why,
            // Nobody can say it any more: this process ends.
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for StreamAuthorization {
    fn drop(&mut self) {
        let mut state = self.slots.lock();
        if let Some(all) = state.entitled.get_mut(&self.id) {
            all.remove(&self.number);
            if all.is_empty() {
                state.entitled.remove(&self.id);
            }
        }
    }
}

/// A stream's hold on its proxy's slot: dropping the last one empties the slot.
#[derive(Debug)]
pub(crate) struct SnapshotGuard {
    slots: SnapshotCache,
    id: ProxyId,
    number: u64,
}

impl SnapshotCache {
    /// A stream of this proxy begins, whichever it is.
    pub(crate) fn entitle(&self, proxy: &AuthenticatedProxy) -> StreamAuthorization {
        self.lock().entitle(self, proxy)
    }

    /// An ADS stream of this proxy begins. Ends those of a process whose place this one takes.
    ///
    /// # Errors
    /// Why another process of the same name stays.
    pub(crate) fn open(
        &self,
        proxy: &AuthenticatedProxy,
        program: DataplaneFeatures,
        process: &ProxyInstanceId,
    ) -> Result<SnapshotWatch, String> {
        let id = proxy.id().clone();
        let mut state = self.lock();
        let slot = state.slots.entry(id.clone()).or_insert_with(|| Slot {
            desired: watch::Sender::new(None),
            streams: BTreeMap::new(),
            renderer: PerProxyRenderer::default(),
        });
        if let Some(rival) = slot.rival(process) {
            return Err(rival.refusal(process));
        }
        let mut streams = slot.streams.values();
        // What was made since the last one gave way is for no program at all.
        if slot.streams.is_empty() || streams.any(|stream| stream.process.is_other(process)) {
            slot.give_way();
        }
        let desired = slot.desired.subscribe();
        let entitlement = state.entitle(self, proxy);
        let number = entitlement.number;
        if let Some(slot) = state.slots.get_mut(&id) {
            let process = process.clone();
            let stream = Stream { program, process };
            slot.streams.insert(number, Box::new(stream));
        }
        Ok(SnapshotWatch {
            desired,
            entitlement,
            hold: SnapshotGuard {
                slots: self.clone(),
                id,
                number,
            },
        })
    }

    /// Why another process of the same name stays, if there is one.
    pub(crate) fn rival(&self, id: &ProxyId, process: &ProxyInstanceId) -> Option<String> {
        let state = self.lock();
        let rival = state.slots.get(id)?.rival(process)?;
        Some(rival.refusal(process))
    }

    /// Returns when no other process of the same name stays.
    pub(crate) async fn until_free(&self, id: &ProxyId, process: &ProxyInstanceId) {
        let gone = self.lock().gone.clone();
        loop {
            let mut left = std::pin::pin!(gone.notified());
            // Before it is asked: who goes in between is seen in the next round.
            left.as_mut().enable();
            if self.rival(id, process).is_none() {
                return;
            }
            left.await;
        }
    }

    /// A proxy's Dataplane is another now: ends its streams whose tokens do not fit it. To be called before anything is
    /// rendered from it.
    pub(crate) fn rewritten(&self, id: &ProxyId, dataplane: &Resource) {
        let mut state = self.lock();
        let State {
            entitled, slots, ..
        } = &mut *state;
        let Some(all) = entitled.get_mut(id) else {
            return;
        };
        let fits = |one: &Entitled| one.proxy.fits(&dataplane.spec, &dataplane.labels);
        let misfits: Vec<_> = all
            .iter()
            .filter_map(|(number, one)| Some((*number, fits(one).err()?)))
            .collect();
        for (number, why) in misfits {
            if let Some(slot) = slots.get_mut(id)
                && slot.streams.remove(&number).is_some()
            {
                // What is published from now on is not for it. Others of the same proxy connect again.
                slot.desired = watch::Sender::new(None);
            }
            if let Some(one) = all.remove(&number) {
                // The stream may have ended by itself.
                let _ = one.misfit.send(why);
            }
        }
    }

    /// Ends every stream, for its Envoy to begin another: what is published from now on may have lower revisions than
    /// what the streams have, and those never go back.
    pub(crate) fn start_over(&self) {
        for slot in self.lock().slots.values_mut() {
            slot.desired = watch::Sender::new(None);
        }
    }

    /// Ends the streams of a proxy whose place another one takes: nothing that is published from now on is for them.
    pub(crate) fn give_way(&self, id: &ProxyId) {
        if let Some(slot) = self.lock().slots.get_mut(id) {
            slot.give_way();
        }
    }

    /// The proxies whose configuration anybody waits for.
    pub(crate) fn all(&self) -> Vec<ProxyId> {
        self.lock().slots.keys().cloned().collect()
    }

    /// Number of proxies whose configuration anybody waits for.
    pub(crate) fn count(&self) -> usize {
        self.lock().slots.len()
    }

    /// Whether anybody waits for this proxy's configuration.
    pub(crate) fn wanted(&self, id: &ProxyId) -> bool {
        self.lock().slots.contains_key(id)
    }

    /// Takes what a rendering of this proxy needs; none when nobody waits for its configuration.
    pub(crate) fn take(&self, id: &ProxyId) -> Option<RenderInput> {
        let mut state = self.lock();
        let slot = state.slots.get_mut(id)?;
        Some(RenderInput {
            renderer: std::mem::take(&mut slot.renderer),
            program: slot.program(),
        })
    }

    /// Puts a proxy's configuration and its renderer into its slot, if it still has one.
    pub(crate) fn publish(&self, id: &ProxyId, desired: DesiredConfig, renderer: PerProxyRenderer) {
        let mut state = self.lock();
        if let Some(slot) = state.slots.get_mut(id) {
            slot.desired.send_replace(Some(Arc::new(desired)));
            slot.renderer = renderer;
            state.news.insert(id.clone());
        }
    }

    /// Notes that something else of these proxies is new: whether they are there, and what for.
    pub(crate) fn note<'a>(&self, ids: impl IntoIterator<Item = &'a ProxyId>) {
        self.lock().news.extend(ids.into_iter().cloned());
    }

    /// The proxies whose configuration was published, or that were noted, since the last call.
    pub(crate) fn take_news(&self) -> BTreeSet<ProxyId> {
        std::mem::take(&mut self.lock().news)
    }

    /// Configuration that was published last for a proxy.
    pub(crate) fn desired(&self, id: &ProxyId) -> Option<Arc<DesiredConfig>> {
        self.lock().slots.get(id)?.desired.borrow().clone()
    }

    /// Revision of the configuration that was published last for a proxy.
    pub(crate) fn published(&self, id: &ProxyId) -> Option<Revision> {
        self.desired(id).map(|desired| desired.revision)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn entitle(
        &mut self,
        slots: &SnapshotCache,
        proxy: &AuthenticatedProxy,
    ) -> StreamAuthorization {
        let id = proxy.id().clone();
        let (tell, misfit) = oneshot::channel();
        let number = self.next;
        self.next += 1;
        let one = Entitled {
            proxy: proxy.clone(),
            misfit: tell,
        };
        let all = self.entitled.entry(id.clone()).or_default();
        all.insert(number, Box::new(one));
        StreamAuthorization {
            slots: slots.clone(),
            id,
            number,
            misfit,
        }
    }
}

impl SnapshotGuard {
    /// Gives the slot up. Whether the streams that are left need another configuration: their program is another.
    pub(crate) fn leave(&self) -> bool {
        let mut state = self.slots.lock();
        state.gone.notify_waiters();
        let Some(slot) = state.slots.get_mut(&self.id) else {
            return false;
        };
        let before = slot.program();
        slot.streams.remove(&self.number);
        if !slot.streams.is_empty() {
            return slot.program() != before;
        }
        let emptied = state.slots.remove(&self.id);
        // A slot may hold much: nobody waits while it is dropped.
        drop(state);
        drop(emptied);
        false
    }
}

impl Drop for SnapshotGuard {
    fn drop(&mut self) {
        self.leave();
    }
}

#[cfg(test)]
mod tests;
