//! Translates TrafficLog and MeshAccessLog.

pub mod legacy;
pub mod mesh;
