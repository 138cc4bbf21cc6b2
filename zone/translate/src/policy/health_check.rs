//! Translates HealthCheck and MeshHealthCheck.

pub mod legacy;
pub(super) mod mesh;
