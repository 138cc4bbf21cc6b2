//! `GET /torii/gateway-api/status`: streams the status of Gateway API objects as newline-delimited
//! JSON.
//!
//! A watcher has no queue. Each line is the difference between the statuses that it was last sent
//! and the current ones, so a slow watcher holds up nobody.

use axum::Extension;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{Stream, stream};
use http::header::CONTENT_TYPE;
use tokio::sync::watch;
use torii_api_types::gateway_api::{StatusEvent, StatusMap};
use torii_auth::Action;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;
use utoipa_axum::routes;

use crate::authn::authz::reports::ReportFilter;
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Request extension with the current statuses, which are `None` until they are known.
#[derive(Clone, Debug)]
pub struct PublishedStatuses(pub watch::Receiver<Option<StatusMap>>);

/// Returns the route. Its handler requires a [`PublishedStatuses`] extension.
pub fn routes() -> Routes {
    Routes::new().route(Action::ReadScopedStatus, || routes!(watch_status))
}

/// Streams the status of Gateway API objects: first all of them, then each change.
///
/// A zone gives its own view. The global control plane sums up the zones that serve each object.
#[utoipa::path(
    get, path = "/torii/gateway-api/status", operation_id = "watchGatewayApiStatus", tag = "Status",
    responses(
        (
            status = 200, description = "A stream that does not end.",
            body = [StatusEvent], content_type = "application/x-ndjson"
        ),
    ),
)]
async fn watch_status(
    Extension(statuses): Extension<PublishedStatuses>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let (api, caller) = (request.api.clone(), request.identity.clone());
    let lines = lines(statuses.0, move || api.report_filter(&caller));
    let body = Body::from_stream(request.while_authorized(lines));
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

fn lines(
    mut statuses: watch::Receiver<Option<StatusMap>>,
    filter: impl Fn() -> Option<ReportFilter>,
) -> impl Stream<Item = Result<Bytes, serde_json::Error>> {
    statuses.mark_changed();
    stream::unfold(
        (statuses, None, filter),
        |(mut statuses, sent, filter)| async move {
            loop {
                statuses.changed().await.ok()?;
                let Some(current) = statuses.borrow_and_update().clone() else {
                    continue;
                };
                let mut event = StatusEvent::between(sent.as_ref(), &current);
                if let Some(filter) = filter() {
                    event.changes.retain(|change| {
                        let name =
                            NamespacedName::new(&change.namespace, &change.name).resource_name();
                        filter.shows(&ResourceKey::new(&change.kind, "", &name), "")
                    });
                }
                if event.full || !event.changes.is_empty() {
                    let line = serde_json::to_vec(&event).map(|mut line| {
                        line.push(b'\n');
                        Bytes::from(line)
                    });
                    return Some((line, (statuses, Some(current), filter)));
                }
            }
        },
    )
}
