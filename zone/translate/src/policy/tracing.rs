//! Translates TrafficTrace and MeshTrace.

pub mod legacy;
pub mod mesh;
