//! The client of the REST API: which node to ask, when to ask another one, and what the answers mean.
//!
//! Never sends a request twice that may have been done and is not idempotent.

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

pub use problem::with_flag;
pub use transport::{HttpRequest, HttpTransport, TransportError, innermost, tcp, tls};
