//! Renders sidecars, zone ingresses and zone egresses.
//!
//! Unlike gateways, these proxies have no complete IR. This module reads the index's views, and
//! gets clusters, endpoints, outbound rules and policies as IR nodes from `torii_translate`.

mod egress;
pub(crate) mod inbound;
mod ingress;
pub(crate) mod outbound;
pub(crate) mod proxy;
mod tunnel;

/// Returns the circuit breaker of a cluster that no policy applies to.
fn default_circuit_breaker() -> torii_ir::CircuitBreaker {
    torii_translate::policy::circuit_breaker::translate(&[])
}
