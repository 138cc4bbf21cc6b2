//! Serves `torii explain`: how a gateway or sidecar of this zone routes a request.
//!
//! It evaluates the engine's current view of the proxy, and corrects the result with the state of
//! the proxies and the endpoint health that they report.

use std::fmt::Display;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;

use torii_ads::{ProxyStatus, ProxyStatusTable};
use torii_api::Problem;
use torii_api_types::explain::{ExplainRequest, OutboundQuery};
use torii_api_types::status::ProblemCode;
use torii_explain::{
    GatewaySelectorError, Observations, OutboundContext, explain_observed, explain_outbound,
    matching_gateways, select_gateway,
};
use torii_index::{GatewayView, ProxyId};
use torii_ir::Endpoint;
use torii_pipeline::render_gateway;
use torii_runtime::{blocking_pool, clock};

use crate::api::proxy_query::ProxyQueryHandler;
use crate::health::endpoint_health::{add_health, add_outbound_health};

const TITLE: &str = "Could not explain the request";

impl ProxyQueryHandler {
    /// Explains how a gateway routes a request. `query` is an [`ExplainRequest`] as JSON.
    ///
    /// # Errors
    /// Returns 404 if no gateway matches, and 400 if several match or the query is malformed.
    pub(crate) async fn explain(&self, query: &[u8]) -> Result<Response, Problem> {
        let ExplainRequest { selector, request } = parse_query(query)?;
        let statuses = self.status_table.clone();
        let engine = self.engine.clone();
        // A canary answers only if it is named, or if no other replica works.
        let is_working = move |id: &ProxyId| {
            let status = statuses.get(id);
            status.is_some_and(|status| proxy_failure(id, &status).is_none())
                && engine.rollout_of(id).is_none()
        };
        let found = self
            .engine
            .query(move |index| (matching_gateways(index, &selector, is_working), selector))
            .await;
        let (found, selector) = found.ok_or_else(|| Problem::internal(TITLE))?;
        let select = move || (select_gateway(found, &selector, &request), request);
        let (view, request) =
            blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, select).await?;
        let view = view.map_err(|error| match error {
            GatewaySelectorError::NotFound(_) => self.not_found(&error),
            GatewaySelectorError::Ambiguous(_) | GatewaySelectorError::NoListener(_) => {
                Problem::bad_request(error.to_string())
            }
        })?;
        let id = view.proxy.id.clone();
        let rollout = self.engine.rollout_of(&view.proxy.id);
        let served = self
            .engine
            .query_version(Some(id.clone()), move |index| index.view(&id));
        let view = served.await.flatten().unwrap_or(view);
        let canary_note = if rollout.is_none() {
            self.canary_note(&view).await
        } else {
            None
        };
        let traffic = self.engine.traffic_health.clone();
        let proxy = view.proxy.id.to_string();
        let missing_reports = traffic
            .problems()
            .into_iter()
            .find(|problem| {
                problem.proxy == proxy && problem.code == ProblemCode::ReportInvalid.as_str()
            })
            .map(|problem| format!("proxy {proxy}: {}", problem.reason));
        let endpoint_health = self.endpoint_health.clone();
        let statuses = self.status_table.clone();
        let backends = self.engine.status().borrow().backends.clone();
        let withheld = self
            .engine
            .status()
            .borrow()
            .withheld
            .get(&view.proxy.id)
            .cloned();
        run_explain(move || {
            let id = &view.proxy.id;
            let status = statuses.get(id).unwrap_or_default();
            let rendered = render_gateway(&view);
            let observed = Observations {
                now: Some(clock::now().as_second()),
                assumes_endpoints: false,
                proxy_failure: proxy_failure(id, &status).or(missing_reports),
                diagnostics: [
                    rendered.errors,
                    rendered.notes,
                    withheld.unwrap_or_default(),
                ]
                .concat(),
                rejections: status
                    .rejections
                    .into_iter()
                    .filter(|rejection| !rejection.is_served_without_logs)
                    .map(|rejection| (rejection.resource, rejection.message))
                    .collect(),
                endpoint_failure: Some(&|to, endpoint| {
                    sidecar_failure(&statuses, endpoint)
                        .or_else(|| backends.endpoint_failure(id, to, endpoint))
                }),
                is_passed_over: Some(&|to, endpoint| {
                    sidecar_failure(&statuses, endpoint).is_some()
                        || backends.is_passed_over(id, to, endpoint)
                }),
                route_failure: Some(&|gateway, route| backends.rule_failure(gateway, route, None)),
            };
            let mut explanation = explain_observed(&view, &request, &observed);
            explanation.rollout = rollout;
            explanation.notes.extend(canary_note);
            add_health(&mut explanation, &endpoint_health, &view.proxy.id);
            explanation
        })
        .await
    }

    /// Names a replica of the same gateway that serves the candidate of a rollout, if there is one.
    async fn canary_note(&self, view: &GatewayView) -> Option<String> {
        let engine = self.engine.clone();
        let proxy = view.proxy.id.clone();
        let found = self.engine.query(move |index| {
            let gateway = index.served_gateway(&proxy);
            index.proxies().find_map(|id| {
                let rollout = engine.rollout_of(id)?;
                (id.mesh == proxy.mesh && index.served_gateway(id) == gateway).then(|| {
                    format!("proxy {id} serves the candidate of rollout {rollout}; pass --proxy {} to explain that version", id.name)
                })
            })
        });
        found.await.flatten()
    }

    /// Explains how a sidecar routes an outbound request. `query` is an [`OutboundQuery`] as JSON.
    ///
    /// # Errors
    /// Returns 404 if the proxy does not exist, and 400 if the query is malformed.
    pub(crate) async fn explain_outbound(&self, query: &[u8]) -> Result<Response, Problem> {
        let query: OutboundQuery = parse_query(query)?;
        let engine_query = query.clone();
        let context = self
            .engine
            .query(move |index| OutboundContext::new(index, &engine_query))
            .await
            .ok_or_else(|| Problem::internal(TITLE))?
            .map_err(|error| self.not_found(&error))?;
        let endpoint_health = self.endpoint_health.clone();
        let statuses = self.status_table.clone();
        let backends = self.engine.status().borrow().backends.clone();
        run_explain(move || {
            let id = &context.view.proxy.id;
            let observed = Observations {
                proxy_failure: proxy_failure(id, &statuses.get(id).unwrap_or_default()),
                endpoint_failure: Some(&|to, endpoint| {
                    sidecar_failure(&statuses, endpoint)
                        .or_else(|| backends.endpoint_failure(id, to, endpoint))
                }),
                ..Observations::default()
            };
            let mut explanation = explain_outbound(&context, &query, &observed);
            add_outbound_health(&mut explanation, &endpoint_health, &context.view.proxy.id);
            explanation
        })
        .await
    }

    pub(crate) fn not_found(&self, reason: &impl Display) -> Problem {
        let detail = format!("zone {}: {reason}", self.zone);
        Problem::new(StatusCode::NOT_FOUND, TITLE, detail)
    }
}

/// Returns why a proxy may not be serving its configuration.
fn proxy_failure(id: &ProxyId, status: &ProxyStatus) -> Option<String> {
    let state = match &status.disconnect_reason {
        _ if status.connected && status.unresponsive => "is unresponsive".to_owned(),
        _ if status.connected => {
            return Some(format!("proxy {id}: {}", status.stall_reason.as_ref()?));
        }
        Some(reason) => format!("is not connected ({reason})"),
        None => "is not connected".to_owned(),
    };
    Some(format!(
        "proxy {id} {state}; check that it is running, and its log"
    ))
}

/// Returns why the proxy in front of an endpoint is down. An endpoint need not have one.
fn sidecar_failure(statuses: &ProxyStatusTable, endpoint: &Endpoint) -> Option<String> {
    let id = ProxyId::from_key(&endpoint.source.resource.key())?;
    proxy_failure(&id, &statuses.get(&id)?)
}

fn parse_query<T: DeserializeOwned>(query: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(query)
        .map_err(|error| Problem::bad_request(format!("invalid explain request: {error}")))
}

/// Runs `explain` on the bounded blocking pool. It is slow with thousands of routes and any user
/// can request it, so it must not delay xDS.
async fn run_explain<T: Serialize + Send + 'static>(
    explain: impl FnOnce() -> T + Send + 'static,
) -> Result<Response, Problem> {
    let explanation = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, explain).await?;
    Ok(axum::Json(explanation).into_response())
}
