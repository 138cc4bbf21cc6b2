//! `GET /torii/traffic/failures`.

use std::cmp::Reverse;

use axum::response::Response;
use futures::future::BoxFuture;
use http::StatusCode;
use torii_api_types::traffic::{FailureList, FailureQuery, route_key};

use crate::authn::request::AuthenticatedRequest;
use crate::server::json;
use crate::server::problem::Problem;

/// Finds recent failed requests, in one zone or in all.
pub trait FailureSource: Send + Sync {
    /// Returns at least the newest of each route, up to the query's limit, in any order. The caller may not
    /// be allowed to read those of the other routes.
    fn failures<'a>(&'a self, query: &'a FailureQuery) -> BoxFuture<'a, FailureList>;
}

/// Lists recent failed requests, each with its route, its endpoint or policy, and the cause.
///
/// It has only those of the routes that the caller may read.
#[utoipa::path(
    get,
    path = "/torii/traffic/failures",
    operation_id = "listFailures",
    tag = "Inspection",
    params(FailureQuery),
    responses((status = 200, description = "The newest failed requests.", body = FailureList)),
)]
pub(crate) async fn list(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let query: FailureQuery = super::parse_query(&request)?;
    let mut list = match &request.api.failures {
        Some(source) => source.failures(&query).await,
        None => FailureList::default(),
    };
    if let Some(filter) = request.api.report_filter(&request.identity) {
        list.requests.retain_mut(|failure| {
            failure.policies.retain(|policy| {
                let key = torii_resource::ResourceKey::new(&policy.kind, "", &policy.name);
                filter.shows(&key, &failure.zone)
            });
            filter.shows_stored(&route_key(&failure.mesh, &failure.route), &failure.zone)
        });
    }
    list.requests.sort_by_key(|failure| Reverse(failure.time));
    list.requests.truncate(query.limit());
    Ok(json::response(StatusCode::OK, &list))
}
