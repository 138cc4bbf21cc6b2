//! Answers of the zone about its proxies: asked at its own REST API, or by its global for those who ask there.

use std::sync::Arc;

use axum::response::Response;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::question::About;

use crate::engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;

/// Sources of these answers. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ProxyQueryHandler {
    /// Name of the zone.
    pub(crate) zone: Arc<str>,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) slots: SnapshotCache,
    pub(crate) backends: EndpointHealthTracker,
}

impl ProxyQuerySource for ProxyQueryHandler {
    async fn inform(&self, about: About, zone: Option<&str>) -> Result<Response, Problem> {
        if let Some(zone) = zone.filter(|zone| **zone != *self.zone) {
            return Err(self.absent(&format_args!("another zone is meant, {zone}")));
        }
        match about {
            About::GatewayRequest(question) => self.explain(&question).await,
            About::ClientRequest(question) => self.explain_client(&question).await,
            About::Config(of) => {
                let form = of.form();
                let proxy = ProxyId {
                    mesh: of.mesh,
                    name: of.name,
                };
                self.config(proxy, form).await
            }
        }
    }
}
