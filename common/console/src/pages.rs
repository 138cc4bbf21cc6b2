//! The pages. Names are query parameters, because they can contain any character.

mod confirmation;
mod editor;
mod envoy_admin;
mod examples;
mod explain;
mod failures;
mod gateway;
mod history;
mod overview;
mod proxy;
mod resource;
mod resources;
mod rollout;
mod routes;
mod topology;
mod zone;

use axum::Router;
use axum::routing::get;

use crate::Port;
use crate::page::ConsoleError;

/// Returns the routes that need a session.
pub(crate) fn routes() -> Router<Port> {
    Router::new()
        .route("/gui", get(overview::page))
        .route("/gui/", get(overview::page))
        .route("/gui/gateways", get(gateway::list))
        .route("/gui/gateway", get(gateway::page))
        .route("/gui/failures", get(failures::list))
        .route("/gui/zones", get(zone::list))
        .route("/gui/zone", get(zone::page))
        .route("/gui/proxy", get(proxy::page))
        .route("/gui/proxy/config", get(proxy::config))
        .route("/gui/topology", get(topology::page))
        .route("/gui/resources", get(resources::list))
        .route("/gui/resource", get(resource::page))
        .route(
            "/gui/resource/delete",
            get(resource::confirm_delete).post(resource::delete),
        )
        .route("/gui/edit", get(editor::open).post(editor::submit))
        .route("/gui/explain", get(explain::page).post(explain::submit))
        .route("/gui/rollouts", get(rollout::list))
        .route("/gui/rollout", get(rollout::page).post(rollout::submit))
        .route("/gui/history", get(history::list))
        .route("/gui/revision", get(history::revision))
        .route("/gui/undo", get(history::confirm_undo).post(history::undo))
        .route("/gui/{*unknown}", get(unknown))
}

async fn unknown() -> ConsoleError {
    ConsoleError::not_found("the console has no page at this address")
}
