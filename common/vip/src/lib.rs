//! Mesh hostnames and their virtual IPs (VIPs) (names §4.3).
//!
//! - [`HostnameSources`] collects the resources that define hostnames.
//! - [`HostnameTable`] maps each hostname in a mesh to its targets.
//! - [`VipLeases`] records each hostname's current and former VIPs, within the CIDRs of
//!   [`ActiveVipCidrs`].
//! - [`VipTracker`] computes lease updates incrementally as resources change.
//!
//! Pure: no I/O, clock or randomness. The DNS server and the proxy configuration are in other
//! crates.

mod candidates;
mod cidr;
mod hostname_table;
mod lease;
mod origin;
mod sources;
mod tracker;
pub mod validation;

pub use candidates::VipAllocator;
pub use cidr::{ActiveVipCidrs, VipCidrError, VipCidrs};
pub use hostname_table::{
    ConflictReason, HostnameConflict, HostnameProvider, HostnameTable, HostnameTarget,
    ResolvedHostname,
};
pub use lease::{LINGER_PERIOD, RETENTION_PERIOD, VipAllocationPlan, VipLease, VipLeases};
pub use origin::HostnameOrigin;
pub use sources::{HostnameSources, generated_gateway_names};
pub use tracker::{VipDemand, VipTracker};
pub use validation::SUFFIX;
