//! The way into a zone: connections of proxies of other zones, told apart by their server names and passed on as they are
//! (mesh-traffic §4.3, names §8). TLS ends at the instance, so an ingress has no certificates, and reads nothing.
//!
//! `passage` decides what is passed on, `listener` and `cluster` write messages.

pub(crate) mod cluster;
pub(crate) mod listener;
pub(crate) mod sni_route;
