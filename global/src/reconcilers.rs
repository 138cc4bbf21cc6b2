//! Reconcilers of the global control plane. Each has its own module and is spawned in `start`.

pub(crate) mod acme;
pub(crate) mod bootstrap;
pub(crate) mod drains;
pub(crate) mod gc;
pub(crate) mod hostname_generators;
pub(crate) mod mesh_placement;
pub(crate) mod token_grace_period;
pub(crate) mod vips;
