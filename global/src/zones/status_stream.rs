//! Receives a zone's status reports and applies them to this node's status. The acknowledgments
//! also serve as heartbeats, by which the zone detects a dead node.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::{Status, Streaming};

use torii_cluster::peers::member_list;
use torii_runtime::clock;
use torii_status_proto::status::v1::{ReportAck, ZoneReport};
use torii_store::{Store, View};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::report_check::ReportChecker;
use super::session::run_until_closed;
use super::state::KdsServerState;
use super::zone_nodes;
use crate::status::aggregate::ReportStream;

/// Capacity of the outgoing acknowledgment queue.
pub(super) const QUEUE_CAPACITY: usize = 16;
/// Time without a report after which the last acknowledgment is repeated.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Serves a stream until it ends, then sends the final status to the client.
pub(super) async fn serve(
    zones: KdsServerState,
    client: AuthenticatedZone,
    registration: StreamRegistration,
    reports: Streaming<ZoneReport>,
    acks: mpsc::Sender<ReportAck>,
    status_tx: oneshot::Sender<Status>,
) {
    let number = registration.number();
    let streaming = receive(&zones, &client, number, reports, acks);
    let status = run_until_closed(&zones, &client, &registration, streaming).await;
    tracing::debug!(zone = %client.zone, reason = status.message(), "status stream closed");
    let error = format!("its status stream ended: {}", status.message());
    zones
        .shared
        .set_report_error(&client.zone, ReportStream::Status, number, Some(error));
    // The client may have disconnected already.
    let _ = status_tx.send(status);
}

async fn receive(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    number: u64,
    mut reports: Streaming<ZoneReport>,
    acks: mpsc::Sender<ReportAck>,
) -> Status {
    let mut sequence = 0;
    let mut checker = ReportChecker::default();
    let mut members = zones.store.members();
    members.mark_changed();
    let set_error = |error| {
        zones
            .shared
            .set_report_error(&client.zone, ReportStream::Status, number, error)
    };
    loop {
        match timeout(HEARTBEAT_INTERVAL, reports.message()).await {
            Ok(Ok(Some(mut report))) => {
                sequence = report.sequence;
                let Some(position) = latest_position(&zones.store, &report).await else {
                    return Status::unavailable(
                        "the zone is ahead of this node, which cannot reach a leader",
                    );
                };
                let now = u64::try_from(clock::now().as_millisecond()).unwrap_or_default();
                if let Some(instance) = &client.headers.process
                    && let Some(update) = zone_nodes::update(
                        &zones.store.view(),
                        &client.zone,
                        instance,
                        &report.nodes,
                    )
                {
                    // The next report tries again, and must not wait for a quorum.
                    let _ = timeout(HEARTBEAT_INTERVAL, zones.store.propose(update)).await;
                }
                // The order keeps readers from taking an old or impossible report as current.
                match checker.check(&mut report, position, now) {
                    Ok(None) => {
                        zones.shared.apply_report(&client.zone, report);
                        set_error(None);
                    }
                    Ok(error) => {
                        set_error(error);
                        zones.shared.apply_report(&client.zone, report);
                    }
                    Err(reason) => return Status::invalid_argument(reason),
                }
            }
            Ok(Ok(None)) => return Status::unavailable("the zone closed the status stream"),
            Ok(Err(status)) => return status,
            Err(_) => {}
        }
        let mut ack = ReportAck {
            sequence,
            global_nodes: Vec::new(),
            time_unix_ms: clock::now().as_millisecond(),
        };
        if members.has_changed().unwrap_or_default() {
            let nodes = member_list(&members.borrow_and_update());
            ack.global_nodes = nodes.iter().map(|node| node.address.to_string()).collect();
        }
        if acks.send(ack).await.is_err() {
            return Status::unavailable("the zone stopped reading acknowledgments");
        }
    }
}

/// Returns the epoch and revision to compare a report with, or `None` if that needs a leader and none
/// responds. The zone may have synced from a node that is ahead of this one.
async fn latest_position(store: &Store, report: &ZoneReport) -> Option<(u64, u64)> {
    let position = |view: View| (view.epoch(), view.revision().0);
    let local = position(store.view());
    if (report.epoch, report.revision) <= local || !report.fence_reason.is_empty() {
        return Some(local);
    }
    let view = timeout(HEARTBEAT_INTERVAL, store.linearizable()).await;
    view.ok()?.ok().map(position)
}
