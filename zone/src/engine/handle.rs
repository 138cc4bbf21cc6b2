//! The engine's handle: what other tasks ask of it, and see of it.

use std::fmt;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot, watch};

use torii_mesh::{HostAddresses, Index, ProxyId};

use super::{EngineProgress, EngineStatus, IdleCheckpoint};

/// Handle of other tasks on the engine.
#[derive(Clone, Debug)]
pub(crate) struct EngineHandle {
    pub(super) wishes: mpsc::UnboundedSender<EngineRequest>,
    pub(super) generated: watch::Receiver<EngineProgress>,
    pub(super) picture: watch::Receiver<Arc<EngineStatus>>,
}

/// Requests of other tasks to the engine.
#[derive(Debug)]
pub(super) enum EngineRequest {
    /// The first stream of a proxy has opened.
    Render(ProxyId),
    /// The mark of a proxy may say that it is lost.
    Lost(ProxyId),
    /// Progress of the copy of the global that came without any change.
    Followed(IdleCheckpoint),
    /// Addresses of host names are others.
    Resolved(HostAddresses),
    /// Other endpoints take no connections now, or a proxy has gone.
    Problems,
    /// Somebody wants to read the index.
    Look(IndexQuery),
}

/// A short reading of the index.
pub(super) struct IndexQuery(Box<dyn FnOnce(&Index) + Send>);

impl IndexQuery {
    pub(super) fn at(self, index: &Index) {
        (self.0)(index);
    }
}

impl fmt::Debug for IndexQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

impl EngineHandle {
    /// Asks for the configuration of a proxy whose first stream has opened.
    pub(crate) fn render(&self, id: ProxyId) {
        // The engine is gone only when the process ends.
        let _ = self.wishes.send(EngineRequest::Render(id));
    }

    /// Says that a proxy may have been marked as lost, or as back. [`render`](Self::render) looks at that too.
    pub(crate) fn lost(&self, id: ProxyId) {
        let _ = self.wishes.send(EngineRequest::Lost(id));
    }

    /// Says how far the copy of the global is.
    pub(crate) fn followed(&self, followed: IdleCheckpoint) {
        let _ = self.wishes.send(EngineRequest::Followed(followed));
    }

    /// Tells the addresses that host names have now.
    pub(crate) fn resolved(&self, addresses: HostAddresses) {
        let _ = self.wishes.send(EngineRequest::Resolved(addresses));
    }

    /// Says that other endpoints take no connections now, or that a proxy has gone.
    pub(crate) fn look_at_problems(&self) {
        let _ = self.wishes.send(EngineRequest::Problems);
    }

    /// Reads the index between two batches. The engine waits meanwhile: whatever takes long is to be done with the
    /// answer. None when the process ends.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Index) -> T + Send + 'static,
    ) -> Option<T> {
        let (tell, told) = oneshot::channel();
        let look = IndexQuery(Box::new(move |index| {
            // Whoever asked may have gone away.
            let _ = tell.send(read(index));
        }));
        self.wishes.send(EngineRequest::Look(look)).ok()?;
        told.await.ok()
    }

    /// Progress of the engine, now and later.
    pub(crate) fn generated(&self) -> watch::Receiver<EngineProgress> {
        self.generated.clone()
    }

    /// Picture of the proxies that serve or should, now and later.
    pub(crate) fn picture(&self) -> watch::Receiver<Arc<EngineStatus>> {
        self.picture.clone()
    }
}
