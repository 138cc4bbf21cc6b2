//! The subset of Envoy's API that is listed in `proto/envoy.messages`. Add a line to that file to
//! generate another message. This module has its own copy of `google.protobuf.Any`.

#![allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    unnameable_types,
    unused_qualifications
)]
#![allow(
    clippy::all,
    clippy::pedantic,
    clippy::use_self,
    clippy::default_trait_access
)]

mod generated {
    include!(concat!(env!("OUT_DIR"), "/envoy/mod.rs"));
}

#[allow(deprecated)]
mod layouts {
    use super::generated::*;
    use crate::codec;

    include!(concat!(env!("OUT_DIR"), "/envoy/layouts.rs"));
}

pub use generated::cel;
pub use generated::envoy::*;
pub use generated::google;
pub use generated::opentelemetry;
pub use generated::xds;
