//! HTTP routing, JSON encoding, error responses and the OpenAPI document.

pub mod certificate;
pub(crate) mod http_errors;
pub(crate) mod json;
mod kind_routes;
mod openapi;
pub(crate) mod path;
pub(crate) mod problem;
pub(crate) mod router;
pub(crate) mod routes;
