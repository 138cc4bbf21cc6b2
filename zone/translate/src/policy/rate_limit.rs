//! Translates RateLimit and MeshRateLimit.

pub mod legacy;
pub mod mesh;
