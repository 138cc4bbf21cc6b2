//! `GET /torii/audit`: who changed what, a page at a time, with what is needed to verify the chain.

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use torii_auth::Action;
use torii_resource::Revision;
use torii_store::Digest;
use torii_store::state::audit::AuditRecord;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::{stamped, view};
use crate::server::problem::{Problem, title};
use crate::{server::http_errors, server::json};

/// Records of one answer, unless the caller wants fewer.
const PAGE: usize = 1000;

/// A part of the trail.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditPage {
    /// Chain value in front of the first record.
    pub before: Digest,
    /// Consecutive records, the oldest first.
    pub records: Vec<AuditRecord>,
    /// Whether there are records after these.
    pub more: bool,
}

/// Records after the revision `after` (default: from the oldest that is kept), at most `size`.
pub(crate) async fn read(call: AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    page(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn page(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::ReadAudit)?;
    let after = Revision(number(call, "after")?.unwrap_or(0));
    let size = number(call, "size")?.map_or(PAGE, |size| usize::try_from(size).unwrap_or(PAGE));
    let view = view(call).await?;
    let trail = view.audit();
    let mut before = trail.before();
    let mut records = Vec::new();
    let mut more = false;
    for record in trail.records() {
        if record.revision <= after {
            before = record.chain;
        } else if records.len() < size.clamp(1, PAGE) {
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
    Ok(stamped(
        json::response(StatusCode::OK, &page),
        view.revision(),
    ))
}

fn number(call: &AuthenticatedRequest, name: &str) -> Result<Option<u64>, Problem> {
    let parse = |text: &str| {
        text.parse()
            .map_err(|_| Problem::invalid_field(title::LIST, name, "must be a number from 0"))
    };
    call.parameter(name).map(parse).transpose()
}
