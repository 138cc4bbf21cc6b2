//! The zone's REST routes and its responses to proxy queries.

pub(crate) mod config_dump;
pub(crate) mod explain;
pub(crate) mod proxy_query;
pub(crate) mod routes;
