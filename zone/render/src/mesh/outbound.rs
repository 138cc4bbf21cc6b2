//! Renders the outbound listeners of a sidecar or delegated gateway
//! (mesh-traffic §2.2-§2.4, §5.5, §7).
//!
//! `model` and `target` determine what to serve, and `listener` and `http` build the Envoy
//! messages. Clusters are rendered elsewhere. `dns_table` publishes the mesh hostnames to the DNS
//! proxy, and `passthrough` handles redirected connections that match no other listener.

mod allowed_destinations;
pub(crate) mod dns_table;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod passthrough;
