//! HTTP routing, JSON encoding and error responses.

pub(crate) mod http_errors;
pub(crate) mod json;
pub(crate) mod problem;
pub(crate) mod router;
pub(crate) mod routes;
