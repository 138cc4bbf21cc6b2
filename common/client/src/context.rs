//! The context file and the flags that override it, which together select a control plane.
//!
//! Tokens never appear in output or errors.

mod env;
mod file;
mod flags;
mod secret;
mod target;
mod update;

#[cfg(test)]
mod tests;

pub use env::without_empty_variables;
pub use file::{Context, ContextError, ContextFile};
pub use flags::{ConnectionFlags, OverriddenFlags, node_cache_dir};
pub use secret::RedactedString;
pub use target::{ContextOrigin, ControlPlaneTarget};
