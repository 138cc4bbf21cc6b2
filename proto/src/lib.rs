//! Protobuf definitions: Kuma's resources and KDS, Torii's peer services, and Envoy's API. The
//! status and traffic messages are in `torii-status-proto`.
//!
//! This crate contains only generated code, descriptors and the gRPC codec. It has no business
//! logic and no handwritten message types.
//!
//! # Where decisions are made
//!
//! - Whether a gRPC message may be decoded: `Layout::check` in `codec`; `proto/build/layouts.rs`
//!   gives each type its limit.

pub mod codec;
pub mod descriptor;
pub mod envoy;
pub mod kuma;
pub mod torii;
