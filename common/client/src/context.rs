//! Address of the control plane: the context file, and the flags that override it.
//!
//! Never shows a token, not even in an error.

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
pub use flags::{ConnectionFlags, OverriddenFlags};
pub use secret::RedactedString;
pub use target::{ContextOrigin, ControlPlaneTarget};
