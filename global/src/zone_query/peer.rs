//! Handles queries that other nodes forward to the zones connected to this node.

use tonic::{Request, Response, Status};

use torii_status_proto::status::v1::query_peer_server::QueryPeer;
use torii_status_proto::status::v1::{QueryResult, ZoneQuery};

use super::streams::ZoneQueryStreams;

#[tonic::async_trait]
impl QueryPeer for ZoneQueryStreams {
    async fn forward(&self, request: Request<ZoneQuery>) -> Result<Response<QueryResult>, Status> {
        let ZoneQuery { zone, query } = request.into_inner();
        let query = query.unwrap_or_default();
        let result = Self::query_zone(self, &zone, query).await;
        result.map(Response::new).map_err(Status::unavailable)
    }
}
