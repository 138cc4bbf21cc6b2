//! Renders the inbound listeners and clusters of a sidecar from its Dataplane
//! (mesh-traffic §1.9, §1.10, §2.1).
//!
//! `model`, `source` and `rules` determine what to serve; `listener`, `http`, `rbac`, `cluster` and
//! `probe` build the Envoy messages. Outbounds and certificates are rendered elsewhere.

pub(crate) mod cluster;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod model;
pub(crate) mod probe;
pub(crate) mod rbac;
pub(crate) mod redirection;
pub(crate) mod rules;
pub(crate) mod security;
pub(crate) mod source;
pub(crate) mod traffic;
