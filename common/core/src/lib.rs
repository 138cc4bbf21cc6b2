//! The types that every part of Torii shares, and that do not depend on any resource kind: keys,
//! revisions, tags, durations, request matches and validation errors.
//!
//! The store and the renderer depend on this crate instead of `torii-resource`, so that they cannot
//! use a kind, and editing a kind does not rebuild them. `torii-resource` re-exports these modules
//! for the code that uses both.
//!
//! Pure: no I/O, clock, randomness or unordered maps.
//!
//! # Where decisions are made
//!
//! - How equal values of many routes are stored once (decision 045): `interner.rs`.

pub mod audit;
mod clock_offset;
mod compact_map;
pub mod digest;
pub mod duration;
pub mod envoy_checks;
pub mod gateway_api;
pub mod hostname;
pub mod http_match;
pub mod http_path;
mod interner;
pub mod kind;
pub mod meta;
mod outcome;
mod policy_rank;
mod source;
pub mod tags;
pub mod text;
pub mod violation;

pub use clock_offset::clock_offset;
pub use compact_map::{CompactMap, CompactMapIter};
pub use interner::{Interner, cmp_text};
pub use kind::Kind;
pub use meta::{KindName, Resource, ResourceKey, Revision, Stamp};
pub use outcome::Outcome;
pub use policy_rank::PolicyRank;
pub use source::{ResourceRef, Source};
pub use violation::{Violation, Violations};
