//! Client for the REST API of the global and zone control planes.
//!
//! [`RestClient`] handles node selection, retries, failover and response decoding. It never resends
//! a non-idempotent request that may already have been applied. The [`context`] module reads the
//! context file, which holds the addresses and credentials of each control plane.

mod api;
pub mod context;
mod error;
mod hostnames;
mod maintenance;
mod members;
mod ndjson;
mod problem;
mod propagation;
mod rest;
mod retry;
pub mod sanitize;
mod tokens;
mod transport;
mod trust_bundle;
mod watch;

#[cfg(test)]
mod tests;

pub use api::{BatchResponse, DocumentOutcome};
pub use error::ClientError;
pub use problem::{InvalidParameter, ProblemDetails};
pub use rest::RestClient;

pub use problem::with_token_flag_hint;
pub use transport::{
    HttpRequest, HttpTransport, TransportError, root_cause, tcp_connector, tls_config,
};
