//! Kubernetes controllers and admission webhooks for Torii.
//!
//! They run as a separate binary, `torii-kube`, so the control plane does not depend on Kubernetes.
//! The controllers use the control plane's public REST API like any other client, and the
//! `kube` crate's client and runtime for the API server. Desired states are computed by pure
//! functions.
//!
//! # Where decisions are made
//!
//! - Which namespaces `torii-kube` reads: `WatchScope` in `cluster/scope.rs`.
//! - What `torii-kube` writes to a control plane, and when: `writer`.
//! - Which replica of a control plane without a volume runs: `standby`.
//! - Which proxy the service account token of a pod stands for: `pods/token_exchange.rs`.

mod ca_publisher;
mod cluster;
mod conditions;
mod config;
mod connections;
mod control_plane;
pub mod crds;
mod events;
mod gateway_api;
mod gateway_instance;
mod gateway_provisioner;
mod global_gateways;
mod ingress_address;
mod injection;
mod join_tokens;
mod leader_election;
mod mesh_ca;
mod permissions;
mod placement;
mod pods;
mod policy_ports;
mod proxy;
mod recovery;
mod resource_sync;
mod run;
mod standby;
mod start;
mod telemetry;
mod webhook;
mod writer;

pub use start::{command, main};
pub use telemetry::describe_metrics;
