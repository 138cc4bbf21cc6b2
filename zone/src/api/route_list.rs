//! Serves the routes of a gateway from the IR that its proxies were rendered from.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use torii_api::Problem;
use torii_index::ProxyId;
use torii_runtime::blocking_pool;
use torii_status_proto::status::v1::RoutesQuery;
use torii_translate::Translator;

use crate::api::proxy_query::ProxyQueryHandler;
use crate::health::endpoint_health::add_backend_health;

const TITLE: &str = "Could not list the routes";
const MAX_PAGE_SIZE: u32 = 200;

impl ProxyQueryHandler {
    /// Returns a page of a gateway's routes, with the endpoint health that the proxy reports.
    ///
    /// # Errors
    /// Returns 404 if the proxy is not a builtin gateway of this zone.
    pub(crate) async fn route_list(&self, query: RoutesQuery) -> Result<Response, Problem> {
        let id = ProxyId {
            mesh: query.mesh,
            name: query.name,
        };
        let (view, rendered) = self.engine.gateway(id.clone()).await.ok_or_else(|| {
            let detail = format!("zone {} has no builtin gateway {id}", self.zone);
            Problem::new(StatusCode::NOT_FOUND, TITLE, detail)
        })?;
        let end = query.offset.saturating_add(query.size.min(MAX_PAGE_SIZE));
        let page = query.offset as usize..end as usize;
        let health = self.endpoint_health.clone();
        let backends = self.engine.status().borrow().backends.clone();
        let rollout = self.engine.rollout_of(&id);
        let list = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, move || {
            let gateway =
                rendered.unwrap_or_else(|| Translator::default().translate(&view).gateway);
            let mut list = torii_explain::list_routes(&gateway, &query.search, page);
            list.rollout = rollout;
            for route in &mut list.routes {
                add_backend_health(&mut route.backends, &health, &id);
                for trace in &mut route.backends {
                    backends.describe(&id, &gateway, trace);
                }
            }
            list
        });
        Ok(axum::Json(list.await?).into_response())
    }
}
