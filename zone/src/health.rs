//! Endpoint health, from load reports (LRS) and health checks (HDS).

pub(crate) mod endpoint_health;
pub(crate) mod hds;
