//! Pods that have a proxy beside them, as Dataplanes of the zone (kubernetes §2).
//!
//! PURE but for `keeper`: from a pod, its namespace and the Services that lead to it to the document that the door takes.

mod cache;
mod controller;
mod dataplane;
mod gc;
mod inbound;
mod observed;
mod ownership;
mod service_upstream;
#[cfg(test)]
mod tests;
mod token;
mod token_issuer;
mod workload;

pub(crate) use controller::{PodContext, keep};
pub(crate) use gc::sweep;
pub(crate) use observed::{SIDECAR, StringMap, switch};
pub(crate) use ownership::PodOrigin;
