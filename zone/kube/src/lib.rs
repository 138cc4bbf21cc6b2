//! Torii in a Kubernetes cluster: a program beside the control plane, which knows nothing of Kubernetes.
//!
//! It speaks to the plane through the one door that everybody uses (REST), and to the API server with types and requests
//! of `kube`. What it decides is pure; how things are sent is in one place.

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

pub use start::main;
