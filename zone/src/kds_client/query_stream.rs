//! Serves config dump and explain queries that the global control plane forwards to this zone.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;

use super::query::{MAX_CONCURRENT_QUERIES, handle_query};
use super::{KdsClient, connect, kuma_admin};

/// Runs the stream and returns why it ended. If the global does not implement it (Kuma or an older
/// build), serves Kuma's streams instead.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let (queue, results) = mpsc::channel(1);
    let request = match connect::build_request(kds, ReceiverStream::new(results)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = ZoneStatusClient::new(channel.clone())
        .send_compressed(CompressionEncoding::Gzip)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut queries = match client.stream_queries(request).await {
        Ok(response) => response.into_inner(),
        Err(status) if status.code() == Code::Unimplemented => {
            return kuma_admin::run(kds, channel).await;
        }
        Err(status) => return status.to_string(),
    };
    let mut in_flight = FuturesUnordered::new();
    loop {
        tokio::select! {
            query = queries.message(), if in_flight.len() < MAX_CONCURRENT_QUERIES => match query {
                Ok(Some(query)) => in_flight.push(handle_query(&kds.queries, query)),
                Ok(None) => return "the global control plane closed the query stream".to_owned(),
                Err(status) => return status.to_string(),
            },
            Some(response) = in_flight.next() => if queue.send(response).await.is_err() {
                return "query stream closed".to_owned();
            },
        }
    }
}
