//! `GET /torii/traffic` and its watch stream, and the latest traffic report of each zone.

pub(crate) mod failures;
mod summary;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Query;
use axum::response::{IntoResponse as _, Response};
use futures::stream;
use http::{StatusCode, header};
use tokio::sync::watch;

use torii_api_types::traffic::{STEP, TrafficQuery, TrafficReport};
use torii_auth::Identity;
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, Mode};
use torii_runtime::clock;
use torii_status_proto::traffic::v1::ReceivedTraffic;

use crate::api::Api;
use crate::authn::request::AuthenticatedRequest;
use crate::server::json;
use crate::server::problem::Problem;

pub use failures::FailureSource;

/// Minimum time between two lines of a watch. Each zone reports at its own time.
const MIN_WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The latest report of each zone, by name.
pub type TrafficByZone = BTreeMap<String, Arc<ReceivedTraffic>>;

/// The latest traffic report of each zone. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct ZoneTrafficReports(watch::Sender<TrafficByZone>);

impl ZoneTrafficReports {
    /// Stores a report, unless the zone has a newer one.
    pub fn insert(&self, received: Arc<ReceivedTraffic>) {
        let order = |received: &ReceivedTraffic| (received.received_unix_ms, received.ended);
        self.0.send_if_modified(|zones| {
            let stored = zones.get(&received.zone);
            let is_newer = stored.is_none_or(|stored| order(stored) <= order(&received));
            if is_newer {
                zones.insert(received.zone.clone(), received);
            }
            is_newer
        });
    }

    /// Stores a zone's own report, which is the newest even if the clock was set back.
    pub fn replace(&self, traffic: ReceivedTraffic) {
        self.0
            .send_modify(|zones| drop(zones.insert(traffic.zone.clone(), Arc::new(traffic))));
    }

    /// Removes the reports of the zones that `keep` rejects.
    pub fn retain(&self, keep: impl Fn(&str) -> bool) {
        self.0
            .send_modify(|zones| zones.retain(|zone, _| keep(zone)));
    }

    /// Returns a receiver of the reports. A report also becomes stale with time, without a change.
    pub fn subscribe(&self) -> watch::Receiver<TrafficByZone> {
        self.0.subscribe()
    }
}

impl Api {
    /// Answers a traffic query. It counts only the routes that the caller may read.
    fn traffic_report(&self, caller: &Identity, query: &TrafficQuery) -> TrafficReport {
        let reports = self.traffic.0.borrow().clone();
        let view = self.store.view();
        let zones = match &*self.mode {
            Mode::Zone(name) => vec![name.as_str()],
            Mode::Global => {
                let zones = view.list(Zone::DESCRIPTOR.name);
                zones.map(|zone| zone.key.name.as_str()).collect()
            }
        };
        summary::summarize(
            &zones,
            &reports,
            query,
            self.report_filter(caller).as_ref(),
            clock::now(),
        )
    }
}

/// Returns the request rate, outcomes and latency of gateways, listeners, routes or backends.
#[utoipa::path(
    get, path = "/torii/traffic", operation_id = "getTraffic", tag = "Inspection",
    params(TrafficQuery),
    responses((status = 200, description = "The recent traffic.", body = TrafficReport)),
)]
pub(crate) async fn read(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let report = request
        .api
        .traffic_report(&request.identity, &parse_query(&request)?);
    Ok(json::response(StatusCode::OK, &report))
}

/// Streams the traffic of gateways, one complete report per line.
#[utoipa::path(
    get, path = "/torii/traffic/watch", operation_id = "watchTraffic", tag = "Inspection",
    params(TrafficQuery),
    responses(
        (
            status = 200, description = "The current report, then one for each change, at most one per second.",
            body = [TrafficReport], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(crate) async fn follow(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let query: TrafficQuery = parse_query(&request)?;
    let state = (request.api.clone(), request.identity.clone(), query, None);
    let lines = stream::unfold(state, |(api, caller, query, changes)| async move {
        let mut changes: watch::Receiver<_> = match changes {
            None => api.traffic.subscribe(),
            Some(changes) => next_change(changes).await,
        };
        changes.mark_unchanged();
        let line =
            serde_json::to_string(&api.traffic_report(&caller, &query)).map(|line| line + "\n");
        Some((line, (api, caller, query, Some(changes))))
    });
    let body = Body::from_stream(request.while_authorized(lines));
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

async fn next_change(
    mut changes: watch::Receiver<TrafficByZone>,
) -> watch::Receiver<TrafficByZone> {
    tokio::time::sleep(MIN_WATCH_INTERVAL).await;
    // Without any report, only the ages change.
    let _ = tokio::time::timeout(STEP, changes.changed()).await;
    changes
}

fn parse_query<T: serde::de::DeserializeOwned>(
    request: &AuthenticatedRequest,
) -> Result<T, Problem> {
    let query = Query::try_from_uri(&request.uri);
    let Query(query) = query.map_err(|error| Problem::bad_request(error.body_text()))?;
    Ok(query)
}
