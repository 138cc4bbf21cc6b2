//! Renders a zone ingress, which routes connections from other zones by SNI without terminating TLS
//! (mesh-traffic §4.3, names §8). TLS ends at the destination sidecar, so an ingress has no
//! certificates and cannot read the traffic.
//!
//! `sni_route` determines the routes; `listener` and `cluster` build the Envoy messages.

pub(crate) mod cluster;
pub(crate) mod listener;
pub(crate) mod sni_route;
