//! Gateway API objects that are written at the global control plane: the zones that receive each of
//! them, and their status across those zones.

pub(crate) mod placement;
mod sum;
mod summary;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use torii_api_types::gateway_api::{ApiObjectId, GatewayInZone, StatusMap};
use torii_api_types::status::ReportedProblem;
use torii_resource::gateway_api::status::ObjectStatus;
use torii_store::{Store, View};

use crate::status::gossip::SharedStatus;
use summary::Summary;
pub(crate) use summary::report::added_problems;
pub(crate) use summary::{ZoneLink, ZoneObjects};

/// How long after the start of a node watchers wait for all zones to report. Without a zone's
/// report, its addresses would be missing from the status, and DNS records would follow.
const REPORT_WAIT: Duration = Duration::from_secs(15);

/// What the zones say about the objects of the global control plane.
#[derive(Debug)]
pub(crate) struct SummedReport {
    pub(crate) objects: StatusMap,
    /// The Gateways in each of their zones.
    pub(crate) gateways: Vec<GatewayInZone>,
    pub(crate) problems: Vec<ReportedProblem>,
    /// Whether the node has just started, and a zone has yet to report.
    pub(crate) is_starting: bool,
}

/// The summed statuses on this node. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct SummedStatus {
    store: Store,
    shared: SharedStatus,
    summary: Arc<Mutex<Summary>>,
    started: Instant,
}

impl SummedStatus {
    pub(crate) fn new(store: Store, shared: SharedStatus) -> Self {
        Self {
            store,
            shared,
            summary: Arc::default(),
            started: Instant::now(),
        }
    }

    pub(crate) fn report(&self) -> SummedReport {
        let summary = self.refreshed();
        let (gateways, problems) = summary.report();
        SummedReport {
            objects: summary.statuses().clone(),
            gateways,
            problems,
            is_starting: self.started.elapsed() < REPORT_WAIT && !summary.has_all_reports(),
        }
    }

    pub(crate) fn status(&self, id: &ApiObjectId) -> Option<Arc<ObjectStatus>> {
        self.refreshed().statuses().get(id).cloned()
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
