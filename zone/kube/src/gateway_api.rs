//! Forwards Gateway API objects, edge policies and what they reference to the control plane, and writes the
//! statuses that it computes back to the API server.
//!
//! The control plane decides everything about attachment and validity. This module only selects
//! the objects that a Torii Gateway can reach, and adds what only Kubernetes knows to the status.

mod backend_service;
mod cache;
mod controller;
mod features;
mod forwarder;
mod key;
mod link;
mod object;
mod order;
mod owner;
mod references;
mod selection;
mod status;
mod status_patch;
#[cfg(test)]
mod tests;
pub(crate) mod unstored_endpoints;
mod watches;

pub(crate) use controller::{CONTROLLER, GatewayApiContext, forward, start};
pub(crate) use link::{
    ClassVerdict, ClassVerdicts, GatewayDefinition, GatewayInfrastructure, GatewayInfrastructures,
    GatewayPort, InfrastructureProblem, ProvisionerLink,
};
pub(crate) use order::KumaPolicyCheck;
