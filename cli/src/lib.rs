//! The `torii` command line: runs the control planes, calls their REST API, runs Envoy, and starts
//! a local demo.
//!
//! This crate parses arguments and formats output. `torii_client` calls the REST API, `torii_agent`
//! runs Envoy, and `torii_local` runs the processes of the demo.
//!
//! The CLI has no validation rules of its own: `torii_resource` and the control planes validate
//! resources. Data goes to standard output and everything else to standard error.
//!
//! # Where decisions are made
//!
//! - Which proxies `torii run` starts: `commands/run/gateways.rs`.

mod args;
mod argv;
mod commands;
mod error;
mod output;
mod start;

pub use args::command;
pub use error::{Exit, Failure};
pub use start::main;
