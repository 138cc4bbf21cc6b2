//! `GET /torii/audit`, which returns a page of the store's audit log with the hash needed to verify
//! its chain, and the audit event that each route causes.

use axum::response::Response;
use http::{Method, StatusCode};
pub use torii_api_types::audit::AuditPage;
use torii_api_types::parameters::{ConsistencyParameter, RevisionParameter};
use torii_audit::{EventKind, note};
use torii_auth::Action;
use torii_resource::Revision;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::{requested_view, with_revision};
use crate::server::json;
use crate::server::problem::{Problem, title};
use crate::server::routes::RestRoute;

/// Default and maximum number of records per response.
const MAX_PAGE_SIZE: usize = 1000;

/// Has every request that can change something recorded, so that a new route needs no further code.
/// Its handler may note a more specific kind.
pub(crate) fn note_route(route: &RestRoute) {
    match (&route.method, route.action) {
        // Explaining a request is a POST that only reads.
        (&Method::GET, _) | (_, Action::ReadProxyConfig | Action::ReadScopedStatus) => {}
        (_, Action::WriteResource(_)) => note::kind(EventKind::Write),
        _ => note::kind(EventKind::Admin),
    }
}

/// Returns a page of the audit log.
#[utoipa::path(
    get, path = "/torii/audit", operation_id = "listAuditRecords", tag = "Maintenance",
    params(
        ("after" = Option<u64>, Query, description = "Starts after this revision."),
        ("size" = Option<u64>, Query, description = "Maximum number of records, up to 1,000."),
        ConsistencyParameter, RevisionParameter,
    ),
    responses(
        (status = 200, description = "The records, oldest first.", body = AuditPage),
        (status = 410),
    ),
)]
pub(crate) async fn read(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ReadAudit)?;
    let after = Revision(integer_parameter(&request, "after")?.unwrap_or(0));
    let size = integer_parameter(&request, "size")?.map_or(MAX_PAGE_SIZE, |size| {
        usize::try_from(size).unwrap_or(MAX_PAGE_SIZE)
    });
    let view = requested_view(&request).await?;
    let log = view.audit();
    let mut before = log.chain_start();
    let mut records = Vec::new();
    let mut more = false;
    for record in log.records() {
        if record.revision <= after {
            before = record.chain;
        } else if records.len() < size.clamp(1, MAX_PAGE_SIZE) {
            records.push((**record).clone());
        } else {
            more = true;
            break;
        }
    }
    let page = AuditPage {
        before,
        records,
        more,
    };
    Ok(with_revision(
        json::response(StatusCode::OK, &page),
        view.revision(),
    ))
}

fn integer_parameter(request: &AuthenticatedRequest, name: &str) -> Result<Option<u64>, Problem> {
    let parse = |text: &str| {
        text.parse().map_err(|_| {
            Problem::invalid_field(title::LIST, name, "must be a non-negative integer")
        })
    };
    request.parameter(name).map(parse).transpose()
}
