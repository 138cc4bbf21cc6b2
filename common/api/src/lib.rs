//! REST API shared by the global and zone control planes: resources, tokens, batch apply and the
//! watch stream.
//!
//! [`resources::write`] is the only path by which users and controllers change the store. It
//! authorizes, decodes, applies defaults, validates and proposes. The crate knows only the
//! [`Mode`](torii_resource::Mode) of the control plane that serves it. Mode-specific behavior is
//! added through [`AdmissionHooks`] and extra routes.
//!
//! # Where decisions are made
//!
//! - Who owns a resource that a pipeline applied, and what `--prune` deletes:
//!   `resources/owner_label.rs`.
//! - What the files of `torii run` change: `resources/host_files.rs`.
//! - Whether a provider's user may log in, and with which name and groups: `login/claims.rs`.
//! - Which writes a control plane without a volume takes, and when it acknowledges them: `ephemeral.rs`.
//! - Whether a join token has been used: `tokens/join.rs`.

pub mod admin;
mod api;
pub mod authn;
mod ephemeral;
pub mod inspect;
mod login;
pub mod resources;
pub mod rollouts;
mod server;
pub mod status;
pub mod tokens;
pub mod traffic;

pub use admin::index::WhoAmI;
pub use api::{AdmissionHooks, Api, NoopAdmissionHooks, PlannedWrite, ServerInfo};
pub use authn::authz::reports::ReportFilter;
pub use authn::reauth::{ReauthError, wait_until_invalid};
pub use authn::request::AuthenticatedRequest;
pub use ephemeral::StateBackup;
pub use login::{OidcConfigError, OidcProviders};
pub use resources::batch::change_plan::{PlanSource, Planner, ProposedChange};
pub use resources::batch::{AppliedBatch, AppliedDocument};
pub use resources::cascade::orphan_deletes;
pub use resources::owner_label::bulk_delete_exemption;
pub use resources::ownership::{READ_ONLY_ON_GLOBAL, READ_ONLY_ON_ZONE};
pub use resources::precondition::Precondition;
pub use resources::projected_state::ProjectedState;
pub use resources::watch::{WatchChange, WatchEvent};
pub use server::certificate as rest_certificate;
pub use server::http_errors::PAGE_NOT_FOUND;
pub use server::path::UrlPath;
pub use server::problem::{Parameter, Problem, title};
pub use server::router::{router, router_with, routes};
pub use server::routes::{RestRoute, Routes};
pub use tokens::key_usage::{SigningKeyUsage, SigningKeyUsers};
pub use tokens::keys::TokenKeys;
