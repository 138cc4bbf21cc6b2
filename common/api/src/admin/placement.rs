//! Keeps what `torii-kube` knows about the nodes and availability zones of the control plane and the gateways.

use axum::response::Response;
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_store::View;

use super::maintenance::put_text;
use crate::{AuthenticatedRequest, Problem};

const METADATA_KEY: &str = "placement-warning";

/// Returns a warning for each node or availability zone whose loss would take the quorum, or all pods of a kind.
pub fn problems(view: &View) -> Vec<ReportedProblem> {
    let text = view
        .metadata_value(METADATA_KEY)
        .cloned()
        .unwrap_or_default();
    let warning = |line: &str| ReportedProblem {
        subject: "Kubernetes".to_owned(),
        ..ReportedProblem::warning(ProblemCode::NotFaultTolerant, line)
    };
    String::from_utf8_lossy(&text)
        .lines()
        .map(warning)
        .collect()
}

/// Records which node or availability zone of Kubernetes holds a quorum, or all pods of a gateway.
///
/// Status shows each line of the text as a warning, until an empty string clears it.
#[utoipa::path(
    put, path = "/torii/placement-warning", operation_id = "putPlacementWarning", tag = "Maintenance",
    request_body(content((String = "application/json"))),
    responses((status = 204, description = "The warning is stored.")),
)]
pub(crate) async fn put_warning(request: AuthenticatedRequest) -> Result<Response, Problem> {
    put_text(request, METADATA_KEY, ("Placement", "warning")).await
}
