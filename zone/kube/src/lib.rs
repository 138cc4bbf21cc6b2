//! Torii in a Kubernetes cluster: a program beside the control plane, which knows nothing of Kubernetes.
//!
//! It speaks to the plane through the one door that everybody uses (REST), and to the API server with types and requests
//! of `kube`. What it decides is pure; how things are sent is in one place.

mod api;
mod authority;
mod conditions;
mod config;
pub mod crds;
mod documents;
mod events;
mod http;
mod injection;
mod instance;
mod lead;
mod lease;
mod nodes;
mod plane;
mod planes;
mod pods;
mod proxy;
mod run;
#[cfg(test)]
mod stage;
mod start;
mod turns;
mod webhook;

pub use start::main;
