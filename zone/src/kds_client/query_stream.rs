//! Serves config dump and explain queries that the global control plane forwards to this zone.

use axum::body::to_bytes;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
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

use super::{KdsClient, connect, kuma_admin};
use crate::api::proxy_query::ProxyQueryHandler;

/// Maximum number of queries handled concurrently. Others wait in the stream.
pub(super) const MAX_CONCURRENT_QUERIES: usize = 4;
/// Bytes reserved for the message envelope around a response body.
const ENVELOPE_BYTES: usize = 1 << 10;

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

/// Handles a query the same way as the zone's REST API.
pub(super) async fn handle_query(handler: &ProxyQueryHandler, query: Query) -> QueryResult {
    let result = match query.subject {
        Some(subject) => handler.query(subject, None).await,
        None => Err(Problem::bad_request(format!(
            "zone {} does not support this query because it is older than the global control plane",
            handler.zone
        ))),
    };
    let result = query_result(query.id, result.into_response()).await;
    if result.body.len() + ENVELOPE_BYTES <= MAX_MESSAGE_BYTES {
        return result;
    }
    let problem = Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "Response too large",
        format!(
            "the response ({} MiB) is too large to forward through the global control plane. Query zone {} directly with --context ZONE",
            result.body.len() >> 20,
            handler.zone
        ),
    );
    query_result(query.id, problem.into_response()).await
}

async fn query_result(id: u64, response: Response) -> QueryResult {
    let (head, body) = response.into_parts();
    let content_type = head.headers.get(CONTENT_TYPE);
    // Cannot fail, because the body is in memory.
    let body = to_bytes(body, usize::MAX).await;
    QueryResult {
        id,
        status: head.status.as_u16().into(),
        body: body.unwrap_or_default().to_vec(),
        plain_text: content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/plain")),
    }
}
