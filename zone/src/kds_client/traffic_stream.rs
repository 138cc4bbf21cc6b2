//! The traffic stream, which sends the zone's traffic counters to the global control plane after
//! each step. A slow connection skips reports.

use futures::StreamExt as _;
use tokio_stream::wrappers::WatchStream;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use torii_status_proto::traffic::v1::zone_traffic_client::ZoneTrafficClient;

use super::{KdsClient, connect};

/// Runs the stream and returns why it ended. If the global does not implement it (Kuma or an older
/// build), stays idle for the rest of the connection.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let reports = WatchStream::new(kds.traffic.reports.subscribe()).filter_map(|zones| {
        let local = zones.values().next();
        std::future::ready(local.and_then(|local| local.report.clone()))
    });
    let request = match connect::build_request(kds, reports).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = ZoneTrafficClient::new(channel).send_compressed(CompressionEncoding::Gzip);
    let ended = match client.report_zone_traffic(request).await {
        Ok(response) => response.into_inner().message().await,
        Err(status) => Err(status),
    };
    match ended {
        Ok(_) => "the global control plane closed the traffic stream".to_owned(),
        Err(status) if status.code() == Code::Unimplemented => std::future::pending().await,
        Err(status) => status.to_string(),
    }
}
