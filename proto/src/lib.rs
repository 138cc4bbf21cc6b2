//! Protobuf definitions: Kuma's resources and KDS, Torii's peer and status services, and Envoy's
//! API.
//!
//! This crate contains only generated code and descriptors. It has no business logic and no
//! handwritten message types.

pub mod descriptor;
pub mod envoy;
pub mod kuma;
pub mod torii;
