//! Translates FaultInjection and MeshFaultInjection.

pub mod legacy;
pub mod mesh;
