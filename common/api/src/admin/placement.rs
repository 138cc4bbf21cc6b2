//! Keeps what `torii-kube` knows about the nodes and availability zones of the control plane's members.

use axum::response::Response;
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_store::View;

use super::maintenance::put_text;
use crate::{AuthenticatedRequest, Problem};

const METADATA_KEY: &str = "placement-warning";

/// Returns a warning if the loss of one node or availability zone would take the quorum.
pub fn problem(view: &View) -> Option<ReportedProblem> {
    let reason = String::from_utf8_lossy(view.metadata_value(METADATA_KEY)?);
    Some(ReportedProblem {
        subject: "control plane".to_owned(),
        ..ReportedProblem::warning(ProblemCode::NotFaultTolerant, reason)
    })
}

/// Records which node or availability zone of Kubernetes holds the quorum of the control plane.
///
/// Status shows the text as a warning, until an empty string clears it.
#[utoipa::path(
    put, path = "/torii/placement-warning", operation_id = "putPlacementWarning", tag = "Maintenance",
    request_body(content((String = "application/json"))),
    responses((status = 204, description = "The warning is stored.")),
)]
pub(crate) async fn put_warning(request: AuthenticatedRequest) -> Result<Response, Problem> {
    put_text(request, METADATA_KEY, ("Placement", "warning")).await
}
