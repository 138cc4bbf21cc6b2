//! Sidecar injection: decides whether a new pod gets a sidecar and builds the patch
//! (kubernetes §3).
//!
//! The result is a pure function of the pod, its namespace and the cluster's capabilities.

mod exclusions;
mod opt_in;
mod patch;
mod probe_path;
mod probes;
#[cfg(test)]
mod tests;

pub(crate) use patch::{
    InjectionResult, InjectionSettings, SECRET_ANNOTATION, SECRET_PREFIX, TOKEN_GATE, inject,
};
