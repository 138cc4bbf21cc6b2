//! Runs the proxies of each Gateway behind a Service, and reports their addresses and readiness.
//!
//! `gateway_api` says which Gateways exist and writes their status. The objects are built and
//! applied like those of a MeshGatewayInstance.

mod cleanup;
mod controller;
mod desired;
mod parameters;
mod status;
#[cfg(test)]
mod tests;

pub(crate) use controller::{CONTROLLER, start};
pub(crate) use parameters::GatewayParameters;
