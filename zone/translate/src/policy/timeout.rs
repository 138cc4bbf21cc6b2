//! Translates Timeout and MeshTimeout.

pub mod legacy;
pub(crate) mod mesh;
