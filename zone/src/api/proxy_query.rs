//! Handles config dump and explain queries, from the zone's REST API or forwarded by the global
//! control plane.

use std::sync::Arc;

use axum::response::Response;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::query::Subject;

use crate::engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;

/// Handles queries about the zone's proxies. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ProxyQueryHandler {
    /// Zone name.
    pub(crate) zone: Arc<str>,
    pub(crate) status_table: torii_ads::ProxyStatusTable,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) snapshots: SnapshotCache,
    pub(crate) endpoint_health: EndpointHealthTracker,
}

impl ProxyQuerySource for ProxyQueryHandler {
    async fn query(&self, query: Subject, zone: Option<&str>) -> Result<Response, Problem> {
        if let Some(zone) = zone.filter(|zone| **zone != *self.zone) {
            return Err(self.not_found(&format_args!("the request is for zone {zone}")));
        }
        match query {
            Subject::GatewayRequest(body) => self.explain(&body).await,
            Subject::ClientRequest(body) => self.explain_outbound(&body).await,
            Subject::Config(target) => {
                let form = target.form();
                let proxy = ProxyId {
                    mesh: target.mesh,
                    name: target.name,
                };
                self.config_response(proxy, form).await
            }
        }
    }
}
