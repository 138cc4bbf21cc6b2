//! Renders a proxy's view into its complete xDS snapshot, with one module per proxy type.
//!
//! These modules decide which resources exist and in which order they are built. Other modules
//! build their contents.

pub(crate) mod egress;
pub(crate) mod ingress;
pub(crate) mod outbound;
pub(crate) mod outbound_cache;
pub(crate) mod sidecar;
