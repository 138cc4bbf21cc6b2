//! The decisions of staged rollouts (decision 049): what is stored, when a stage ends, and whether a
//! candidate is healthy. Pure: no I/O, clock or randomness.
//!
//! `torii-api` starts and completes rollouts, and `torii-zone` serves their candidates.
//!
//! # Where decisions are made
//!
//! - When a rollout starts, pauses, moves on or ends: `progress.rs`.

mod document;
pub mod gate;
mod progress;
mod record;

pub use document::{Content, Document, Staging, candidate_changes, preview};
pub use progress::CommandRefused;
pub use record::{
    Author, LastAdmission, Record, ResourceDigests, Rollout, RolloutDocuments, RunningRollout,
    ZoneCanaries, ZoneVerdict, is_record_kind,
};
