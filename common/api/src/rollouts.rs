//! Staged rollouts on the control plane that will store their change (decision 049): their admission,
//! their endpoints, and the reconciler that advances and completes them.

pub(crate) mod admission;
pub(crate) mod commands;
mod duplicates;
pub(crate) mod read;
mod reconciler;
pub(crate) mod requirements;
mod secrets;

use std::time::Duration;

use torii_auth::Action;
use torii_resource::Access;
use utoipa_axum::routes;

use crate::resources::batch::start_rollout;
use crate::server::routes::Routes;

pub use read::wait_for_record;
pub use reconciler::RolloutReconciler;

/// How often the reports of the zones are read while a rollout runs. Each zone sends one every second, so
/// waiting for changes would mean more work in a large fleet.
const REPORT_INTERVAL: Duration = Duration::from_millis(400);

/// Returns the routes. Their handlers require an [`InsightSource`](crate::inspect::InsightSource) extension.
pub fn routes() -> Routes {
    const WRITE: Action = Action::WriteResource(Access::Open);
    Routes::new()
        .route(WRITE, || routes!(start_rollout::start))
        .route(WRITE, || routes!(commands::command))
        .route(Action::ReadScopedStatus, || routes!(read::list))
        .route(Action::ReadScopedStatus, || routes!(read::watch))
        .route(Action::ReadScopedStatus, || routes!(read::get))
        .route(Action::ReadScopedStatus, || routes!(read::changes))
}
