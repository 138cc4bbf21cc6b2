//! MeshGatewayInstance controller: runs gateway pods for a MeshGateway behind a Service
//! (kubernetes §1).
//!
//! Only `controller` and `pod_failures` do I/O. The other modules compute the desired objects from
//! the instance, the MeshGateways and the observed state.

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

pub(crate) use controller::{InstanceContext, run};
pub(crate) use deployment::gateway_origin;
pub(crate) use desired::GatewaySettings;
pub(crate) use spec::{GatewayInstance, NamespaceMeta, resolve_mesh};
