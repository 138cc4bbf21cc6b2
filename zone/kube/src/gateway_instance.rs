//! MeshGatewayInstance: pods that serve a MeshGateway, behind a Service (kubernetes §1).
//!
//! PURE but for `keeper` and `hindrance`: from an instance, the gateways and what is there to the objects that shall be.

mod cache;
mod controller;
mod deployment;
mod desired;
mod duplicates;
mod gateway;
mod observed;
mod pod_failures;
mod service;
mod spec;
mod status;
#[cfg(test)]
mod tests;
mod token;

pub(crate) use controller::{InstanceContext, keep};
pub(crate) use deployment::gateways_of;
pub(crate) use desired::GatewaySettings;
pub(crate) use spec::{GatewayInstance, NamespaceMeta, mesh_of};
