//! Kubernetes controllers and admission webhooks for Torii.
//!
//! They run as a separate binary, `torii-kube`, so the control plane does not depend on Kubernetes.
//! The controllers use the control plane's public REST API like any other client, and build API
//! server requests with the `kube` crate's types. Reconciliation logic is pure, and I/O is confined
//! to the client modules.

mod api;
mod ca_publisher;
mod conditions;
mod config;
mod connections;
mod control_plane;
pub mod crds;
mod events;
mod failover;
#[cfg(test)]
mod fakes;
mod gateway_instance;
mod http;
mod injection;
mod join_tokens;
mod leader_election;
mod pods;
mod proxy;
mod resource_sync;
mod run;
mod start;
mod webhook;
mod work_queue;

pub use start::{command, main};
