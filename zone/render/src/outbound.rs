//! The outbound side of a proxy beside an application, which may be a gateway that is not ours: from its outbounds to
//! Envoy's messages (mesh-traffic §2.2-§2.4, §5.5, §7).
//!
//! `model`, `target` decide; `listener`, `http` write messages, and clusters are made in `reach`. `resolver` tells the
//! applications' DNS which names there are, `passthrough` takes what the kernel redirects and no other listener is for.

pub(crate) mod dns_table;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod model;
pub(crate) mod passthrough;
pub(crate) mod target;
