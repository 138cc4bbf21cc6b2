//! The rules of Kuma's MeshGateway and MeshGatewayRoute API (gateway-xds §1-§5), and the selection
//! of source/destination policies for a gateway.
//!
//! These modules keep no state between translations, except for parsed certificates.

pub(crate) mod backend;
pub(crate) mod certificate;
mod filter;
pub(crate) mod ineffective;
pub(crate) mod listener;
pub(crate) mod policies;
pub(crate) mod redirect;
pub(crate) mod route;
pub(crate) mod tcp;
pub(crate) mod virtual_hosts;
