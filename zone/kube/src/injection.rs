//! Whether a new pod gets a proxy, and what is added to it for that (kubernetes §3).
//!
//! PURE: from the pod, its namespace and what the cluster can to a patch, or to the reason why not.

mod exclusions;
mod opt_in;
mod patch;
mod probes;
#[cfg(test)]
mod tests;

pub(crate) use patch::{
    InjectionResult, InjectionSettings, SECRET_ANNOTATION, SECRET_PREFIX, inject,
};
