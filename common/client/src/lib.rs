//! Client for the REST API of the global and zone control planes.
//!
//! [`RestClient`] handles node selection, retries, failover and response decoding. It never resends
//! a non-idempotent request that may already have been applied. The [`context`] module reads the
//! context file, which holds the addresses and credentials of each control plane.
//!
//! # Where decisions are made
//!
//! - Which control characters reach a terminal: `sanitize.rs`, called by `print` and `print_stderr`
//!   in `cli/src/output`.

mod api;
mod console;
pub mod context;
mod deletes;
mod envoy_admin;
mod error;
mod gateway_api;
mod hostnames;
mod hosts;
mod json_lines;
mod login;
mod maintenance;
mod members;
mod nodes;
mod plan;
mod problem;
mod propagation;
mod proxy;
mod request;
mod rest;
mod retry;
mod rollouts;
pub mod sanitize;
pub mod table;
pub mod terminal;
mod tokens;
mod traffic;
mod transport;
mod trust_bundle;
mod watch;

#[cfg(test)]
mod tests;

pub use api::{ApplyOptions, BatchResponse, DocumentOutcome};
pub use error::ClientError;
pub use problem::{InvalidParameter, ProblemDetails, with_token_flag_hint};
pub use proxy::ProxyVariables;
pub use request::HttpRequest;
pub use rest::RestClient;
pub use transport::{
    ConnectVia, HttpResponse, HttpTransport, TransportError, direct_client, root_cause, tls_config,
};
