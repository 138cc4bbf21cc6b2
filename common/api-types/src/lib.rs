//! Request and response bodies of the REST API, shared by servers and clients. The OpenAPI document
//! is generated from these types, so their doc comments are user documentation.
//!
//! Clients and servers can differ by one minor version (decision 022). A new response field needs a
//! default, and a response enum needs a fallback for unknown values. Requests reject unknown
//! fields, so a client must omit a new field unless the user sets it.
//!
//! # Where decisions are made
//!
//! - Whether a plan fails, in the CLI and the console: `plan/verdict.rs`.

pub mod access;
pub mod adoption;
pub mod agent;
pub mod audit;
pub mod batch;
pub mod ca;
pub mod console;
pub mod explain;
pub mod gateway_api;
pub mod gateway_routes;
pub mod hostnames;
pub mod hosts;
pub mod inspect;
pub mod login;
pub mod maintenance;
pub mod members;
pub mod messages;
pub mod parameters;
pub mod plan;
pub mod problem;
pub mod proxy_config;
pub mod resources;
pub mod rollout;
pub mod status;
pub mod tokens;
pub mod traffic;
pub mod watch;

use serde::de::value::StringDeserializer;
use serde::{Deserialize, Deserializer};

/// Deserializes an enum of names. A name from a later version becomes the default.
fn known_or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    let name = String::deserialize(deserializer)?;
    Ok(T::deserialize(StringDeserializer::<D::Error>::new(name)).unwrap_or_default())
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
