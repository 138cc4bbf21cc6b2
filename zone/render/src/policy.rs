//! Translates Kuma's source/destination policies into Envoy messages, with one module per policy
//! (policies §4).
//!
//! Policy selection is in `torii_resource::policy`, and `gateway` decides where the messages are
//! placed.
//!
//! A policy may arrive over KDS from a control plane whose validation is less strict than Torii's,
//! so these modules never emit a value that Envoy would reject. They omit the value, or return an
//! error if omitting it would change the meaning of the policy.

pub(crate) mod access_log;
pub(crate) mod circuit_breaker;
mod duration;
pub(crate) mod fault_injection;
mod header;
pub(crate) mod health_check;
pub(crate) mod load_balancer;
mod panic_threshold;
pub(crate) mod proxy_template;
pub(crate) mod rate_limit;
pub(crate) mod retry;
pub(crate) mod timeout;
pub(crate) mod tracing;

#[cfg(test)]
pub(crate) mod envoy_validate;
#[cfg(test)]
mod tests;
