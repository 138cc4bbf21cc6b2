//! Runs the proxies of each Gateway behind a Service, and reports their addresses and readiness.
//!
//! `gateway_api` says which Gateways exist and writes their status. The objects are built and
//! applied like those of a MeshGatewayInstance.

mod access_log;
mod availability;
mod classes;
mod cleanup;
mod controller;
mod daemon_set;
mod desired;
mod owner;
mod parameters;
mod references;
mod status;
#[cfg(test)]
mod tests;

pub(crate) use controller::{CONTROLLER, start};
pub(crate) use parameters::GatewayParameters;
