//! Serves config dump and explain queries that the global control plane forwards to this zone.

use axum::body::to_bytes;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource as _;
use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_proto::torii::status::v1::{Query, QueryResult};

use super::{KdsClient, connect};
use crate::api::proxy_query::ProxyQueryHandler;

/// Maximum number of queries handled concurrently. Others wait in the stream.
const MAX_CONCURRENT_QUERIES: usize = 4;
/// Bytes reserved for the message envelope around a response body.
const ENVELOPE_BYTES: usize = 1 << 10;

/// Runs the stream and returns why it ended. If the global does not implement it (Kuma or an older
/// build), stays idle for the rest of the connection.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let (queue, results) = mpsc::channel(1);
    let request = match connect::build_request(kds, ReceiverStream::new(results)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = ZoneStatusClient::new(channel)
        .send_compressed(CompressionEncoding::Gzip)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut queries = match client.stream_queries(request).await {
        Ok(response) => response.into_inner(),
        Err(status) if status.code() == Code::Unimplemented => return std::future::pending().await,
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

/// Handles a query the same way as the zone's REST API.
async fn handle_query(handler: &ProxyQueryHandler, query: Query) -> QueryResult {
    let result = match query.subject {
        Some(subject) => handler.query(subject, None).await,
        None => Err(Problem::bad_request(format!(
            "zone {} does not support this query because it is older than the global control plane",
            handler.zone
        ))),
    };
    let (status, body) = into_parts(result.into_response()).await;
    if body.len() + ENVELOPE_BYTES <= MAX_MESSAGE_BYTES {
        return query_result(query.id, status, body);
    }
    let problem = Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "Response too large",
        format!(
            "the response ({} MiB) is too large to forward through the global control plane. Query zone {} directly with --context ZONE",
            body.len() >> 20,
            handler.zone
        ),
    );
    let (status, body) = into_parts(problem.into_response()).await;
    query_result(query.id, status, body)
}

async fn into_parts(response: Response) -> (StatusCode, Vec<u8>) {
    let status = response.status();
    // Cannot fail, because the body is in memory.
    let body = to_bytes(response.into_body(), usize::MAX).await;
    (status, body.unwrap_or_default().to_vec())
}

fn query_result(id: u64, status: StatusCode, body: Vec<u8>) -> QueryResult {
    QueryResult {
        id,
        status: status.as_u16().into(),
        body,
    }
}
