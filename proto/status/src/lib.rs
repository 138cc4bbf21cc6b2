//! Generated messages and services for the status and the traffic of zones and proxies.
//!
//! Most features change these messages. They are not in `torii-proto`, so that such a change does
//! not rebuild the store and the resource kinds.

#![allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    unused_qualifications
)]
#![allow(
    clippy::all,
    clippy::pedantic,
    clippy::use_self,
    clippy::default_trait_access
)]

/// The encoded `FileDescriptorSet` of this crate, from which the access tests list the services.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// `torii.status.v1`
pub mod status {
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/torii.status.v1.rs"));
    }
}

/// `torii.traffic.v1`
pub mod traffic {
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/torii.traffic.v1.rs"));
    }
}

mod load;

mod layouts {
    use torii_proto::codec;

    use crate as torii;

    include!(concat!(env!("OUT_DIR"), "/layouts.rs"));
}

impl traffic::v1::FailureCause {
    /// Returns whether the gateway has refused the request, and nothing is broken.
    pub fn is_refusal(self) -> bool {
        self >= Self::Unmatched
    }
}
