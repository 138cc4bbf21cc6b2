//! The rules of Kuma's MeshHTTPRoute and MeshTCPRoute API (targetref §3).

pub(crate) mod backend;
pub(crate) mod gateway_routes;
mod gateway_warnings;
pub(crate) mod hosts;
pub(crate) mod http_route;
pub(crate) mod http_rule;
pub(crate) mod listener_rules;
pub(crate) mod selection;
pub(crate) mod tcp_route;
