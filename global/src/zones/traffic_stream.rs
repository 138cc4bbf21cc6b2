//! Receives a zone's traffic reports.

use std::error::Error as _;
use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, stream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use torii_kds::driver;
use torii_status_proto::traffic::v1::zone_traffic_server::ZoneTraffic;
use torii_status_proto::traffic::v1::{TrafficAck, ZoneTrafficReport};

use super::registry::Direction;
use super::session::run_until_closed;
use super::state::KdsServerState;
use crate::status::aggregate::ReportStream;

/// Time without a report after which the zone's status is stale. It reports every five seconds, and a
/// silent connection is closed only after half a minute.
const MAX_SILENCE: Duration = Duration::from_secs(12);

#[tonic::async_trait]
impl ZoneTraffic for KdsServerState {
    type ReportZoneTrafficStream = Pin<Box<dyn Stream<Item = Result<TrafficAck, Status>> + Send>>;

    async fn report_zone_traffic(
        &self,
        request: Request<Streaming<ZoneTrafficReport>>,
    ) -> Result<Response<Self::ReportZoneTrafficStream>, Status> {
        let client = Self::authorize(&request)?;
        let registration = self.register_stream(&client, Direction::Traffic)?;
        let zones = self.clone();
        let mut reports = request.into_inner();
        let (status_tx, status_rx) = oneshot::channel();
        tokio::spawn(async move {
            let traffic = &zones.shared.traffic;
            let mut last = None;
            let set_error = |error| {
                zones.shared.set_report_error(
                    &client.zone,
                    ReportStream::Traffic,
                    registration.number(),
                    error,
                );
            };
            let receive = async {
                loop {
                    let Ok(message) = timeout(MAX_SILENCE, reports.message()).await else {
                        set_error(Some(format!(
                            "no report has arrived for {} s, so the zone or its link hangs",
                            MAX_SILENCE.as_secs()
                        )));
                        continue;
                    };
                    match message {
                        Ok(Some(report)) => {
                            last = Some(traffic.receive(&client.zone, report));
                            set_error(None);
                        }
                        Ok(None) => {
                            return Status::unavailable("the zone closed the traffic stream");
                        }
                        // Only an error of the connection has a source.
                        Err(status) if status.source().is_some() => return status,
                        Err(status) => {
                            set_error(Some(format!(
                                "invalid traffic report: {}",
                                status.message()
                            )));
                            return status;
                        }
                    }
                }
            };
            let status = run_until_closed(&zones, &client, &registration, receive).await;
            if let Some(last) = last {
                traffic.record_end(last);
            }
            // The client may have disconnected already.
            let _ = status_tx.send(status);
        });
        let response = driver::with_close_status(stream::empty(), status_rx);
        Ok(Response::new(Box::pin(response)))
    }
}
