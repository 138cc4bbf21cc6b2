//! Operator endpoints: audit log, backups, key rotation and credential expiry.

pub(crate) mod access;
pub mod admin_socket;
pub mod audit;
pub mod blocked;
pub mod expiry;
pub(crate) mod index;
pub mod last_backup;
pub mod maintenance;
pub mod mtls_expiry;
pub mod placement;
pub mod problems;
