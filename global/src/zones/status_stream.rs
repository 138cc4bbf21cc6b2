//! Receives a zone's status reports and applies them to this node's status. The acknowledgments
//! also serve as heartbeats, by which the zone detects a dead node.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::{Status, Streaming};

use torii_proto::torii::status::v1::{ReportAck, ZoneReport};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::session::run_until_closed;
use super::state::KdsServerState;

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
    let mut sequence = 0;
    loop {
        match timeout(HEARTBEAT_INTERVAL, reports.message()).await {
            Ok(Ok(Some(report))) => {
                sequence = report.sequence;
                zones.shared.apply_report(&client.zone, report);
            }
            Ok(Ok(None)) => return Status::unavailable("the zone closed the status stream"),
            Ok(Err(status)) => return status,
            Err(_) => {}
        }
        if acks.send(ReportAck { sequence }).await.is_err() {
            return Status::unavailable("the zone stopped reading acknowledgments");
        }
    }
}
