//! The stream over which a zone responds to queries about its proxies.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_status_proto::status::v1::{AdminPage, Query, QueryResult};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::session::run_until_closed;
use super::state::KdsServerState;
use crate::zone_query::ZoneQueryStream;

/// Capacity of the outgoing query queue.
pub(super) const QUEUE_CAPACITY: usize = 1;
/// Maximum number of in-flight queries per zone, slightly more than a zone processes concurrently.
/// A zone finishes queries even after their callers give up, so a higher limit would let abandoned
/// queries starve the others.
pub(super) const MAX_IN_FLIGHT: usize = 8;

/// The message types of a zone's query stream.
pub(super) trait QueryProtocol {
    /// The only Envoy admin page that the stream serves. `None` for the zone's main query stream.
    const PAGE: Option<AdminPage> = None;
    type Request: Send + 'static;
    type Response: Send + 'static;

    /// Encodes a query, or returns an error result if the protocol cannot express it.
    fn encode_query(query: Query) -> Result<Self::Request, QueryResult>;

    /// Decodes a response. The ID is 0, which no query uses, if the response matches no query.
    fn decode_response(response: Self::Response) -> QueryResult;
}

/// The query protocol of Torii zones.
pub(super) struct ToriiQueryProtocol;

impl QueryProtocol for ToriiQueryProtocol {
    type Request = Query;
    type Response = QueryResult;

    fn encode_query(query: Query) -> Result<Query, QueryResult> {
        Ok(query)
    }

    fn decode_response(response: QueryResult) -> QueryResult {
        response
    }
}

/// Serves a stream until it ends, then sends the final status to the client.
pub(super) async fn serve<P: QueryProtocol>(
    zones: KdsServerState,
    client: AuthenticatedZone,
    registration: StreamRegistration,
    responses: Streaming<P::Response>,
    requests: mpsc::Sender<P::Request>,
    status_tx: oneshot::Sender<Status>,
) {
    let stream = zones
        .query_streams
        .open(&client.zone, P::PAGE, registration.number());
    let streaming = relay_queries::<P>(stream, responses, requests);
    let status = run_until_closed(&zones, &client, &registration, streaming).await;
    tracing::debug!(zone = %client.zone, reason = status.message(), "query stream closed");
    // The client may have disconnected already.
    let _ = status_tx.send(status);
}

async fn relay_queries<P: QueryProtocol>(
    mut stream: ZoneQueryStream,
    mut responses: Streaming<P::Response>,
    requests: mpsc::Sender<P::Request>,
) -> Status {
    let mut in_flight: BTreeMap<u64, oneshot::Sender<QueryResult>> = BTreeMap::new();
    let mut id = 0;
    loop {
        tokio::select! {
            Some(pending) = stream.next(), if in_flight.len() < MAX_IN_FLIGHT => {
                if pending.reply.is_closed() {
                    continue;
                }
                id += 1;
                let request = match P::encode_query(Query { id, ..pending.query }) {
                    Ok(request) => request,
                    Err(result) => {
                        let _ = pending.reply.send(result);
                        continue;
                    }
                };
                in_flight.insert(id, pending.reply);
                if requests.send(request).await.is_err() {
                    return Status::unavailable("the zone stopped reading queries");
                }
            }
            result = responses.message() => match result {
                // Late responses are dropped.
                Ok(Some(response)) => {
                    let result = P::decode_response(response);
                    if let Some(reply) = in_flight.remove(&result.id) {
                        let _ = reply.send(result);
                    }
                }
                Ok(None) => return Status::unavailable("the zone closed the query stream"),
                Err(status) => return status,
            },
        }
    }
}
