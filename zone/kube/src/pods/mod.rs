//! Pods that have a proxy beside them, as Dataplanes of the zone (kubernetes §2).
//!
//! PURE but for `keeper`: from a pod, its namespace and the Services that lead to it to the document that the door takes.

mod dataplane;
mod identity;
mod inbound;
mod keeper;
mod known;
mod origin;
mod proofs;
mod seen;
mod sweep;
#[cfg(test)]
mod tests;
mod upstream;
mod workload;

pub(crate) use keeper::{PodKeeping, keep};
pub(crate) use origin::PodOrigin;
pub(crate) use seen::{SIDECAR, Texts, switch};
pub(crate) use sweep::sweep;
