//! The zone's REST routes and its responses to proxy queries.

pub(crate) mod access;
pub(crate) mod config_dump;
mod envoy_admin;
pub(crate) mod explain;
mod failures;
pub(crate) mod plan;
pub(crate) mod proxy_query;
mod route_list;
pub(crate) mod routes;
