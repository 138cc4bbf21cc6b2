//! MeshGatewayInstance: pods that serve a MeshGateway, behind a Service (kubernetes §1).
//!
//! PURE but for `keeper` and `hindrance`: from an instance, the gateways and what is there to the objects that shall be.

mod company;
mod deployment;
mod gateway;
mod hindrance;
mod identity;
mod keeper;
mod known;
mod live;
mod service;
mod spec;
mod status;
#[cfg(test)]
mod tests;
mod wish;

pub(crate) use deployment::gateways_of;
pub(crate) use keeper::{Keeping, keep};
pub(crate) use spec::{GatewayInstance, NamespaceMeta, mesh_of};
pub(crate) use wish::GatewaySettings;
