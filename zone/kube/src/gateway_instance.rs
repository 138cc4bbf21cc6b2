//! MeshGatewayInstance controller: runs gateway pods for a MeshGateway behind a Service
//! (kubernetes §1).
//!
//! `controller` decides when to reconcile, and `reconcile`, `apply` and `pod_failures` do the I/O.
//! The other modules compute the desired objects from the instance, the MeshGateways and the
//! observed state. `gateway_provisioner` deploys Gateways with the same [`GatewayWorkload`].

mod apply;
mod connections;
pub(crate) mod context;
mod controller;
mod deployment;
mod desired;
mod duplicates;
mod gateway;
pub(crate) mod objects;
mod observed;
mod pod_failures;
mod reconcile;
mod service;
pub(crate) mod settings;
mod spec;
mod status;
mod template;
#[cfg(test)]
mod tests;
mod token;
mod workload;

pub(crate) use apply::{
    AppliedKind, AppliedManifest, ReconcileError, apply_if_changed, record_digest,
};
pub(crate) use context::InstanceContext;
pub(crate) use controller::{
    CONTROLLER, MAX_CONCURRENT_RECONCILES, RetryAfter, catch_panic, failure_backoff, lock,
    object_ref, owned_by, start, watch_owned,
};
pub(crate) use deployment::gateway_origin;
pub(crate) use objects::WorkloadObjects;
pub(crate) use observed::{
    ObservedDeployment, ObservedGatewayService, ObservedInstance, observed_metadata,
};
pub(crate) use reconcile::{
    POD_POLL_INTERVAL, RESYNC_INTERVAL, ReconcileState, apply_workload, inspect_pods,
};
pub(crate) use service::service_port;
pub(crate) use settings::GatewaySettings;
pub(crate) use spec::{GatewayInstance, InstanceSpec, resolve_mesh};
pub(crate) use status::{InstanceError, rollout_failure, service_addresses, unavailable_message};
pub(crate) use template::{PodTemplate, ServiceTemplate, ServiceType, TemplateMeta};
pub(crate) use token::secret_name;
pub(crate) use workload::GatewayWorkload;
