//! Keepers of a zone: a file each, and a line where the zone starts.

pub(crate) mod deregistration;
pub(crate) mod vips;
pub(crate) mod zone_ingress;
