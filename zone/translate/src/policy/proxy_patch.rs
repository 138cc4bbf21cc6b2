//! Translates ProxyTemplate and MeshProxyPatch.

pub mod legacy;
pub mod mesh;
