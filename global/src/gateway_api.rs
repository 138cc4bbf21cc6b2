//! Gateway API objects that are written at the global control plane: the zones that receive each of
//! them, and their status across those zones.

pub(crate) mod placement;
mod sum;
mod summary;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use torii_api::gateway_api_status::PublishedStatuses;
use torii_api_types::gateway_api::{GatewayInZone, StatusMap};
use torii_api_types::status::ReportedProblem;
use torii_store::{Store, View};

use crate::status::gossip::SharedStatus;
use summary::Summary;
pub(crate) use summary::{ZoneLink, ZoneObjects};

/// How long after the start of a node watchers wait for all zones to report. Without a zone's
/// report, its addresses would be missing from the status, and DNS records would follow.
const REPORT_WAIT: Duration = Duration::from_secs(15);
/// How long changes are collected for the watchers.
const BATCH_DELAY: Duration = Duration::from_millis(50);

/// The summed statuses on this node. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct SummedStatus {
    store: Store,
    shared: SharedStatus,
    summary: Arc<Mutex<Summary>>,
    published: watch::Sender<Option<StatusMap>>,
}

impl SummedStatus {
    pub(crate) fn new(store: Store, shared: SharedStatus) -> Self {
        Self {
            store,
            shared,
            summary: Arc::default(),
            published: watch::Sender::new(None),
        }
    }

    /// Returns the statuses for watchers.
    pub(crate) fn published(&self) -> PublishedStatuses {
        PublishedStatuses(self.published.subscribe())
    }

    /// Returns the Gateways in each of their zones, and the problems of all objects.
    pub(crate) fn report(&self) -> (Vec<GatewayInZone>, Vec<ReportedProblem>) {
        self.refreshed().report()
    }

    /// Publishes the statuses as they change. Returns when the store stops.
    pub(crate) async fn run(self) {
        let deadline = Instant::now() + REPORT_WAIT;
        let mut zones = self.shared.subscribe();
        loop {
            let is_starting = Instant::now() < deadline;
            zones.mark_unchanged();
            let mut batches = self.store.watch(self.store.view().revision());
            self.publish(is_starting);
            tokio::select! {
                batch = batches.next() => if batch.is_none() {
                    return;
                },
                Ok(()) = zones.changed() => {}
                () = sleep_until(deadline), if is_starting => {}
            }
            sleep(BATCH_DELAY).await;
        }
    }

    fn publish(&self, is_starting: bool) {
        let summary = self.refreshed();
        self.published.send_if_modified(|published| {
            let current = summary.statuses();
            let changed = match published {
                Some(published) => !published.ptr_eq(current),
                None => !is_starting || summary.has_all_reports(),
            };
            if changed {
                *published = Some(current.clone());
            }
            changed
        });
    }

    fn refreshed(&self) -> MutexGuard<'_, Summary> {
        // Nothing that runs under the lock panics.
        let mut summary = self.summary.lock().unwrap_or_else(PoisonError::into_inner);
        let view: View = self.store.view();
        let zones = self.shared.zone_objects(&view);
        summary.update(view, zones);
        summary
    }
}

#[cfg(test)]
mod tests;
