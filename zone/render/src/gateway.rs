//! The builtin gateway: from listeners and routes to Envoy's messages (gateway-xds §1-§4).
//!
//! `listener`, `hosts`, `entry`, `sort`, `hidden`, `governed`, `certificate`, `inert` decide; `plan`, `chain`, `criteria`,
//! `action`, `redirect`, `tags`, `route`, `runtime` write messages. Nothing here looks outside of the shape.

pub(crate) mod action;
pub(crate) mod certificate;
pub(crate) mod entry;
pub(crate) mod filter;
pub(crate) mod filter_chain;
pub(crate) mod ineffective;
pub(crate) mod listener;
pub(crate) mod plan;
pub(crate) mod policies;
pub(crate) mod precedence;
pub(crate) mod redirect;
pub(crate) mod route;
pub(crate) mod route_match;
pub(crate) mod runtime;
pub(crate) mod shadowed;
pub(crate) mod tags;
pub(crate) mod virtual_hosts;
