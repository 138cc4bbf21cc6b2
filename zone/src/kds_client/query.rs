//! Answers one query of the global control plane.

use axum::body::to_bytes;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource as _;
use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_status_proto::status::v1::{Query, QueryResult};

use crate::api::proxy_query::ProxyQueryHandler;

/// Maximum number of queries handled concurrently. Others wait in the stream.
pub(super) const MAX_CONCURRENT_QUERIES: usize = 4;

/// Bytes reserved for the message envelope around a response body.
const ENVELOPE_BYTES: usize = 1 << 10;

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
