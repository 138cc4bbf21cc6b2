//! The zone's reconcilers. Each has its own module and is registered at startup.

pub(crate) mod deregistration;
pub(crate) mod failover_ports;
pub(crate) mod mesh_services;
pub(crate) mod vips;
pub(crate) mod zone_ingress;
