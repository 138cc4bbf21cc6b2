//! Pod controller: creates a Dataplane in the zone for each pod with a sidecar (kubernetes §2).
//!
//! The Dataplane is a pure function of the pod, its namespace and the Services that select or list it.
//! The controller also reports the addresses of each Service, as a KubernetesService.

mod bypass;
mod cache;
pub(crate) mod context;
mod controller;
mod dataplane;
mod endpoint_slices;
mod gc;
mod inbound;
pub(crate) mod lost_proxies;
mod mesh_service;
mod observed;
mod other_pods;
mod ownership;
mod service_addresses;
mod service_upstream;
#[cfg(test)]
mod tests;
mod token;
mod token_exchange;
mod token_issuer;
mod workload;

pub(crate) use context::{CONTROLLER, PodContext};
pub(crate) use controller::start;
pub(crate) use gc::delete_orphans;
pub(crate) use observed::{SIDECAR, StringMap, parse_bool};
pub(crate) use ownership::PodOrigin;
pub(crate) use token_exchange::PodTokenExchange;
