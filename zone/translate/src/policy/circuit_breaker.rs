//! Translates CircuitBreaker and MeshCircuitBreaker.

pub mod legacy;
pub(super) mod mesh;
