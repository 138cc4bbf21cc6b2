//! Handles the requests that other tasks send through an [`EngineHandle`](super::EngineHandle).

use std::collections::BTreeSet;

use torii_index::AffectedProxies;

use super::handle::EngineRequest;
use super::{Engine, last_known_good};

/// Maximum number of newly connected proxies rendered together, as after a zone restart. Batching
/// issues their certificates in parallel and refreshes the problem list once.
const MAX_RENDER_BATCH: usize = 64;

impl Engine {
    pub(super) async fn handle_requests(&mut self, first: EngineRequest) {
        let mut next = Some(first);
        while let Some(request) = next.take() {
            next = self.handle_request(request).await;
        }
    }

    /// Handles a request. Returns the next request if it was dequeued while batching.
    pub(super) async fn handle_request(&mut self, request: EngineRequest) -> Option<EngineRequest> {
        let progress = self.progress.borrow().clone();
        match request {
            // A stream can open before the index has the proxy's newly registered Dataplane. The
            // proxy is then rendered when that batch arrives.
            EngineRequest::Render(id) => {
                let mut proxies = BTreeSet::from([id]);
                let mut next_request = None;
                while next_request.is_none() && proxies.len() < MAX_RENDER_BATCH {
                    match self.requests.try_recv() {
                        Ok(EngineRequest::Render(id)) => {
                            proxies.insert(id);
                        }
                        Ok(request) => next_request = Some(request),
                        Err(_) => break,
                    }
                }
                self.render(proxies.clone(), progress).await;
                // Route to a reconnected proxy only after it has its configuration.
                self.sync_disconnected(proxies.into_iter()).await;
                return next_request;
            }
            EngineRequest::SyncDisconnected(id) => {
                self.sync_disconnected(std::iter::once(id)).await
            }
            EngineRequest::SyncOverlay => self.sync_overlay().await,
            EngineRequest::Endpoints(services) => self.serve_endpoints(services).await,
            EngineRequest::SyncLastKnownGood(keys) => {
                let view = self.store.view();
                let versions = keys
                    .iter()
                    .map(|key| (key.clone(), last_known_good::version(&view, key)));
                let resources = keys.iter().map(|key| (key.clone(), view.get(key).cloned()));
                let affected = self
                    .update_indexes(|index| index.apply_with(versions.clone(), resources.clone()));
                self.process_affected(affected, progress).await;
            }
            EngineRequest::Checkpoint(idle_checkpoint) => {
                self.idle_checkpoint = Some(idle_checkpoint);
                self.process_affected(AffectedProxies::default(), progress)
                    .await;
            }
            EngineRequest::Resolved(addresses) => {
                let affected =
                    self.update_indexes(|index| index.set_host_addresses(addresses.clone()));
                self.process_affected(affected, progress).await;
            }
            EngineRequest::RefreshProblems => {
                self.refresh_problems(false);
                let clusters = self.backend_faults();
                let affected = self.update_indexes(|index| index.set_backend_faults(&clusters));
                if !affected.proxies.is_empty() {
                    self.process_affected(affected, progress).await;
                }
                self.publish_hostnames();
            }
            EngineRequest::Query(query) => query.run(self),
            EngineRequest::Rollouts(served, statuses) => {
                self.serve_rollouts(served, statuses).await
            }
        }
        None
    }
}
