//! Handles config dump and explain queries, from the zone's REST API or forwarded by the global
//! control plane.

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse as _, Response};

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{AdminPage, AdminRequest, ConfigForm};

use crate::api::access::ZoneAccess;
use crate::api::plan::ZonePlanner;
use crate::engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::proxies::admin_stream::AdminStreams;

/// Handles queries about the zone's proxies. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ProxyQueryHandler {
    /// Zone name.
    pub(crate) zone: Arc<str>,
    pub(crate) status_table: torii_ads::ProxyStatusTable,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) snapshots: SnapshotCache,
    pub(crate) endpoint_health: EndpointHealthTracker,
    pub(crate) admin_streams: AdminStreams,
    pub(crate) planner: ZonePlanner,
    pub(crate) traffic: crate::traffic::TrafficCounters,
    pub(crate) access: Arc<ZoneAccess>,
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
                if matches!(form, ConfigForm::Dump | ConfigForm::DumpWithEndpoints) {
                    let request = AdminRequest {
                        page: AdminPage::ConfigDump.into(),
                        include_eds: form == ConfigForm::DumpWithEndpoints,
                        ..AdminRequest::default()
                    };
                    if let Some(live) = self.live_response(&proxy, request).await? {
                        return Ok(live);
                    }
                }
                self.config_response(proxy, form).await
            }
            Subject::Admin(target) => {
                let proxy = ProxyId {
                    mesh: target.mesh,
                    name: target.name,
                };
                let live = self.live_response(&proxy, target.request.unwrap_or_default());
                live.await?.ok_or_else(|| self.no_admin_stream(&proxy))
            }
            Subject::Plan(query) => Ok(Json(self.planner.answer(query).await?).into_response()),
            Subject::Failures(body) => {
                let query = serde_json::from_slice(&body)
                    .map_err(|error| Problem::bad_request(format!("invalid query: {error}")))?;
                Ok(Json(self.failed_requests(&query).await).into_response())
            }
            Subject::Routes(target) => self.route_list(target).await,
            Subject::KeyUsers(key) => {
                let key = ResourceKey::new(&key.kind, &key.mesh, &key.name);
                Ok(Json(self.key_users(&key)).into_response())
            }
            Subject::Connection(_) => {
                Ok(Json(self.access.connection(&self.engine.overlay.view())).into_response())
            }
        }
    }
}
