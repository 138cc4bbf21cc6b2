//! Translates Retry and MeshRetry.

pub mod legacy;
pub(super) mod mesh;
