//! Receives a zone's status reports and applies them to this node's status.

use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_proto::torii::status::v1::{ReportAck, ZoneReport};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::session::run_until_closed;
use super::state::KdsServerState;

/// Capacity of the outgoing acknowledgment queue.
pub(super) const QUEUE_CAPACITY: usize = 16;

/// Serves a stream until it ends, then sends the final status to the client.
pub(super) async fn serve(
    zones: KdsServerState,
    client: AuthenticatedZone,
    registration: StreamRegistration,
    reports: Streaming<ZoneReport>,
    acks: mpsc::Sender<ReportAck>,
    status_tx: oneshot::Sender<Status>,
) {
    let streaming = receive(&zones, &client, reports, acks);
    let status = run_until_closed(&zones, &client, &registration, streaming).await;
    tracing::debug!(zone = %client.zone, reason = status.message(), "status stream closed");
    // The client may have disconnected already.
    let _ = status_tx.send(status);
}

async fn receive(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    mut reports: Streaming<ZoneReport>,
    acks: mpsc::Sender<ReportAck>,
) -> Status {
    loop {
        let report = match reports.message().await {
            Ok(Some(report)) => report,
            Ok(None) => return Status::unavailable("the zone closed the status stream"),
            Err(status) => return status,
        };
        let sequence = report.sequence;
        zones.shared.apply_report(&client.zone, report);
        if acks.send(ReportAck { sequence }).await.is_err() {
            return Status::unavailable("the zone stopped reading acknowledgments");
        }
    }
}
