//! Explanation of what a proxy of this zone does with a request, a gateway or one beside an application: for `torii explain`.
//!
//! Asks the engine for the proxy's view, as it stands, whether an Envoy is connected or not. What one that is has told of
//! the endpoints is added. Decides nothing.

use std::fmt::Display;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;

use torii_api::Problem;
use torii_render::{ExplainRequest, GatewaySelectorError, OutboundQuery, explain, explain_client};
use torii_runtime::blocking_pool;

use crate::api::proxy_query::ProxyQueryHandler;
use crate::health::endpoint_health::{fill_in, fill_in_client};

const TITLE: &str = "Could not explain the request";

impl ProxyQueryHandler {
    /// Explains what a gateway does with a request. The question is an [`ExplainRequest`] as JSON.
    ///
    /// # Errors
    /// 404 when the zone has no such gateway, 400 when several could be meant or the question is none.
    pub(crate) async fn explain(&self, question: &[u8]) -> Result<Response, Problem> {
        let ExplainRequest { which, request } = read(question)?;
        let view = self.engine.look(move |index| which.view(index)).await;
        let view = view.ok_or_else(|| Problem::internal(TITLE))?;
        let view = view.map_err(|error| match error {
            GatewaySelectorError::Nobody(_) => self.absent(&error),
            GatewaySelectorError::Several(_) => Problem::bad_request(error.to_string()),
        })?;
        let backends = self.backends.clone();
        explained(move || {
            let mut explanation = explain(&view, &request);
            fill_in(&mut explanation, &backends, &view.proxy.id);
            explanation
        })
        .await
    }

    /// Explains what becomes of a request of an application. The question is a [`OutboundQuery`] as JSON.
    ///
    /// # Errors
    /// 404 when the zone has no such proxy, 400 when the question is none.
    pub(crate) async fn explain_client(&self, question: &[u8]) -> Result<Response, Problem> {
        let question: OutboundQuery = read(question)?;
        let asked = question.clone();
        let scene = self.engine.look(move |index| asked.scene(index)).await;
        let scene = scene.ok_or_else(|| Problem::internal(TITLE))?;
        let scene = scene.map_err(|error| self.absent(&error))?;
        let backends = self.backends.clone();
        explained(move || {
            let mut explanation = explain_client(&scene, &question);
            fill_in_client(&mut explanation, &backends, &scene.view.proxy.id);
            explanation
        })
        .await
    }

    pub(crate) fn absent(&self, why: &impl Display) -> Problem {
        let detail = format!("zone {}: {why}", self.zone);
        Problem::new(StatusCode::NOT_FOUND, TITLE, detail)
    }
}

fn read<T: DeserializeOwned>(question: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(question).map_err(|error| {
        Problem::bad_request(format!("the body is no question about a request: {error}"))
    })
}

/// The answer of what may take a while: there may be thousands of routes. Everybody may ask, and proxies do not wait for it.
async fn explained<T: Serialize + Send + 'static>(
    explain: impl FnOnce() -> T + Send + 'static,
) -> Result<Response, Problem> {
    let explanation = blocking_pool::run(blocking_pool::SMALL + 1, explain).await?;
    Ok(axum::Json(explanation).into_response())
}
