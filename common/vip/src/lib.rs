//! Names that applications ask for, and the virtual addresses behind them (names §4.3).
//!
//! PURE: no I/O, no clock, no store. [`HostnameSources`] collects what gives names, a [`HostnameTable`] says what each leads to in one
//! mesh, and [`VipLeases`] which address each name has and has had, in the networks of [`ActiveVipCidrs`]; a [`VipTracker`] follows them change by change. Not here: who
//! answers questions, and what proxies get.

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
pub use lease::{LINGERING, RETENTION, VipAllocationPlan, VipLease, VipLeases};
pub use origin::HostnameOrigin;
pub use sources::HostnameSources;
pub use tracker::{VipDemand, VipTracker};
pub use validation::SUFFIX;
