//! Effects of each source/destination policy on Envoy's messages, a policy a file (policies §4).
//!
//! From a spec to messages, and nothing else: which policy governs what is in `torii_resource::policy`, where the
//! messages go is in `gateway`. A policy may come over KDS from a plane that checks less than our door does, so what
//! Envoy refuses is never written: it is left out, or it is a reason to report where leaving it out would change what
//! the policy means.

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
