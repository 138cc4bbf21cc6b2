//! MeshGatewayInstance controller: runs gateway pods for a MeshGateway behind a Service
//! (kubernetes §1).
//!
//! `controller` decides when to reconcile, and `reconcile`, `apply` and `pod_failures` do the I/O.
//! The other modules compute the desired objects from the instance, the MeshGateways and the
//! observed state.

mod apply;
mod connections;
mod controller;
mod deployment;
mod desired;
mod duplicates;
mod gateway;
mod observed;
mod pod_failures;
mod reconcile;
mod service;
mod spec;
mod status;
mod template;
#[cfg(test)]
mod tests;
mod token;

pub(crate) use controller::{CONTROLLER, InstanceContext, start};
pub(crate) use deployment::gateway_origin;
pub(crate) use desired::GatewaySettings;
pub(crate) use spec::{GatewayInstance, resolve_mesh};
