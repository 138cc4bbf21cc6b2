//! Translates the listeners and routes of a builtin gateway into Envoy configuration
//! (gateway-xds §1-§4).
//!
//! `listener`, `virtual_hosts`, `entry`, `precedence`, `shadowed`, `policies`, `certificate` and
//! `ineffective` decide what is served. `plan`, `filter_chain`, `route_match`, `action`,
//! `redirect`, `tags`, `route` and `runtime` build the Envoy messages. Their only input is the
//! gateway group's view.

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
