//! Mesh hostnames and their virtual IPs (VIPs) (names §4.3).
//!
//! - [`HostnameSources`] collects the resources that define hostnames.
//! - [`HostnameTable`] maps each hostname in a mesh to its targets.
//! - [`ServiceHostnames`] has the hostnames that HostnameGenerators give to services.
//! - [`VipLeases`] records each hostname's current and former VIPs, within the CIDRs of
//!   [`ActiveVipCidrs`].
//! - [`InheritedVips`] are those of a replaced Kuma zone, which take precedence over leases.
//! - [`VipTracker`] computes lease updates incrementally as resources change.
//!
//! Pure: no I/O, clock or randomness. The DNS server and the proxy configuration are in other
//! crates.
//!
//! # Where decisions are made
//!
//! - Which VIPs of a Kuma zone stay after a takeover: `inherited.rs`.

mod candidates;
mod cidr;
mod hostname_table;
mod inherited;
mod lease;
mod origin;
mod service_hostnames;
mod sources;
mod tracker;
pub mod validation;

pub use candidates::VipAllocator;
pub use cidr::{ActiveVipCidrs, VipCidrError, VipCidrs};
pub use hostname_table::{
    ConflictReason, HostnameConflict, HostnameProvider, HostnameTable, HostnameTarget,
    ResolvedHostname,
};
pub use inherited::InheritedVips;
pub use lease::{LINGER_PERIOD, RETENTION_PERIOD, VipAllocationPlan, VipLease, VipLeases};
pub use origin::HostnameOrigin;
pub use service_hostnames::{
    GENERATOR_KIND, GeneratedAddress, GenerationError, SERVICE_KINDS, ServiceHostnames,
    service_lease_name,
};
pub use sources::{HostnameSources, generated_gateway_names};
pub use tracker::{VipDemand, VipTracker};
pub use validation::SUFFIX;
