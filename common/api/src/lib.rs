//! The REST API that both planes serve: every kind of the registry, tokens, batches and the change feed.
//!
//! [`write`](write::write) is the one door through which users and controllers change the store: authorize, decode,
//! default, validate, propose. This crate does not know which plane it serves beyond a
//! [`Mode`](torii_resource::Mode); what only one plane can know comes in through [`AdmissionHooks`] and extra routes.

pub mod admin;
mod api;
pub mod authn;
pub mod inspect;
pub mod resources;
mod server;
pub mod tokens;

pub use admin::index::WhoAmI;
pub use api::{
    AdmissionHooks, Api, NoopAdmissionHooks, PlannedWrite, ReplicationBarrier, ServerInfo,
};
pub use authn::reauth::{ReauthError, ended};
pub use authn::request::AuthenticatedRequest;
pub use resources::batch::{AppliedBatch, AppliedDocument};
pub use resources::cascade::orphans;
pub use resources::ownership::{AT_GLOBAL, IN_ZONE};
pub use resources::precondition::Precondition;
pub use resources::projected_state::ProjectedState;
pub use resources::watch::{WatchChange, WatchEvent};
pub use server::http_errors::NO_PAGE;
pub use server::json::response as json_response;
pub use server::problem::{Parameter, Problem, title};
pub use server::router::{router, router_with, routes};
pub use server::routes::{RestRoute, Routes};
pub use tokens::keys::TokenKeys;
