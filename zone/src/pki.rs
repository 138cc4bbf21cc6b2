//! The zone's CA and the workload certificates that it issues.

pub(crate) mod certificates;
pub(crate) mod identity;
