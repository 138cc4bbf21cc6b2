//! Keepers of the global: a file each, and a line where the node starts.

pub(crate) mod bootstrap;
pub(crate) mod gc;
pub(crate) mod hostname_generators;
pub(crate) mod mesh_placement;
pub(crate) mod vips;
