//! Authentication and authorization of REST requests.

pub(crate) mod authenticate;
pub mod authn_layer;
pub(crate) mod authz;
pub(crate) mod lockout;
pub(crate) mod reauth;
pub(crate) mod request;
