//! Audit events: who did what, with which token and from which address (decision 032).
//!
//! Each process writes its own events as JSON lines. They are not replicated, because the Raft log
//! holds desired state only.
//!
//! [`AuditLog::layer`] wraps the router of a port and sees every response. It records failed
//! authentication, denials and writes by itself. Code that serves a request adds what only it knows
//! with the functions of [`note`], such as the secrets in the response. Code outside of a request
//! calls [`AuditLog::record`].
//!
//! A response that contains a secret or a token is sent only after its event is written.
//!
//! # Where decisions are made
//!
//! - Which requests get an audit event, and which wait for it (decision 032): `layer.rs`.

mod event;
mod flood;
mod layer;
mod log;
pub mod metrics;
pub mod note;
mod output;

pub use event::{AuditEvent, AuditedResource, Caller, EventKind, Via};
pub use layer::RepeatedRead;
pub use log::{AuditLog, AuditUnavailable};
pub use output::AuditConfig;
