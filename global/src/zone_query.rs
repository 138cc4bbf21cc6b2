//! Forwards queries about a proxy to its zone, through whichever node the zone is connected to.

mod connection;
mod explain;
mod failures;
mod key_users;
mod peer;
mod plan;
mod select_zone;
mod streams;

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use tokio::time::timeout_at;
use tonic::Request;

use torii_api::Problem;
use torii_api_types::status::ReportedZone;
use torii_cluster::dial::Dialer;
use torii_runtime::clock;
use torii_status_proto::status::v1::query_peer_client::QueryPeerClient;
use torii_status_proto::status::v1::query_peer_server::QueryPeerServer;
use torii_status_proto::status::v1::{Query, QueryResult, ZoneQuery};
use torii_store::{Member, Store};

use crate::status::gossip::SharedStatus;

pub(crate) use connection::routes;
pub(crate) use streams::{ZoneQueryStream, ZoneQueryStreams};

/// How long to wait for a zone's response. Dumping an Envoy configuration with thousands of routes
/// takes seconds.
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of zones that one request queries at a time.
const MAX_CONCURRENT_ZONES: usize = 16;
/// How long after a disconnect a query still waits for the zone.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a forwarded response, in bytes: the limit for a zone's response plus the
/// envelope.
const MAX_RESPONSE_BYTES: usize = 11 << 20;

/// Routes queries to zones. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ZoneQueryRouter {
    /// Name of this node.
    pub(crate) node: Arc<str>,
    pub(crate) store: Store,
    pub(crate) shared: SharedStatus,
    pub(crate) dialer: Dialer,
    /// Query streams of the zones connected to this node.
    pub(crate) streams: ZoneQueryStreams,
}

impl ZoneQueryRouter {
    /// Returns the gRPC service that handles queries forwarded by other nodes.
    pub(crate) fn service(&self) -> QueryPeerServer<ZoneQueryStreams> {
        QueryPeerServer::new(self.streams.clone())
    }

    /// Returns all zones, sorted by name.
    fn zones(&self) -> Vec<ReportedZone> {
        self.shared.all_zones(&self.store.view())
    }

    /// Queries a zone and returns the response that its own REST API would give.
    ///
    /// # Errors
    /// Fails if the zone is disconnected, does not accept queries, or times out.
    async fn query_zone(&self, zone: &ReportedZone, query: Query) -> Result<QueryResult, Problem> {
        let zone = &self.after_reconnect(zone).await;
        let name = &zone.name;
        torii_audit::note::zone(name);
        if zone.connected != Some(true) {
            let reason = format!(
                "zone {name} is not connected to the global control plane. Query the zone directly with --context ZONE"
            );
            // A node that has just started may not have the zone's status yet, so let the client
            // retry.
            return Err(if zone.disconnect_reason.is_empty() {
                Problem::unavailable(reason)
            } else {
                bad_gateway(reason)
            });
        }
        let pending = async {
            if zone.node == *self.node {
                self.streams.query_zone(name, query).await
            } else {
                self.forward_to_peer(&zone.node, name, query).await
            }
        };
        match tokio::time::timeout(QUERY_TIMEOUT, pending).await {
            Ok(result) => {
                result.map_err(|reason| Problem::unavailable(format!("zone {name}: {reason}")))
            }
            Err(_) => Err(bad_gateway(format!("query to zone {name} timed out"))),
        }
    }

    /// Returns the zone's status, after waiting for it to reconnect if it has only just
    /// disconnected. Zones reconnect routinely, for example to resync or when a node restarts.
    async fn after_reconnect(&self, zone: &ReportedZone) -> ReportedZone {
        let now = u64::try_from(clock::now().as_millisecond()).unwrap_or_default();
        let absent = Duration::from_millis(now.saturating_sub(zone.disconnected_at_unix_ms));
        let deadline = tokio::time::Instant::now() + RECONNECT_TIMEOUT.saturating_sub(absent);
        let mut changes = self.shared.subscribe();
        let mut current = zone.clone();
        while current.connected != Some(true) {
            let mut zones = self.shared.zones(std::iter::once(&*zone.name)).into_iter();
            match zones.find(|latest| latest.name == zone.name && latest.connected == Some(true)) {
                Some(connected) => current = connected,
                None if matches!(timeout_at(deadline, changes.changed()).await, Ok(Ok(()))) => {}
                None => break,
            }
        }
        current
    }

    /// Forwards a query to the node that the zone is connected to.
    async fn forward_to_peer(
        &self,
        node: &str,
        zone: &str,
        query: Query,
    ) -> Result<QueryResult, String> {
        let members = self.store.members().borrow().clone();
        let address = members
            .nodes
            .iter()
            .find(|member| member.name == node)
            .ok_or_else(|| format!("node {node} is no longer a member"))?;
        let channel = self
            .dialer
            .channel(&Member::new(node, &address.address))
            .map_err(|error| error.to_string())?;
        let mut client =
            QueryPeerClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let query = ZoneQuery {
            zone: zone.to_owned(),
            query: Some(query),
        };
        let result = client
            .forward(Request::new(query))
            .await
            .map_err(|status| format!("node {node}: {}", status.message()))?;
        Ok(result.into_inner())
    }
}

/// Returns a 502. Unlike a 503, it does not make the client retry on every node before it reports
/// the error.
fn bad_gateway(reason: String) -> Problem {
    Problem::new(StatusCode::BAD_GATEWAY, "Zone unreachable", reason)
}

/// Converts a zone's query result to an HTTP response.
fn to_http_response(result: QueryResult) -> Result<axum::response::Response, Problem> {
    use axum::http::header::CONTENT_TYPE;
    use axum::response::IntoResponse as _;

    let status = u16::try_from(result.status)
        .ok()
        .and_then(|status| StatusCode::from_u16(status).ok())
        .ok_or_else(|| Problem::internal("Invalid response from zone"))?;
    let content_type = if result.plain_text {
        "text/plain; charset=utf-8"
    } else {
        "application/json"
    };
    let headers = [(CONTENT_TYPE, content_type)];
    Ok((status, headers, result.body).into_response())
}
