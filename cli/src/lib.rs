//! The `torii` program: starts the planes, talks to their REST API, runs Envoy, and plays a whole site on one machine.
//!
//! Holds no rules of its own: what a resource may say is judged by `torii_resource` and by the control planes. Data goes
//! to standard output, everything else to standard error.

mod allocator;
mod args;
mod argv;
mod commands;
mod error;
pub mod offline;
mod output;
mod start;

pub use error::{Exit, Failure};
pub use start::main;
