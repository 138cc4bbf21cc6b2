//! Reports blocked reconciler work in `torii status`.

use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_reconcile::BlockedItem;

/// Reports a reconciler's blocked work as a problem.
pub fn blocked_problem(item: BlockedItem) -> ReportedProblem {
    let problem = ReportedProblem::warning(ProblemCode::ReconcilerBlocked, item.blocked.reason);
    match &item.blocked.resource {
        Some(resource) => problem.about(resource),
        None => ReportedProblem {
            subject: format!("reconciler {}", item.reconciler),
            ..problem
        },
    }
}
