//! Reports blocked reconciler work in `torii status`.

use torii_api_types::status::ReportedProblem;
use torii_reconcile::BlockedItem;

/// Reports a reconciler's blocked work as a problem.
pub fn blocked_problem(item: BlockedItem) -> ReportedProblem {
    let resource = item.blocked.resource;
    ReportedProblem {
        resource: resource.map_or_else(
            || format!("reconciler {}", item.reconciler),
            |resource| resource.to_string(),
        ),
        reason: item.blocked.reason,
        ..ReportedProblem::default()
    }
}
