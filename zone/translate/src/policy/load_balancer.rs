//! Translates MeshLoadBalancingStrategy and the load balancer of a TrafficRoute.

pub mod legacy;
pub mod locality;
pub(super) mod mesh;
