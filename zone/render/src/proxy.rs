//! Proxies, a file for each kind: from its view to all of its parts.
//!
//! A file here says which parts there are and in which order they are made, never what is in them.

pub(crate) mod egress;
pub(crate) mod gateway;
pub(crate) mod ingress;
pub(crate) mod outbound;
pub(crate) mod outbound_cache;
pub(crate) mod renderer;
pub(crate) mod sidecar;
