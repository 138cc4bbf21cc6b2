//! Decides which requests lose a restriction in a change, and which of them stay closed (decision 050).
//!
//! It reads only resources, so its answer needs no zone and no proxy. Where it cannot tell, it assumes
//! that a restriction is lost. `zone/explain/tests/protection` compares it with what zones serve.
//!
//! [`budget`] decides in the same way which objects cost a shared Gateway too much.
//!
//! Pure: no I/O, clock or randomness.
//!
//! # Where decisions are made
//!
//! - What an object costs a shared Gateway, and whether it fits its namespace's budget: `cost.rs`
//!   and `account.rs` in `budget`.

pub mod budget;
mod harmless;
mod index;
mod listener;
mod loss;
pub mod overlap;
mod policy;
mod replaced;
mod retain;
mod route;
mod search;
mod targets;

pub use index::ProtectionIndex;
pub use loss::{Loss, LossCause};
pub use policy::RESTRICTION_KINDS;
pub use retain::{Decision, WriteContext, decide};
pub use route::ROUTE_KINDS;
