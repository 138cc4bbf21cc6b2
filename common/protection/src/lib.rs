//! Decides which requests lose a restriction in a change, and which of them stay closed (decision 050).
//!
//! It compares what the resolver makes of the resources, so its answer needs no zone and no proxy. Only Kuma's
//! gateways and routes, which the resolver does not read, are attached here. Where it cannot tell, it assumes
//! that a restriction is lost. `zone/explain/tests/protection` compares it with what zones serve.
//!
//! Pure: no I/O, clock or randomness.

mod example;
mod harmless;
mod index;
mod listener;
mod loss;
pub mod overlap;
mod policy;
mod replaced;
mod report;
mod retain;
mod route;
mod search;
mod targets;

pub use index::{ProtectionIndex, ResolvedWrite};
pub use listener::PARENT_KINDS;
pub use policy::{RESTRICTION_KINDS, is_restricting};
pub use report::{Loss, LossCause};
pub use retain::{Decision, WriteContext, decide};
pub use route::ROUTE_KINDS;
pub use torii_gateway_api::GatewayPorts;
