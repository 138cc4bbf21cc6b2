//! The HTTP filters, with one module per filter.

pub mod cors;
pub mod fault_injection;
pub mod permission;
pub mod rate_limit;
