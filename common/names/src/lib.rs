//! Names that applications ask for, and the virtual addresses behind them (names §4.3).
//!
//! PURE: no I/O, no clock, no store. [`NameSources`] collects what gives names, a [`NameDirectory`] says what each leads to in one
//! mesh, and [`AddressLeases`] which address each name has and has had, in the networks of [`AddressRanges`]; a [`NameBook`] follows them change by change. Not here: who
//! answers questions, and what proxies get.

mod address;
mod book;
mod directory;
pub mod dns;
mod lease;
mod origin;
mod range;
mod sources;

pub use address::Allotter;
pub use book::{AddressNeed, NameBook};
pub use directory::{KnownName, LossReason, NameDirectory, NameLoss, NameProvider, NameTarget};
pub use dns::SUFFIX;
pub use lease::{AddressLease, AddressLeases, AddressSettlement, LINGERING, RETENTION};
pub use origin::NameOrigin;
pub use range::{AddressRanges, VipRangeError, VipRanges};
pub use sources::NameSources;
