//! Tests of the resolver through its public interface.

#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod budget;
mod conditions;
mod edge;
mod fixture;
mod incremental;
mod unknown_fields;
