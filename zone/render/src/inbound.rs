//! The inbound side of a proxy beside a service: from its Dataplane to Envoy's messages (mesh-traffic §1.9, §1.10, §2.1).
//!
//! `model`, `source`, `rules` decide; `listener`, `http`, `permission`, `cluster`, `probe` write messages. Where its own requests
//! go (outbounds) is not here, and which certificates it has neither.

pub(crate) mod cluster;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod model;
pub(crate) mod probe;
pub(crate) mod rbac;
pub(crate) mod rules;
pub(crate) mod source;
