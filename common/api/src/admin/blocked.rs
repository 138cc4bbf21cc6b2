//! Reports blocked reconciler work in `torii status`.

use torii_api_types::status::ReportedProblem;
use torii_reconcile::BlockedItem;

/// Problem that is the obstacle of a keeper.
pub fn blocked_problem(pending: BlockedItem) -> ReportedProblem {
    let resource = pending.obstacle.resource;
    ReportedProblem {
        resource: resource.map_or_else(
            || format!("keeper {}", pending.keeper),
            |resource| resource.to_string(),
        ),
        reason: pending.obstacle.reason,
        ..ReportedProblem::default()
    }
}
