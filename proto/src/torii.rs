//! The services between the nodes of the global control plane: Raft and membership.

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

/// `torii.members.v1`
pub mod members {
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/torii.members.v1.rs"));
    }
}

/// `torii.peer.v1`
pub mod peer {
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/torii.peer.v1.rs"));
    }
}
