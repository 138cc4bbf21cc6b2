//! MeshGatewayInstance controller: runs gateway pods for a MeshGateway behind a Service
//! (kubernetes §1).
//!
//! `controller` decides when to reconcile, and `reconcile`, `apply` and `pod_failures` do the I/O.
//! The other modules compute the desired objects from the instance, the MeshGateways and the
//! observed state. `gateway_provisioner` deploys Gateways with the same [`GatewayWorkload`].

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
mod workload;

pub(crate) use apply::{ReconcileError, record_digest};
pub(crate) use controller::{
    CONTROLLER, InstanceContext, MAX_CONCURRENT_RECONCILES, RetryAfter, catch_panic,
    failure_backoff, lock, object_ref, owned_by, start, watch_owned,
};
pub(crate) use deployment::gateway_origin;
pub(crate) use desired::{GatewaySettings, InstanceError, ObservedInstance};
pub(crate) use observed::{ObservedDeployment, ObservedGatewayService};
pub(crate) use reconcile::{RESYNC_INTERVAL, ReconcileState, apply_workload, inspect_pods};
pub(crate) use service::service_port;
pub(crate) use spec::{GatewayInstance, InstanceSpec, ServiceType, resolve_mesh};
pub(crate) use status::{service_addresses, unavailable_message};
pub(crate) use template::{PodTemplate, ServiceTemplate, TemplateMeta};
pub(crate) use workload::{GatewayWorkload, WorkloadObjects};
